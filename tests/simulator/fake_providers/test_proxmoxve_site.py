"""With a site description, the fake Proxmox VE has only the listed hosts, datastores and devices."""

from pathlib import Path
from typing import Any

import pytest
import yaml

from tests.simulator.fake_providers.plugin import Plugin
from tests.simulator.fake_providers.proxmox import FILE, VM, error_of, image, machine

SITE = {
    "hosts": ["pve", "pve2", "pve3"],
    "datastores": {
        "nfs": {"content": ["import"], "shared": True},
        "ceph": {"content": ["images"], "shared": True},
        "fast": {"content": ["images"], "hosts": ["pve3"]},
    },
    "pciMappings": {"gpu0": {"pve2": 1}},
}
GPU = [{"device": "hostpci0", "mapping": "gpu0", "pcie": True}]


@pytest.fixture
async def site(proxmox: Plugin, factory: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Plugin:
    (tmp_path / "site.yaml").write_text(yaml.safe_dump(SITE))
    monkeypatch.setenv("LAB_PROXMOX_SITE", str(tmp_path / "site.yaml"))
    await proxmox.create(FILE, image(factory, datastoreId="nfs"))
    return proxmox


def vm(**changes: Any) -> dict[str, Any]:
    """Return the inputs of a VM whose disks are all on shared storage."""
    disk = {"interface": "scsi0", "size": 40, "importFrom": "nfs:import/nocloud-amd64.qcow2", "datastoreId": "ceph"}
    other_disks = {"efiDisk": {"datastoreId": "ceph", "type": "4m"}, "initialization": {"datastoreId": "ceph"}}
    return machine(disks=[disk], **other_disks) | changes


@pytest.mark.parametrize(
    ("changes", "error"),
    [
        ({"tpmState": {"datastoreId": "nfs"}}, "tpmState: storage 'nfs' does not take 'images', but import"),
        ({"tpmState": {"datastoreId": "nsf"}}, "tpmState: storage 'nsf' does not exist"),
        ({"efiDisk": {"datastoreId": "fast"}}, "efiDisk: storage 'fast' is not available on node 'pve', but on pve3"),
        ({"disks": [{"interface": "scsi0"}]}, "disks[0]: storage 'local-lvm' does not exist"),
        ({"nodeName": "pve9"}, "there is no node 'pve9' in this cluster, which has pve, pve2, pve3"),
        (
            {"hostpcis": GPU},
            "no free device on pve for VM talos-worker-01: it has too few there, and is mapped on pve2",
        ),
        ({"hostpcis": [{**GPU[0], "mapping": "gpu1"}]}, "it has too few there, and is mapped on no host"),
    ],
)
async def test_vm_that_does_not_fit_the_site_is_rejected(site: Plugin, changes: dict[str, Any], error: str) -> None:
    assert error in await error_of(site.create(VM, vm(**changes)))


async def test_vm_is_created_on_a_host_that_fits(site: Plugin, machines) -> None:
    with_gpu = vm(name="gpu", nodeName="pve2", hostpcis=GPU, tpmState={"datastoreId": "ceph"})
    on_local_disk = vm(name="local", nodeName="pve3", vmId=123, tpmState={"datastoreId": "fast"})
    created = [(await site.create(VM, inputs))[1] for inputs in (with_gpu, on_local_disk)]
    placed = [(state["vmId"], state["nodeName"], state["tpmState"]["datastoreId"]) for state in created]
    assert placed == [(122, "pve2", "ceph"), (123, "pve3", "fast")]
    assert [device["mapping"] for device in created[0]["hostpcis"]] == ["gpu0"]
    assert [call[1] for call in machines.calls if call[0] == "create"] == ["gpu", "local"]


@pytest.mark.parametrize(("datastore", "content"), [("ceph", "import"), ("fast", "iso")])
async def test_datastore_accepts_only_its_content_types(
    site: Plugin, factory: str, datastore: str, content: str
) -> None:
    name = {"import": "talos.qcow2", "iso": "talos.iso"}[content]
    file = image(factory, nodeName="pve3", datastoreId=datastore, contentType=content, fileName=name)
    assert f"storage '{datastore}' does not take '{content}'" in await error_of(site.create(FILE, file))


async def test_datastore_name_implies_content_types_by_default(proxmox: Plugin, factory: str) -> None:
    assert "does not take 'import'" in await error_of(proxmox.create(FILE, image(factory, datastoreId="local-lvm")))
    await proxmox.create(FILE, image(factory))
    error = await error_of(proxmox.create(VM, machine(tpmState={"datastoreId": "local"})))
    assert "tpmState: storage 'local' does not take 'images'" in error


async def test_unreadable_site_description_is_reported(
    proxmox: Plugin, factory: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("LAB_PROXMOX_SITE", "/nowhere.yaml")
    assert "LAB_PROXMOX_SITE is '/nowhere.yaml'" in await error_of(proxmox.create(FILE, image(factory)))
