"""The kernel command line under each boot loader, and reboots with and without kexec."""

import pytest

from talos_stacks.clients.talos.gen.machine_pb2 import ReadRequest, RebootRequest, ResetPartitionSpec, ResetRequest
from talos_stacks.simulator.image_factory.images import canonicalize, schematic_id
from tests.documents import document
from tests.simulator.machine.lab import Lab, until
from tests.simulator.machine.support import installed, wait_for_version
from tests.versions import CONTRACT_1_13

pytestmark = pytest.mark.slow


@pytest.mark.parametrize(
    ("uefi", "install", "expected"),
    [
        (False, "grubUseUKICmdline: true", {"from=image", "console=ttyS1"}),
        (False, "grubUseUKICmdline: false, extraKernelArgs: [from=config]", {"from=config", "console=tty0", "pti=on"}),
        (True, "grubUseUKICmdline: false, extraKernelArgs: [from=config]", {"from=image", "console=ttyS1"}),
    ],
)
async def test_grub_ignores_image_arguments_unless_told(lab: Lab, uefi: bool, install: str, expected: set[str]) -> None:
    lab.use(CONTRACT_1_13)
    schematic = canonicalize("customization: {extraKernelArgs: [from=image, console=ttyS1, -pti]}")
    lab.simulation.registry.schematics[schematic_id(schematic)] = schematic
    image = f"factory.talos.dev/metal-installer/{schematic_id(schematic)}:{lab.talos}"
    machine = await installed(lab, f"machine: {{install: {{image: '{image}', {install}}}}}", uefi=uefi)
    line = (await lab.call(machine, "Read", ReadRequest(path="/proc/cmdline"))).bytes.decode()
    assert {argument for argument in line.split() if argument.startswith(("from=", "console=", "pti="))} == expected


@pytest.mark.parametrize(("disabled", "mode"), [(0, "kexec"), (1, "powercycle")])
async def test_only_the_sysctl_keeps_installation_and_reset_from_kexec(lab: Lab, disabled: int, mode: str) -> None:
    machine = await installed(lab, document("SysctlConfig", params={"kernel.kexec_load_disabled": str(disabled)}))
    state = ResetPartitionSpec(label="STATE", wipe=True)
    await lab.call(machine, "Reset", ResetRequest(reboot=True, system_partitions_to_wipe=[state]))
    await until(lambda: len(lab.events("reboot")) == 2, "the reboot")
    assert [event["mode"] for event in lab.events("reboot")] == [mode, mode]


async def test_machine_that_hangs_after_kexec_returns_from_a_power_cycle(lab: Lab) -> None:
    machine = await installed(lab, "debug: false")
    lab.faults.set("a", "kexec-hangs")
    await lab.call(machine, "Reboot", RebootRequest(mode=RebootRequest.POWERCYCLE))
    await until(lambda: len(lab.events("running")) == 2, "the next boot")
    await wait_for_version(lab, machine, machine.version)
    await lab.call(machine, "Reboot")
    await until(lambda: machine.stage == "hangs", "the hang")
