"""Shrinking an existing disk is rejected on every platform."""

from collections.abc import Callable
from functools import cache
from types import SimpleNamespace
from typing import Any

import pytest
from google.protobuf.json_format import MessageToDict
from talos_stacks.components.nodes import PLATFORMS
from talos_stacks.components.nodes.disks import check_disk_sizes, describe_unfilled_disks, growing_volumes

from talos_stacks.topology import load
from tests.components.imported import SECRETS
from tests.components.mocked import requests
from tests.documents import document
from tests.e2e.support.small import small_cluster
from tests.lifecycle.inspection.support import GIB, config

pytestmark = pytest.mark.slow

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


def with_raw_disk(size: int) -> Any:
    return with_worker("proxmox", {"volumes": {"raw": {"slot": 1, "size": size, "filesystem": "none"}}})


@cache
def raw_disk_state() -> list[dict[str, Any]]:
    return state(with_raw_disk(100))


def after_growth(function: Any, size: int, provisioning: dict[str, Any], begun: tuple[str, ...] = ()) -> Any:
    """Call a function for a worker with a raw disk of 100 GiB, and the volume of a patch."""
    provisioning = {"diskSelector": {"match": "!system_disk"}, "minSize": "1GiB", **provisioning}
    node = SimpleNamespace(configuration=config(document("UserVolumeConfig", name="own", provisioning=provisioning)))
    deployed = SimpleNamespace(nodes={"small-worker": node}, begun=SimpleNamespace(growing=begun))
    return function(PLATFORMS["proxmox"](), load(with_raw_disk(size)), raw_disk_state(), deployed)


def test_volume_of_a_patch_gets_a_reboot_for_a_larger_data_disk() -> None:
    assert after_growth(growing_volumes, 200, {"grow": True}) == {"small-worker": {"u-own": 0, "u-raw": 200 * GIB}}
    assert after_growth(growing_volumes, 100, {"grow": True}) == {}


@pytest.mark.parametrize(
    "provisioning",
    [{}, {"grow": True, "maxSize": "50GiB"}, {"grow": True, "diskSelector": {"match": "system_disk"}}],
    ids=["fixed", "at its limit", "on another disk"],
)
def test_volume_of_a_patch_that_cannot_gain_room_gets_no_reboot(provisioning: dict[str, Any]) -> None:
    assert after_growth(growing_volumes, 200, provisioning) == {}


def test_volume_of_a_patch_without_grow_is_described() -> None:
    (line,) = after_growth(describe_unfilled_disks, 200, {})
    assert line.startswith("if the volume u-own of small-worker is on the larger disk raw, it grows only if")
    assert list(after_growth(describe_unfilled_disks, 200, {"grow": True})) == []
    assert list(after_growth(describe_unfilled_disks, 100, {})) == []


def test_interrupted_growth_keeps_its_reboot_once_the_state_has_the_new_size() -> None:
    growing = after_growth(growing_volumes, 100, {"grow": True}, begun=("small-worker",))
    assert growing == {"small-worker": {"EPHEMERAL": 32 * GIB, "u-own": 0, "u-raw": 100 * GIB}}


def test_platform_wide_size_is_reported_at_its_key() -> None:
    deployed = state(with_worker("scaleway", {"rootVolume": {"size": 30}}))
    (line,) = shrink_errors("scaleway", small_cluster("scaleway"), deployed)
    assert line.startswith("platform.rootVolume.size: 20 is less than the current size on small-worker (30)")


def test_replacement_vm_may_have_smaller_disks() -> None:
    deployed = state(with_worker("proxmox", {"diskSize": 100}))
    assert not shrink_errors("proxmox", with_worker("proxmox", {"diskSize": 60, "vmId": 900}), deployed)
