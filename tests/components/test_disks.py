"""Shrinking an existing disk is rejected on every platform."""

from collections.abc import Callable
from types import SimpleNamespace
from typing import Any

import pytest
from google.protobuf.json_format import MessageToDict
from talos_stacks.components.nodes import PLATFORMS
from talos_stacks.components.nodes.disks import check_disk_sizes, describe_unfilled_disks

from talos_stacks.topology import load
from tests.components.imported import SECRETS
from tests.components.mocked import requests
from tests.e2e.support.small import small_cluster

SIZES: dict[str, dict[str, Callable[[int], dict[str, Any]]]] = {
    "bare-metal": {},
    "openstack": {"volumes.local.size": lambda size: {"volumes": {"local": {"size": size}}}},
    "proxmox": {
        "diskSize": lambda size: {"diskSize": size},
        "volumes.local.size": lambda size: {"volumes": {"local": {"slot": 1, "size": size}}},
    },
    "scaleway": {
        "rootVolume.size": lambda size: {"rootVolume": {"size": size}},
        "ephemeral.size": lambda size: {"ephemeral": {"size": size}},
        "volumes.local.size": lambda size: {"volumes": {"local": {"size": size}}},
    },
}
"""By platform and stack file key, a function that returns the node settings for a disk size."""


def with_worker(kind: str, settings: dict[str, Any]) -> Any:
    cluster = small_cluster(kind)
    cluster["nodes"][1] |= settings
    return cluster


def state(cluster: Any) -> list[dict[str, Any]]:
    """Return the Pulumi state after deploying a cluster."""
    return [
        {
            "type": request.type,
            "urn": f"urn:pulumi:small::x::{request.type}::{request.name}",
            "outputs": MessageToDict(request.object),
        }
        for request in requests(cluster, secrets=SECRETS, preview=True).values()
    ]


def shrink_errors(kind: str, cluster: Any, deployed: list[dict[str, Any]]) -> list[str]:
    return [str(finding) for finding in check_disk_sizes(PLATFORMS[kind](), load(cluster), deployed)]


def test_sizes_cover_every_platform() -> None:
    assert SIZES.keys() == PLATFORMS.keys()


@pytest.mark.parametrize(("kind", "key"), [(kind, key) for kind, keys in SIZES.items() for key in keys])
def test_disk_can_grow_but_not_shrink(kind: str, key: str) -> None:
    sized = SIZES[kind][key]
    deployed = state(with_worker(kind, sized(100)))
    (line,) = shrink_errors(kind, with_worker(kind, sized(60)), deployed)
    assert line.startswith(
        f"nodes[1].{key}: 60 is less than the current size on small-worker (100), and a disk can only grow; set it"
        " back to 100"
    )
    for allowed in (sized(100), sized(200)):
        assert not shrink_errors(kind, with_worker(kind, allowed), deployed)


def test_larger_disk_without_a_volume_of_its_name_is_described() -> None:
    def describe(size: int, volume: str) -> list[str]:
        document = SimpleNamespace(kind="UserVolumeConfig", name=volume, values={})
        config = SimpleNamespace(documents=[document], find=lambda *path: None)
        deployed: Any = SimpleNamespace(nodes={"small-worker": SimpleNamespace(configuration=config)})
        topology = load(with_worker("proxmox", sized(size)))
        return list(describe_unfilled_disks(PLATFORMS["proxmox"](), topology, resources, deployed))

    sized = SIZES["proxmox"]["volumes.local.size"]
    resources = state(with_worker("proxmox", sized(100)))
    (line,) = describe(200, "other")
    assert line.startswith("no reboot is planned for the larger disk local of small-worker")
    assert describe(200, "local") == describe(100, "other") == []


def test_platform_wide_size_is_reported_at_its_key() -> None:
    deployed = state(with_worker("scaleway", {"rootVolume": {"size": 30}}))
    (line,) = shrink_errors("scaleway", small_cluster("scaleway"), deployed)
    assert line.startswith("platform.rootVolume.size: 20 is less than the current size on small-worker (30)")


def test_replacement_vm_may_have_smaller_disks() -> None:
    deployed = state(with_worker("proxmox", {"diskSize": 100}))
    assert not shrink_errors("proxmox", with_worker("proxmox", {"diskSize": 60, "vmId": 900}), deployed)
