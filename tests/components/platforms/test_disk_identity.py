"""On every platform, a volume keeps its disk under each change of the volumes, or the preview rejects the change."""

import json
from collections.abc import Callable
from typing import Any
from unittest.mock import patch

import pulumi
import pytest

from talos_stacks.core import tokens
from tests.components.platforms.deployment import Deployment
from tests.components.platforms.sites import KINDS, Site
from tests.e2e.support.small import small_cluster

pytestmark = pytest.mark.slow

WORKER = "small-worker"
Volumes = dict[str, tuple[int, int]]
"""The slot and the size of each volume. Only Proxmox VE has slots."""
DEPLOYED: Volumes = {"data": (2, 100), "logs": (4, 200)}


def cluster(kind: str, volumes: Volumes) -> Any:
    topology = small_cluster(kind)
    topology["nodes"][1]["volumes"] = {
        name: {"size": size} | ({"slot": slot} if kind == "proxmox" else {}) for name, (slot, size) in volumes.items()
    }
    return topology


def _openstack_disks(stack: Deployment, names: Volumes) -> dict[str, str]:
    return {name: stack.resource("VolumeAttach", f"{WORKER}-{name}")["outputs"]["volumeId"] for name in names}


def _proxmox_disks(stack: Deployment, names: Volumes) -> dict[str, str]:
    disks = json.loads(stack.site.path.read_text())["vms"]["121"]["has"]["disks"]
    return {disk["serial"]: disk["pathInDatastore"] for disk in disks[1:]}


def _scaleway_disks(stack: Deployment, names: Volumes) -> dict[str, str]:
    attached = stack.resource("Server", WORKER)["outputs"]["additionalVolumeIds"]
    ids = {name: stack.resource("Volume", f"{WORKER}-{name}")["id"] for name in names}
    return {name: volume for name, volume in ids.items() if volume in attached}


DISKS: dict[str, Callable[[Deployment, Volumes], dict[str, str]]] = {
    "openstack": _openstack_disks,
    "proxmox": _proxmox_disks,
    "scaleway": _scaleway_disks,
}
"""By platform, a function that returns the platform's ID of the attached disk of each volume."""


@pytest.fixture(scope="module", params=KINDS)
def deployed(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Deployment:
    stack = Deployment(Site(request.param, tmp_path_factory.mktemp(request.param)))
    stack.up(cluster(request.param, DEPLOYED))
    return stack


def assert_disks_are_kept(stack: Deployment, volumes: Volumes, old_names: dict[str, str]) -> None:
    """Deploy the volumes. Each must have its old disk or a new one, and nothing may be replaced."""
    kind = stack.site.kind
    before = DISKS[kind](stack, DEPLOYED)
    steps = stack.up(cluster(kind, volumes))
    after = DISKS[kind](stack, volumes)
    assert [step for step in steps if step.operation == "replace"] == []
    assert after.keys() == volumes.keys() and len(set(after.values())) == len(after)
    kept = {name: before[old] for name in volumes if (old := old_names.get(name, name)) in before}
    assert {name: disk for name, disk in after.items() if disk in before.values()} == kept


@pytest.mark.parametrize(
    "volumes",
    [
        pytest.param({"cache": (1, 50), "data": (2, 100), "index": (3, 70), "logs": (4, 200)}, id="added-before"),
        pytest.param({"logs": (4, 200), "data": (2, 150), "spool": (5, 50)}, id="reordered-grown-added-after"),
    ],
)
def test_added_and_reordered_volumes_keep_the_existing_disks(deployed: Deployment, volumes: Volumes, tmp_path) -> None:
    assert_disks_are_kept(deployed.copy(tmp_path), volumes, {})


@pytest.mark.parametrize(
    ("volumes", "old_names"),
    [
        pytest.param({"logs": (4, 200)}, {}, id="first-removed"),
        pytest.param({"files": (2, 100), "logs": (4, 200)}, {"files": "data"}, id="renamed"),
        pytest.param({"logs": (4, 200), "spool": (5, 50)}, {}, id="removed-and-added"),
        pytest.param({"data": (4, 100), "logs": (2, 200)}, {}, id="slots-swapped"),
    ],
)
def test_other_changes_keep_the_disks_or_are_rejected(
    deployed: Deployment, volumes: Volumes, old_names: dict[str, str], tmp_path
) -> None:
    stack = deployed.copy(tmp_path)
    configured = [entry for entry in stack.state.values() if tokens.BRING_UP in entry["urn"]]
    try:
        with patch.object(stack, "applied", configured):
            stack.preview(cluster(stack.site.kind, volumes))
    except pulumi.RunError as error:
        assert WORKER in str(error) and "volume" in str(error)
    else:
        assert_disks_are_kept(stack, volumes, old_names)
