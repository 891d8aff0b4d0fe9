"""The fake Proxmox VE creates and updates VMs as the real provider does."""

from pathlib import Path
from typing import Any

import pytest

from talos_stacks.simulator.fake_providers.proxmoxve.provider import Proxmoxve
from talos_stacks.simulator.fake_providers.proxmoxve.store import Store
from talos_stacks.simulator.fake_providers.terraform import without_marks
from talos_stacks.simulator.fake_providers.values import UNKNOWN, decode
from tests.simulator.fake_providers.plugin import Plugin, serve
from tests.simulator.fake_providers.proxmox import (
    POOL,
    SCHEMATIC,
    TOKEN,
    VM,
    FakeMachines,
    download_image,
    error_of,
    machine,
)


async def test_started_vm_boots_at_its_cloud_init_address(
    proxmox: Plugin, machines: FakeMachines, factory: str
) -> None:
    await download_image(proxmox, factory)
    with_host_drive, _ = await proxmox.check(VM, machine())
    assert "403 response - Reason: Permission check failed (/, Sys.Console)" in await error_of(
        proxmox.create(VM, with_host_drive)
    )
    inputs, failures = await proxmox.check(VM, machine(cdrom={"fileId": "none"}))
    assert failures == []
    resource_id, state = await proxmox.create(VM, inputs)
    assert resource_id == "122"
    assert state["macAddresses"][0].startswith("BC:24:11:")
    assert machines.hardware["address"] == "192.168.1.122"
    assert machines.hardware["platform"] == "nocloud"
    assert machines.hardware["talos_version"] == "v1.13.9"
    assert machines.hardware["schematic"] == SCHEMATIC
    assert machines.hardware["memory"] == 8192
    assert [(disk["name"], disk["size"]) for disk in machines.hardware["disks"]] == [("/dev/sda", 40 * 1024**3)]
    await proxmox.delete(VM, resource_id, state)
    assert machines.calls == [("create", "talos-worker-01"), ("delete", machines.hardware["uuid"])]


async def test_machine_sees_a_disk_that_is_added(proxmox: Plugin, factory: str, machines: FakeMachines) -> None:
    await download_image(proxmox, factory)
    disks = [*machine()["disks"], {"interface": "scsi1", "serial": "data"}]
    await proxmox.update(VM, *await proxmox.create(VM, machine()), machine() | {"disks": disks})
    assert [disk["bus_path"][-6:] for disk in machines.hardware["disks"]] == [":0:0:0", ":0:0:1"]
    assert not any(disk.get("serial") for disk in machines.hardware["disks"])


async def test_preview_leaves_only_computed_values_unknown(proxmox: Plugin, machines: FakeMachines) -> None:
    _, planned = await proxmox.create(VM, machine(), preview=True)
    assert planned["vmId"] == 122
    assert planned["started"] is True
    assert planned["macAddresses"] is UNKNOWN
    assert machines.calls == []


@pytest.mark.parametrize(
    ("change", "power"),
    [
        ({"memory": {"dedicated": 4096}}, "cycle"),
        ({"cpu": {"cores": 2, "type": "x86-64-v2-AES"}}, "cycle"),
        ({"tags": ["talos"]}, None),
        ({"disks": [{"interface": "scsi0", "size": 80, "importFrom": "local:import/nocloud-amd64.qcow2"}]}, None),
        ({"memory": {"dedicated": 4096}, "rebootAfterUpdate": False}, None),
        ({"started": False}, "off"),
        ({"agent": {"waitForIp": {"disabled": True}}}, "cycle"),
        ({"disks": [*machine()["disks"], {"interface": "scsi1"}]}, None),
    ],
)
async def test_update_reboots_when_the_real_provider_does(
    proxmox: Plugin, machines: FakeMachines, factory: str, change: dict[str, Any], power: str | None
) -> None:
    await download_image(proxmox, factory)
    resource_id, state = await proxmox.create(VM, machine())
    news = machine(**change)
    assert list((await proxmox.diff(VM, state, news)).replaces) == []
    await proxmox.update(VM, resource_id, state, news)
    assert machines.calls[1:] == ([("power", machines.hardware["uuid"], power)] if power else [])


