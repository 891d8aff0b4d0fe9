"""Image downloads in the fake Proxmox VE."""

from pathlib import Path
from typing import Any

import pytest

from talos_stacks.simulator.fake_providers.proxmoxve import site
from talos_stacks.simulator.image_factory.factory import Factory, serve
from tests.simulator.fake_providers.plugin import Plugin
from tests.simulator.fake_providers.proxmox import FILE, VM, FakeMachines, error_of, image, machine


async def test_vm_needs_its_image_to_be_downloaded(proxmox: Plugin, machines: FakeMachines) -> None:
    error = await error_of(proxmox.create(VM, machine()))
    assert "volume 'local:import/nocloud-amd64.qcow2' does not exist on node pve" in error
    assert machines.calls == []


@pytest.mark.parametrize(
    ("changes", "path"),
    [
        ({"form": "raw.xz", "fileName": "a.raw"}, "url"),
        ({"contentType": "iso"}, "fileName"),
        ({"contentType": "images"}, "contentType"),
        ({"decompressionAlgorithm": "xz"}, "decompressionAlgorithm"),
        ({"checksum": "00"}, "checksum"),
    ],
)
async def test_unusable_download_inputs_are_rejected(
    proxmox: Plugin, factory: str, changes: dict[str, Any], path: str
) -> None:
    image_format = changes.pop("form", "qcow2")
    _, failures = await proxmox.check(FILE, image(factory, image_format, **changes))
    assert [failure[0] for failure in failures] == [path]


async def test_download_content_must_match_its_file_name(proxmox: Plugin, factory: str) -> None:
    error = await error_of(proxmox.create(FILE, image(factory, "raw.zst", fileName="a.raw")))
    assert "the file is zst, but no decompressionAlgorithm is given" in error
    error = await error_of(proxmox.create(FILE, image(factory, "qcow2", fileName="a.raw")))
    assert "does not begin like a .raw file" in error
    compressed = image(factory, "raw.zst", fileName="a.raw", decompressionAlgorithm="zst")
    assert (await proxmox.create(FILE, compressed))[0] == "local:import/a.raw"
    assert "already exists" in await error_of(proxmox.create(FILE, compressed))


async def test_file_on_shared_storage_is_visible_to_all_hosts(proxmox: Plugin, factory: str) -> None:
    await proxmox.create(FILE, image(factory, datastoreId="nfs"))
    error = await error_of(proxmox.create(FILE, image(factory, datastoreId="nfs", nodeName="pve2")))
    assert "file already exists in the datastore: nfs:import/nocloud-amd64.qcow2" in error
    disks = [{"interface": "scsi0", "size": 40, "importFrom": "nfs:import/nocloud-amd64.qcow2"}]
    await proxmox.create(VM, machine(nodeName="pve2", disks=disks))


async def test_file_on_local_storage_is_invisible_to_other_hosts(proxmox: Plugin, factory: str) -> None:
    await proxmox.create(FILE, image(factory))
    error = await error_of(proxmox.create(VM, machine(nodeName="pve2")))
    assert "volume 'local:import/nocloud-amd64.qcow2' does not exist on node pve2" in error
    await proxmox.create(FILE, image(factory, nodeName="pve2"))


@pytest.mark.parametrize(
    ("datastore", "shared"),
    [("tank", True), ("ceph-images", True), ("local", False), ("local-zfs", False), ("ssd", False)],
)
def test_datastore_is_shared_by_name_or_by_stack_file(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, datastore: str, shared: bool
) -> None:
    (tmp_path / "mine" / "project").mkdir(parents=True)
    (tmp_path / "mine" / "project" / "Pulumi.mine.yaml").write_text(
        "config: {'talos-stacks:cluster': {platform: {kind: proxmox, sharedDatastores: [tank, local]}}}\n"
    )
    monkeypatch.setenv("LAB_HOME", str(tmp_path))
    monkeypatch.setenv("LAB_STACK", "mine")
    assert (site.storage_scope("pve", datastore) == site.storage_scope("pve2", datastore)) == shared


@pytest.mark.parametrize(
    ("host", "build_seconds", "error"),
    [("pve", 170, ""), ("pve", 190, "500 read timeout"), ("pve2", 25, ""), ("pve2", 35, "HTTP 596")],
)
async def test_first_download_fails_if_the_image_factory_builds_for_longer_than_proxmox_waits(
    proxmox: Plugin, host: str, build_seconds: int, error: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    (tmp_path / "site.yaml").write_text("hosts: [pve, pve2]")
    monkeypatch.setenv(site.DESCRIPTION, str(tmp_path / "site.yaml"))
    monkeypatch.setenv("LAB_SPEED", "5000")
    with serve(Factory(build_seconds=build_seconds), "127.0.0.1", 0, None) as server:
        inputs = image(f"http://127.0.0.1:{server.server_port}", nodeName=host)
        try:
            if error:
                assert error in await error_of(proxmox.create(FILE, inputs))
            assert (await proxmox.create(FILE, inputs))[0] == "local:import/nocloud-amd64.qcow2"
        finally:
            server.shutdown()
