"""A simulated VM answers, upgrades and grows a volume as Talos 1.14 did in QEMU."""

from functools import partial

import pytest
import pytest_asyncio

from talos_stacks.clients.talos import Client
from talos_stacks.simulator.machine.hardware import Disk
from tests.contract.calls import ADMIN, Inputs
from tests.contract.differences import SHARED_DIFFERENCES, VM_DIFFERENCES
from tests.contract.mismatches import assert_answers_as_recorded, assert_differences_occur
from tests.contract.phases import follow, is_ready, recorded_phases
from tests.contract.recorder import record_again
from tests.contract.recordings import VM, VM_STATE, load
from tests.documents import document
from tests.simulator.machine.devices import configure, get, restart, volume_status
from tests.simulator.machine.lab import etcd, running, until
from tests.simulator.machine.patches import SCHEMATIC, installer

pytestmark = [pytest.mark.slow, pytest.mark.asyncio(loop_scope="module")]

TALOS, NEXT_TALOS_PATCH = "v1.14.9", "v1.14.10"
"""The recorded version, whatever the default is, and one to upgrade it to."""


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def vm_lab(tmp_path_factory):
    async for lab in running(tmp_path_factory.mktemp("vm"), etcd()):
        lab.use({"talos": TALOS, "kubernetes": "v1.36.8", "contract": "v1.14"})
        machine = await lab.in_maintenance("cp", 11, platform="nocloud", uefi=True, schematic=SCHEMATIC)
        await lab.apply(machine, lab.configuration("cp"))
        await lab.bootstrap(machine)
        await until(partial(is_ready, lab, machine), "the node is ready")
        yield lab


async def test_simulator_answers_as_recorded(vm_lab):
    inputs = Inputs(vm_lab.configuration("cp"), installer(TALOS), 60.0)
    address = vm_lab.named("cp").hardware.address
    simulated = {VM_STATE: await record_again(VM_STATE, address, {ADMIN: vm_lab.credentials()}, inputs)}
    assert_answers_as_recorded([VM_STATE], simulated, (*SHARED_DIFFERENCES, *VM_DIFFERENCES))
    assert_differences_occur([VM_STATE], simulated, VM_DIFFERENCES)


async def test_upgrade_goes_through_the_recorded_phases(vm_lab):
    name, machine = f"{VM}/timeline-upgrade", vm_lab.named("cp")

    async def identify():
        async with Client(machine.hardware.address, vm_lab.credentials()) as client:
            return {"version": (await client.version()).tag, "boot": await client.boot_id()}

    async def upgrade():
        async with Client(machine.hardware.address, vm_lab.credentials()) as client:
            await client.pull(installer(NEXT_TALOS_PATCH), timeout=60.0)
            assert (await client.install(installer(NEXT_TALOS_PATCH), timeout=60.0)).exit_code == 0
            await client.reboot()

    before = await identify()
    phases = await follow(vm_lab, machine, name, upgrade)
    after = await identify()
    first, *_, last = load(name)["seen"]
    assert phases == recorded_phases(name)
    assert {key: before[key] != after[key] for key in before} == {key: first[key] != last[key] for key in before}


async def test_volume_has_the_recorded_sizes_while_its_disk_grows(vm_lab):
    steps = load(f"{VM}/volume-growth")["steps"]
    disks = [{}, {"name": "/dev/sdb", "size": steps[0]["disk"]}]
    machine = await vm_lab.in_maintenance("grown", 21, platform="nocloud", uefi=True, disks=disks)
    provisioning = {"diskSelector": {"match": "!system_disk"}, "minSize": "2GB", "grow": True}
    await configure(vm_lab, machine, document("UserVolumeConfig", name="data", provisioning=provisioning))
    for step in steps:
        machine.set_disks([Disk(), Disk("/dev/sdb", step["disk"])])
        if step["rebooted"]:
            await restart(vm_lab, machine)
        await volume_status(machine, "u-data")
        volume = (await get(vm_lab, machine, "VolumeStatuses.block"))["u-data"]
        discovered = await get(vm_lab, machine, "DiscoveredVolumes.block")
        assert {key: volume[key] for key in step["volume"]} == step["volume"], step["state"]
        assert {name: discovered[name]["size"] for name in step["discovered"]} == step["discovered"], step["state"]
