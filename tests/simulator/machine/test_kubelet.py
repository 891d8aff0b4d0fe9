"""The node IPs and taints with which a simulated kubelet registers its Node."""

from types import SimpleNamespace
from typing import Any

import pytest

from talos_stacks.machinery.pki import CLIENT_AUTH
from talos_stacks.simulator.machine.pki import issued_by, new_ca
from talos_stacks.simulator.machine.services.kubelet import node, node_ips, node_patch
from talos_stacks.simulator.machine.settings import Settings

ADDRESSES = ("10.5.0.11", "fd00:5::11", "10.20.0.11", "fd00:5::5")


def session(subnets: list[str], services: list[str]) -> Any:
    machine = {"kubelet": {"nodeIP": {"validSubnets": subnets}}}
    return SimpleNamespace(
        addresses=ADDRESSES,
        hardware=SimpleNamespace(architecture="amd64", has_public_link=False),
        settings=Settings(({"machine": machine, "cluster": {"network": {"serviceSubnets": services}}},)),
    )


@pytest.mark.parametrize(
    ("subnets", "chosen"),
    [
        (["10.5.0.0/24", "fd00:5::11/128"], ["10.5.0.11", "fd00:5::11"]),
        (["fd00:5::11/128", "10.5.0.0/24"], ["fd00:5::11", "10.5.0.11"]),
        (["fd00:5::/64", "!fd00:5::5/128"], ["fd00:5::11"]),
        (["!fd00:5::5/128", "fd00:5::/64"], ["fd00:5::5"]),
        (["10.20.0.1/24", "fd00:5::1/64", "!fd00:5::5"], ["10.20.0.11", "fd00:5::11"]),
        ([], ["fd00:5::5", "10.5.0.11"]),
    ],
)
def test_node_ips_are_first_of_each_family_in_subnet_order(subnets: list[str], chosen: list[str]) -> None:
    assert node_ips(session(subnets, ["fd00:96::/112", "10.96.0.0/12"])) == chosen


def test_node_has_the_configured_taints() -> None:
    taint = {"key": "CriticalAddonsOnly", "value": "true", "effect": "NoSchedule"}
    worker: Any = session([], ["10.96.0.0/12"])
    worker.settings.machine["kubelet"]["extraConfig"] = {"registerWithTaints": [taint]}
    worker.hostname, worker.entry = "system-01", SimpleNamespace(version="v1.13.9")
    assert node(worker)["spec"]["taints"] == [taint]


@pytest.mark.parametrize(
    ("role", "change", "is_applied"),
    [
        ("worker", {}, True),
        ("worker", {"nodeTaints": {}}, False),
        ("worker", {"nodeTaints": {"a": "NoExecute"}}, False),
        ("worker", {"nodeLabels": {"new": "", "node-role.kubernetes.io/worker": ""}}, False),
        ("controlplane", {"nodeTaints": {}}, True),
    ],
)
def test_forbidden_change_blocks_all_labels_of_a_worker(role: str, change: dict[str, Any], is_applied: bool) -> None:
    machine = session([], ["10.96.0.0/12"])
    machine.settings.machine.update(type=role, nodeTaints={"a": "NoSchedule"}, nodeLabels={"old": ""})
    machine.hostname, machine.entry = "a", SimpleNamespace(version="v1.14.1")
    registered = node(machine)
    assert node_patch(registered, machine.settings) == {}
    machine.settings.machine.update({"nodeLabels": {"new": ""}} | change)
    patch = node_patch(registered, machine.settings)
    assert (patch and patch["metadata"]["labels"]) == ({"old": None, "new": ""} if is_applied else None)


@pytest.mark.parametrize("repository", ["ghcr.io/siderolabs/kubelet", "registry.example.com:5000/kubelet"])
@pytest.mark.parametrize("digest", ["", f"@sha256:{'a' * 64}"])
def test_kubelet_version_is_the_tag_of_its_image(repository: str, digest: str) -> None:
    settings = Settings(({"machine": {"kubelet": {"image": f"{repository}:v1.35.4{digest}"}}},))
    assert settings.kubernetes_version == "v1.35.4"


def test_kubelet_with_the_longest_name_gets_a_certificate():
    ca = new_ca("kubernetes")
    assert issued_by(ca.issue(f"system:node:{'n' * 63}", [CLIENT_AUTH]).crt, ca.crt)
