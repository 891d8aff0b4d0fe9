"""A cluster that is deployed on a fake Proxmox VE."""

import copy
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import pytest
import yaml

from talos_stacks.simulator.fake_providers.proxmoxve.store import Store
from tests.components.platforms.deployment import Deployment
from tests.components.platforms.engine import Step
from tests.components.platforms.sites import Site
from tests.e2e.support.small import small_cluster

CSI_DISK = {"interface": "scsi9", "datastoreId": "local-lvm", "pathInDatastore": "vm-9999-pvc-1", "size": 1}
WORKER = "small-worker"
UPDATE, REPLACE = Step("update", "VmLegacy", WORKER), Step("replace", "VmLegacy", WORKER)
AGENT = {"default": {"extensions": ["siderolabs/qemu-guest-agent"]}}
VOLUMES = {"data": {"slot": 2, "size": 100}, "logs": {"slot": 4, "size": 200}}


def cluster(platform: dict[str, Any] | None = None, **worker: Any) -> Any:
    topology = small_cluster("proxmox") | {"images": copy.deepcopy(AGENT), "manifests": {}}
    topology["platform"] |= {"imageDatastore": "nfs", **(platform or {})}
    topology["nodes"][1] |= {
        "tpm": True,
        "volumes": VOLUMES,
        "networkDevices": [{"mac": "bc:24:11:00:00:02"}],
        **worker,
    }
    return topology


@pytest.fixture(scope="module")
def deployed(tmp_path_factory: pytest.TempPathFactory) -> Deployment:
    stack = Deployment(Site("proxmox", tmp_path_factory.mktemp("proxmox")))
    stack.up(cluster())
    return stack


@pytest.fixture
def stack(deployed: Deployment, tmp_path: Path) -> Deployment:
    return deployed.copy(tmp_path)


@pytest.fixture
def describe_site(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Any:
    def describe(**description: Any) -> None:
        (tmp_path / "site.yaml").write_text(yaml.safe_dump(description))
        monkeypatch.setenv("LAB_PROXMOX_SITE", str(tmp_path / "site.yaml"))

    return describe


@contextmanager
def worker_vm(stack: Deployment) -> Iterator[dict[str, Any]]:
    """Yield the worker's VM in Proxmox VE, to read it or to change it behind Pulumi's back."""
    with Store(stack.site.path).transaction() as proxmox:
        yield proxmox["vms"]["121"]
