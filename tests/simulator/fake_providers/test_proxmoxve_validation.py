"""The fake Proxmox VE rejects what the real one rejects."""

from typing import Any

import pytest

from tests.simulator.fake_providers.plugin import Plugin
from tests.simulator.fake_providers.proxmox import FILE, PCI, POOL, TOKEN, VM, download_image, error_of, image, machine


@pytest.mark.parametrize(
    ("change", "path"),
    [
        ({"cpu": {"type": "host-passthrough"}}, "cpu.type"),
        ({"memory": {"dedicated": 0}}, "memory.dedicated"),
        ({"vmId": 12}, "vmId"),
        ({"machine": "q36"}, "machine"),
        ({"machine": "pc", "hostpcis": [{"device": "hostpci0", "mapping": "gpu0", "pcie": True}]}, "hostpcis[0].pcie"),
        ({"hostpcis": [{"device": "gpu", "mapping": "gpu0"}]}, "hostpcis[0].device"),
        ({"hostpcis": [{"device": "hostpci0"}]}, "hostpcis[0]"),
        ({"disks": [{"interface": "scsi99"}]}, "disks[0].interface"),
        ({"disks": [{"interface": "scsi0"}, {"interface": "scsi0"}]}, "disks[1].interface"),
        ({"bios": "seabios"}, "efiDisk"),
        ({"cpu": {"type": "kvm32"}}, "bios"),
        ({"machine": "virt"}, "machine"),
        (
            {"initialization": {"ipConfigs": [{"ipv4": {"address": "10.0.0.1"}}]}},
            "initialization.ipConfigs[0].ipv4.address",
        ),
    ],
)
async def test_check_names_the_invalid_vm_property(proxmox: Plugin, change: dict[str, Any], path: str) -> None:
    _, failures = await proxmox.check(VM, machine(**change))
    assert [failure[0] for failure in failures] == [path]


async def test_ovmf_requires_an_efi_disk(proxmox: Plugin) -> None:
    inputs = machine()
    del inputs["efiDisk"]
    assert [failure[0] for failure in (await proxmox.check(VM, inputs))[1]] == ["efiDisk"]


async def test_duplicate_vmid_is_rejected(proxmox: Plugin, factory: str) -> None:
    await download_image(proxmox, factory)
    await proxmox.create(VM, machine())
    error = await error_of(proxmox.create(VM, machine(name="other")))
    assert "VM 122 already exists on node 'pve'" in error


async def test_raw_pci_id_needs_root_and_mapping_serves_one_vm(proxmox: Plugin, factory: str) -> None:
    await download_image(proxmox, factory)
    raw = [{"device": "hostpci0", "id": "0000:01:00.0", "pcie": True}]
    assert "only root can set 'hostpci0' config" in await error_of(proxmox.create(VM, machine(hostpcis=raw)))
    mapped = [{"device": "hostpci0", "mapping": "gpu0", "pcie": True}]
    await proxmox.create(VM, machine(hostpcis=mapped))
    error = await error_of(proxmox.create(VM, machine(hostpcis=mapped, vmId=123, name="second")))
    assert "PCI mapping 'gpu0' has no free device" in error


async def test_pci_devices_are_counted_per_host(proxmox: Plugin, factory: str) -> None:
    await download_image(proxmox, factory)
    await proxmox.create(FILE, image(factory, nodeName="pve2"))
    mapped = [{"device": "hostpci0", "mapping": "gpu0", "pcie": True}]
    await proxmox.create(VM, machine(hostpcis=mapped))
    await proxmox.create(VM, machine(hostpcis=mapped, vmId=123, name="second", nodeName="pve2"))
    error = await error_of(proxmox.create(VM, machine(hostpcis=mapped, vmId=124, name="third", nodeName="pve2")))
    assert error.endswith("PCI mapping 'gpu0' has no free device on pve2 for VM third: second uses it")


async def test_pci_mapping_has_only_the_devices_it_lists(proxmox: Plugin, factory: str) -> None:
    await download_image(proxmox, factory)
    device = {"id": "10de:2684", "path": "0000:01:00.0"}
    await proxmox.create(PCI, {"name": "gpu0", "maps": [device | {"node": "pve"}, device | {"node": "pve3"}]})
    two = [{"device": f"hostpci{index}", "mapping": "gpu0", "pcie": True} for index in range(2)]
    error = await error_of(proxmox.create(VM, machine(hostpcis=two)))
    assert "PCI mapping 'gpu0' has no free device on pve for VM talos-worker-01: it has too few there" in error
    await proxmox.create(FILE, image(factory, nodeName="pve2"))
    error = await error_of(proxmox.create(VM, machine(hostpcis=two[:1], vmId=123, nodeName="pve2")))
    assert "no free device on pve2" in error
    await proxmox.create(VM, machine(hostpcis=two[:1], vmId=124))


async def test_disk_cannot_shrink(proxmox: Plugin, factory: str) -> None:
    await download_image(proxmox, factory)
    resource_id, state = await proxmox.create(VM, machine())
    news = machine(disks=[{"interface": "scsi0", "size": 20, "importFrom": "local:import/nocloud-amd64.qcow2"}])
    assert "cannot shrink from 40 to 20 GiB" in await error_of(proxmox.update(VM, resource_id, state, news))


@pytest.mark.parametrize(
    ("config", "error"),
    [
        ({"apiToken": TOKEN}, "you must specify the endpoint"),
        ({"endpoint": "http://pve:8006", "apiToken": TOKEN}, "a secure endpoint"),
        ({"endpoint": "https://pve:8006"}, "must provide either an API token"),
        ({"endpoint": "https://pve:8006", "apiToken": "secret-without-form"}, "must look like"),
        ({"endpoint": "https://pve:8006", "apiToken": TOKEN, "host": "pve"}, "unknown property host"),
    ],
)
async def test_invalid_endpoint_or_credentials_are_rejected(
    proxmox: Plugin, monkeypatch: pytest.MonkeyPatch, config: dict[str, Any], error: str
) -> None:
    for name in ("ENDPOINT", "API_TOKEN", "USERNAME", "PASSWORD"):
        monkeypatch.delenv(f"PROXMOX_VE_{name}", raising=False)
    failures = await proxmox.check_config(**config)
    assert [error in reason for _, reason in failures] == [True]
    assert "secret-without-form" not in str(failures)


async def test_wrong_token_gets_401_and_is_not_shown(proxmox: Plugin, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("LAB_PROXMOX_TOKEN", TOKEN.replace("4d", "5d"))
    error = await error_of(proxmox.create(POOL, {"poolId": "talos"}))
    assert "HTTP 401" in error
    assert "4d46348e" not in error


async def test_unsupported_resource_type_is_reported(proxmox: Plugin) -> None:
    error = await error_of(proxmox.check("proxmoxve:index/vm:Vm", {}))
    assert "proxmoxve:index/vm:Vm is not simulated; the lab supports" in error