async def test_update_starts_a_vm_that_its_guest_has_shut_down(proxmox, machines, factory):
    await download_image(proxmox, factory)
    resource_id, state = await proxmox.create(VM, machine())
    machines.off.add(machines.hardware["uuid"])
    assert decode((await proxmox.read(VM, resource_id, state)).properties)["started"] is False
    await proxmox.update(VM, resource_id, state, machine(tags=["talos"]))
    assert machines.calls[1:] == [("power", machines.hardware["uuid"], "on")]


async def test_vmid_or_host_change_replaces_the_vm(proxmox: Plugin, factory: str) -> None:
    await download_image(proxmox, factory)
    _, state = await proxmox.create(VM, machine())
    assert list((await proxmox.diff(VM, state, machine())).diffs) == []
    assert list((await proxmox.diff(VM, state, machine(vmId=130))).replaces) == ["__meta"]
    assert list((await proxmox.diff(VM, state, machine(nodeName="pve2"))).replaces) == ["nodeName"]


async def test_refresh_finds_a_migrated_vm(proxmox: Plugin, factory: str, tmp_path: Path) -> None:
    await download_image(proxmox, factory)
    resource_id, state = await proxmox.create(VM, machine())
    with Store(tmp_path / "proxmox.json").transaction() as stored:
        stored["vms"][resource_id]["node"] = "pve2"
    for call in (
        proxmox.update(VM, resource_id, state, machine(tags=["talos"])),
        proxmox.delete(VM, resource_id, state),
    ):
        assert "Configuration file 'nodes/pve/qemu-server/122.conf' does not exist" in await error_of(call)
    refreshed = decode((await proxmox.read(VM, resource_id, state, machine())).inputs)
    assert refreshed == machine(nodeName="pve2")


async def test_pool_must_exist_and_be_empty_for_deletion(proxmox: Plugin, factory: str) -> None:
    await download_image(proxmox, factory)
    assert "pool 'talos' does not exist" in await error_of(proxmox.create(VM, machine(poolId="talos")))
    resource_id, pool = await proxmox.create(POOL, {"poolId": "talos"})
    number, vm = await proxmox.create(VM, machine(poolId="talos"))
    assert "is not empty" in await error_of(proxmox.delete(POOL, resource_id, pool))
    await proxmox.delete(VM, number, vm)
    await proxmox.delete(POOL, resource_id, pool)


async def test_talos_does_not_boot_on_an_old_cpu_type(proxmox: Plugin, machines: FakeMachines, factory: str) -> None:
    await download_image(proxmox, factory)
    await proxmox.create(VM, machine(cpu={"cores": 2}))
    assert machines.calls == []
    assert "Talos halts on CPU type qemu64" in proxmox.warnings[0]


async def test_state_outlives_the_plugin_process(tmp_path: Path, machines: FakeMachines, factory: str) -> None:
    for _ in range(2):
        async with serve(Proxmoxve(Store(tmp_path / "proxmox.json"), machines)) as proxmox:
            await proxmox.configure(endpoint="https://pve:8006", apiToken=TOKEN)
            response = await proxmox.read(POOL, "talos", {"poolId": "talos"})
            if not response.id:
                await proxmox.create(POOL, {"poolId": "talos"})
    assert response.id == "talos"


async def test_guest_agent_missing_from_the_image_causes_a_warning(
    proxmox: Plugin, machines: FakeMachines, factory: str
) -> None:
    await download_image(proxmox, factory)
    _, state = await proxmox.create(VM, machine(agent={"enabled": True}))
    assert state["ipv4Addresses"] == []
    assert "the guest agent is enabled but not in the image" in proxmox.warnings[0]
    assert machines.calls == [("create", "talos-worker-01")]


@pytest.mark.parametrize("disabled", [False, True])
async def test_update_that_adds_the_agent_waits_unless_disabled(proxmox: Plugin, factory: str, disabled: bool) -> None:
    await download_image(proxmox, factory)
    resource_id, state = await proxmox.create(VM, machine())
    await proxmox.update(VM, resource_id, state, machine(agent={"enabled": True, "waitForIp": {"disabled": disabled}}))
    assert len(proxmox.warnings) == (0 if disabled else 1)


