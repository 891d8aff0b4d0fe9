"""On every platform, a machine is deleted only when its successor is known to be possible."""

from pathlib import Path
from typing import Any

import pulumi
import pytest
import yaml

from tests.components.platforms.deployment import Deployment
from tests.components.platforms.engine import Step
from tests.components.platforms.sites import KINDS, Site
from tests.e2e.support.small import small_cluster
from tests.simulator.scaleway_api import LabApi, answer_with

pytestmark = pytest.mark.slow

WORKER = "small-worker"
MACHINES = {"openstack": "Instance", "proxmox": "VmLegacy", "scaleway": "Server"}
INITIAL: dict[str, Any] = {"openstack": {"availabilityZone": "az1"}}
PROXMOX_SITE = {
    "hosts": ["pve", "pve2"],
    "containers": {500: "pve"},
    "datastores": {"local": {"content": ["import"]}, "local-lvm": {"content": ["images"], "hosts": ["pve"]}},
}
IMPOSSIBLE_EDITS = [
    ("openstack", {"availabilityZone": "unknown"}, "unknown is not an available zone"),
    ("openstack", {"bootVolume": {"size": 40}, "flavor": "unknown"}, "unknown is not the name of exactly one flavor"),
    ("proxmox", {"vmId": 500}, "vmId: 500 already exists"),
    ("proxmox", {"vmId": 501, "host": "pve2"}, "local-lvm cannot hold the disks of small-worker on pve2"),
    ("scaleway", {"rootVolume": {"size": 20, "type": "l_ssd"}}, "l_ssd is not possible for a new or replaced Instance"),
    ("scaleway", {"platform": {"zone": "fr-par-2"}}, "fr-par-2 would delete every Instance and volume"),
]
"""Changes to the worker, or to ``platform``, for which the provider would delete the machine first."""
IMPOSSIBLE_REPLACEMENTS: dict[str, tuple[dict[str, Any], str]] = {
    "openstack": ({"flavor": "unknown"}, "unknown is not the name of exactly one flavor"),
    "proxmox": ({"host": "pve2"}, "local-lvm cannot hold the disks of small-worker on pve2"),
    "scaleway": ({"image": "arm"}, "PRO2-XXS is an amd64 type, but the node's image is for arm64"),
}
"""Worker settings with which ``talos-stacks replace`` could not create the machine again."""


def cluster(kind: str, platform: Any = None, **worker: Any) -> Any:
    raw = small_cluster(kind)
    raw["platform"] |= platform or {}
    raw["nodes"][1] |= INITIAL.get(kind, {}) | worker
    if "image" in worker:
        raw["images"] = {"default": {}, worker["image"]: {"architecture": "arm64"}}
    return raw


@pytest.fixture(scope="module")
def deployed(tmp_path_factory: pytest.TempPathFactory) -> dict[str, Deployment]:
    stacks = {kind: Deployment(Site(kind, tmp_path_factory.mktemp(kind), cluster(kind))) for kind in KINDS}
    for kind, stack in stacks.items():
        stack.up(cluster(kind))
    return stacks


@pytest.fixture
def stack(kind: str, deployed: dict[str, Deployment], tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Deployment:
    (tmp_path / "site.yaml").write_text(yaml.safe_dump(PROXMOX_SITE))
    monkeypatch.setenv("LAB_PROXMOX_SITE", str(tmp_path / "site.yaml"))
    answer_with(monkeypatch, LabApi(tmp_path))
    return deployed[kind].copy(tmp_path)


def worker_urn(stack: Deployment) -> list[str]:
    return [stack.resource(MACHINES[stack.site.kind], WORKER)["urn"]]


@pytest.mark.parametrize(("kind", "changes", "error"), IMPOSSIBLE_EDITS)
def test_update_without_a_possible_successor_deletes_nothing(
    stack: Deployment, kind: str, changes: dict[str, Any], error: str
) -> None:
    before = stack.site.path.read_text()
    with pytest.raises(pulumi.RunError, match=error):
        stack.up(cluster(kind, **changes))
    assert stack.site.path.read_text() == before and stack.site.machines.calls == []


@pytest.mark.parametrize("kind", KINDS)
def test_requested_replacement_passes_its_preview_only_if_possible(stack: Deployment, kind: str) -> None:
    changes, error = IMPOSSIBLE_REPLACEMENTS[kind]
    assert Step("replace", MACHINES[kind], WORKER) in stack.preview(cluster(kind), replace=worker_urn(stack))
    with pytest.raises(pulumi.RunError, match=error):
        stack.preview(cluster(kind, **changes), replace=worker_urn(stack))
