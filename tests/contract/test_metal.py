"""With the disks of the recorded virtual machine, the simulator answers as Talos did in metal mode."""

import re

import pytest

from talos_stacks.clients.talos.gen.resources_pb2 import VolumeStatusSpec
from tests.contract.calls import ADMIN, Inputs
from tests.contract.differences import METAL_DIFFERENCES, SHARED_DIFFERENCES
from tests.contract.metal_machine import SCHEMATIC, recorded_machine
from tests.contract.mismatches import assert_answers_as_recorded, assert_differences_occur
from tests.contract.recorder import record_again
from tests.contract.recordings import METAL, METAL_STATES, answers, load
from tests.simulator.machine.devices import (
    ENCRYPTION,
    configure,
    document,
    get,
    install,
    restart,
    volume,
    volume_status,
)
from tests.simulator.machine.support import labels
from tests.versions import CONTRACT_1_13

pytestmark = pytest.mark.slow

MAINTENANCE, INSTALLED, INSTALLER_FAILS = METAL_STATES
REPOSITORY = f"factory.talos.dev/metal-installer/{SCHEMATIC}"
INSTALL = install(disk="/dev/vda", image=f"{REPOSITORY}:v1.13.9")


def installer_output(recording):
    """Return the size of the largest chunk, and whether the error comes before and after a long usage text."""
    chunks = [answer["progress"].get("message", "") for answer in answers(recording, "install_fails")]
    has_error_twice = re.search(r"\nError: (.+)\nUsage:\n(?s:.{700,1000})\n\1\n$", "".join(chunks))
    return max(map(len, chunks)), bool(has_error_twice)


async def test_simulator_answers_as_recorded(lab):
    async def record_state(name):
        inputs = Inputs(lab.configuration("a", "controlplane", INSTALL), f"{REPOSITORY}:v1.13.8", 60.0)
        simulated[name] = await record_again(name, machine.hardware.address, {ADMIN: lab.credentials()}, inputs)

    lab.use(CONTRACT_1_13)
    simulated, machine = {}, await recorded_machine(lab)
    await record_state(MAINTENANCE)
    await configure(lab, machine, INSTALL)
    await record_state(INSTALLED)
    lab.faults.set("a", "installer-fails")
    await record_state(INSTALLER_FAILS)

    assert_answers_as_recorded(METAL_STATES, simulated, (*SHARED_DIFFERENCES, *METAL_DIFFERENCES))
    assert_differences_occur(METAL_STATES, simulated, METAL_DIFFERENCES)
    assert installer_output(simulated[INSTALLER_FAILS]) == installer_output(load(INSTALLER_FAILS)) == (512, True)


async def test_volumes_fail_as_recorded(lab):
    async def assert_statuses(resources):
        await volume_status(machine, resources[-1]["metadata"]["id"])
        statuses = await get(lab, machine, "VolumeStatuses.block")
        for resource in resources:
            assert statuses[resource["metadata"]["id"]] == {
                key: value for key, value in resource["spec"].items() if key in fields
            }

    fields = VolumeStatusSpec.DESCRIPTOR.fields_by_camelcase_name
    machine, data = await recorded_machine(lab), "disk.wwid == 'naa.5000c500aabb0001'"
    await configure(lab, machine, INSTALL, volume("local", data))
    await volume_status(machine, "u-local")
    await configure(lab, machine, INSTALL, volume("local", data), volume("big", "disk.serial == 'NVME1'", "100GiB"))
    await assert_statuses([load(f"{METAL}/worker-volume-too-large")])

    await restart(lab, machine, "Reset", labels("STATE", "EPHEMERAL"))
    system = (document("VolumeConfig", name=name, encryption=ENCRYPTION) for name in ("STATE", "EPHEMERAL"))
    await configure(lab, machine, INSTALL, *system, volume("local", data, encryption=ENCRYPTION))
    await assert_statuses(load(f"{METAL}/worker-volume-failed")["resources"])