async def test_new_disk_gets_the_volume_at_its_position(proxmox: Plugin, factory: str) -> None:
    await download_image(proxmox, factory)
    system, (first, second, third) = machine()["disks"][0], ({"interface": f"scsi{slot}"} for slot in (1, 2, 3))
    resource_id, state = await proxmox.create(VM, machine(disks=[system, second]))
    state = await proxmox.update(VM, resource_id, state, machine(disks=[system, first, second, third]))
    assert [disk["pathInDatastore"] for disk in state["disks"]] == [f"vm-122-disk-{number}" for number in (0, 1, 1, 2)]


async def test_repeated_tag_is_a_permanent_diff_but_order_is_not(proxmox: Plugin, factory: str) -> None:
    await download_image(proxmox, factory)
    _, state = await proxmox.create(VM, machine(tags=["talos", "talos", "worker"]))
    assert list((await proxmox.diff(VM, state, machine(tags=["talos", "talos", "worker"]))).diffs) == ["tags"]
    assert list((await proxmox.diff(VM, state, machine(tags=["worker", "talos"]))).diffs) == []


async def test_shutdown_of_a_hung_vm_fails_the_first_deletion(proxmox: Plugin, factory: str, tmp_path: Path) -> None:
    await download_image(proxmox, factory)
    resource_id, state = await proxmox.create(VM, machine(agent={"enabled": True}))
    store = Store(tmp_path / "proxmox.json")
    with store.transaction() as stored:
        stored["vms"][resource_id]["hung"] = True
    assert "timeout while waiting for task" in await error_of(proxmox.delete(VM, resource_id, state))
    await proxmox.delete(VM, resource_id, state)
    assert store.read()["vms"] == {}


async def test_vm_is_imported_by_host_and_vmid(proxmox: Plugin, factory: str) -> None:
    await download_image(proxmox, factory)
    inputs = machine(stopOnDestroy=True)
    await proxmox.create(VM, inputs)
    response = await proxmox.read(VM, "pve9/122", {})
    imported = without_marks(decode(response.inputs))
    assert response.id == "122" and imported["nodeName"] == "pve" and imported["memory"] == inputs["memory"]
    assert "importFrom" not in imported["disks"][0] and not imported.get("stopOnDestroy")
    assert "expected node/id" in await error_of(proxmox.read(VM, "122", {}))
    assert "VM 123 does not exist" in await error_of(proxmox.read(VM, "pve/123", {}))


def with_disk(**options):
    return machine(disks=[machine()["disks"][0] | options])


async def test_refresh_reads_the_name_and_disks_of_another_guest(proxmox, factory, tmp_path):
    await download_image(proxmox, factory)
    resource_id, state = await proxmox.create(VM, machine(smbios={"serial": "ours"}))
    with Store(tmp_path / "proxmox.json").transaction() as stored:
        stored["vms"][resource_id] |= {"name": "database", "uuid": "another"}
        stored["vms"][resource_id]["has"]["disks"][0]["interface"] = "virtio0"
    refreshed = decode((await proxmox.read(VM, resource_id, state)).properties)
    assert (refreshed["name"], refreshed["smbios"]["uuid"]) == ("database", "another")
    assert not refreshed["disks"][0].get("importFrom")


@pytest.mark.parametrize(("option", "is_pending"), [({"cache": "writeback"}, True), ({"aio": "native"}, False)])
async def test_disk_option_stays_pending_unless_it_restarts_the_vm(
    proxmox, machines, factory, tmp_path, option, is_pending
):
    await download_image(proxmox, factory)
    await proxmox.update(VM, *await proxmox.create(VM, machine()), with_disk(**option))
    vm = Store(tmp_path / "proxmox.json").read()["vms"]["122"]
    assert bool(vm.get("pending")) == (machines.calls[1:] == []) == is_pending
    assert (option.items() <= vm["has"]["disks"][0].items()) != is_pending


async def test_move_of_a_disk_with_a_snapshot_leaves_the_vm_off(proxmox, machines, factory, tmp_path):
    await download_image(proxmox, factory)
    resource_id, state = await proxmox.create(VM, machine())
    with Store(tmp_path / "proxmox.json").transaction() as stored:
        stored["vms"][resource_id]["snapshots"] = ["before"]
    error = await error_of(proxmox.update(VM, resource_id, state, with_disk(datastoreId="local-zfs")))
    assert "you can't move a disk with snapshots and delete the source" in error
    assert machines.calls[1:] == [("power", machines.hardware["uuid"], "off")]
