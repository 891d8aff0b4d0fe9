"""A disk that is there does not shrink, whatever platform it is on: a preview refuses that, before anything changes."""

from collections.abc import Callable
from typing import Any

import pytest
from google.protobuf.json_format import MessageToDict

from components.nodes import PLATFORMS
from components.nodes.disks import too_small
from talos_stacks.topology import load
from tests.components.mocked import requests
from tests.components.test_adopting import SECRETS
from tests.e2e.support.small import small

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
"""By platform the sizes that a worker has, and how it gets them."""


def with_worker(kind: str, own: dict[str, Any]) -> Any:
    found = small(kind)
    found["nodes"][1] |= own
    return found


def state(cluster: Any) -> list[dict[str, Any]]:
    """What the engine has on record of all resources."""
    return [
        {
            "type": each.type,
            "urn": f"urn:pulumi:small::x::{each.type}::{each.name}",
            "outputs": MessageToDict(each.object),
        }
        for each in requests(cluster, secrets=SECRETS, preview=True).values()
    ]


def refused(kind: str, cluster: Any, known: list[dict[str, Any]]) -> list[str]:
    return [str(each) for each in too_small(PLATFORMS[kind](), load(cluster), known)]


def test_every_platform_is_looked_at() -> None:
    assert SIZES.keys() == PLATFORMS.keys()


@pytest.mark.parametrize(("kind", "key"), [(kind, key) for kind, keys in SIZES.items() for key in keys])
def test_a_smaller_disk_is_refused_and_a_larger_one_is_not(kind: str, key: str) -> None:
    sized = SIZES[kind][key]
    known = state(with_worker(kind, sized(100)))
    (line,) = refused(kind, with_worker(kind, sized(60)), known)
    assert line.startswith(
        f"nodes[1].{key}: 60 is less than small-worker has there (100): a disk can only grow; put 100"
    )
    for allowed in (sized(100), sized(200)):
        assert not refused(kind, with_worker(kind, allowed), known)


def test_a_size_for_all_machines_is_refused_where_it_is_written() -> None:
    known = state(with_worker("scaleway", {"rootVolume": {"size": 30}}))
    (line,) = refused("scaleway", small("scaleway"), known)
    assert line.startswith("platform.rootVolume.size: 20 is less than small-worker has there (30)")


def test_another_vm_may_have_smaller_disks() -> None:
    known = state(with_worker("proxmox", {"diskSize": 100}))
    assert not refused("proxmox", with_worker("proxmox", {"diskSize": 60, "vmId": 900}), known)
