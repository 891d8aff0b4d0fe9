"""A new platform needs only its own classes and an entry in the two ``PLATFORMS`` tables."""

from collections.abc import Iterable, Mapping
from typing import Any

import pulumi
import pytest
from talos_stacks.components.nodes import PLATFORMS as COMPONENTS
from talos_stacks.components.nodes.base import (
    NodeArgs,
    NodeComponent,
    OutputsLookup,
    PlatformArgs,
    PlatformModule,
    ProvisionedNode,
    ResizableDisk,
)

from talos_stacks.topology import Node as NodeModel
from talos_stacks.topology import Topology
from talos_stacks.topology.platforms import PLATFORMS
from talos_stacks.topology.platforms.base import PlatformKind
from tests.components.mocked import registered
from tests.topology.samples import CloudNode, CloudSettings
from tests.versions import DEFAULT


class CloudPlatform(pulumi.ComponentResource):
    def __init__(self, name: str, args: PlatformArgs, opts: pulumi.ResourceOptions | None = None) -> None:
        super().__init__("talos-stacks:cloud:Platform", name, None, opts)


class Server(pulumi.CustomResource):
    address: pulumi.Output[str]

    def __init__(self, name: str, flavor: str, opts: pulumi.ResourceOptions) -> None:
        super().__init__("cloud:index:Server", name, {"flavor": flavor, "address": None}, opts)


class CloudMachine(NodeComponent):
    def __init__(self, name: str, args: NodeArgs, opts: pulumi.ResourceOptions | None = None) -> None:
        super().__init__("talos-stacks:cloud:Node", name, None, opts)
        assert isinstance(args.node, CloudNode)
        server = Server(name, args.node.flavor, pulumi.ResourceOptions(parent=self, hooks=args.hooks))
        self.provisioned = ProvisionedNode(name, server.address, resources=(server,), component=self)


STACK = {
    "name": "clouds",
    "versions": dict(DEFAULT),
    "network": {"nodes": "192.0.2.0/24"},
    "endpoint": "https://k8s.example.net:6443",
    "platform": {"kind": "cloud", "region": "north"},
    "nodes": [
        {"name": "cp-01", "role": "controlplane", "address": "192.0.2.11", "flavor": "large"},
        {"name": "worker-01", "role": "worker", "address": "192.0.2.21", "flavor": "small"},
    ],
}


ADDRESSES = {"cp-01": "198.51.100.11", "worker-01": "198.51.100.21"}


class Cloud(PlatformModule):
    """The platform module."""

    assigns_addresses = True
    Platform = CloudPlatform
    Node = CloudMachine

    def disks(self, topology: Topology, node: NodeModel, known: OutputsLookup) -> Iterable[ResizableDisk]:
        return ()

    def environment(self, topology: Topology) -> Mapping[str, str | None]:
        return {}


@pytest.fixture(autouse=True)
def cloud(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setitem(PLATFORMS, "cloud", PlatformKind("cloud", CloudSettings, CloudNode, "cloud"))
    monkeypatch.setitem(COMPONENTS, "cloud", Cloud)


def addresses(kind: str, name: str) -> Mapping[str, Any]:
    return {"address": ADDRESSES[name]} if kind == "Server" else {}


def test_new_platform_provisions_machines_and_assigns_addresses() -> None:
    resources = registered(STACK, outputs=addresses)
    assert resources["Server", "worker-01"] == {"flavor": "small"}
    assert {
        name: inputs["node"] for (kind, name), inputs in resources.items() if kind == "ConfigurationApply"
    } == ADDRESSES
    assert (
        resources["Bootstrap", "bootstrap"]["node"]
        == resources["Kubeconfig", "kubeconfig"]["node"]
        == ADDRESSES["cp-01"]
    )


@pytest.mark.parametrize(
    ("wrong", "right"), [("check_change", "check_changes"), ("obstacle", "obstacles"), ("reboot", "reboots")]
)
def test_misspelled_member_fails_at_class_definition(wrong: str, right: str) -> None:
    with pytest.raises(TypeError, match=f"Typo.{wrong}: is not in PlatformModule .did you mean .*{right}"):
        type("Typo", (Cloud,), {wrong: lambda *_: ()})
