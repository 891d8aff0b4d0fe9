"""The first installation: which disk it takes, and what a machine does when it fails."""

import pytest
from grpclib import GRPCError

from talos_stacks.clients.talos.gen.machine_pb2 import ResetRequest
from tests.simulator.machine.devices import configure, get, install, restart
from tests.simulator.machine.lab import Lab, until
from tests.simulator.machine.patches import install_on
from tests.simulator.machine.support import labels
from tests.versions import CONTRACT_1_13

pytestmark = pytest.mark.slow

DISKS = [{"serial": "S1"}, {"name": "/dev/nvme0n1", "serial": "S2", "symlinks": ["/dev/disk/by-id/two"]}]


async def test_system_disk_changes_only_after_the_whole_disk_is_wiped(lab: Lab) -> None:
    machine = await lab.in_maintenance("a", 11, disks=DISKS)
    assert await get(lab, machine, "SystemDisks.block") == {}
    await configure(lab, machine, install_on('"/dev/disk/by-id/two" in disk.symlinks'))
    for reset, disk in ((labels("STATE", "EPHEMERAL"), "nvme0n1"), (ResetRequest(reboot=True), "sda")):
        await restart(lab, machine, "Reset", reset)
        await configure(lab, machine, install_on('disk.serial == "S1"'))
        assert (await get(lab, machine, "SystemDisks.block"))["system-disk"]["diskID"] == disk


async def test_missing_path_returns_to_maintenance_mode(lab: Lab) -> None:
    lab.use(CONTRACT_1_13)
    machine = await lab.in_maintenance("a", 11, disks=DISKS)
    await lab.apply(machine, lab.configuration("a", "worker", install(disk="/dev/sdx")))
    await until(lambda: len(lab.events("maintenance")) == 2, "maintenance mode")
    assert lab.events("install-failed")[0]["why"] == "lstat /dev/sdx: no such file or directory"


async def test_failure_after_partitioning_halts_until_the_fault_is_cleared(lab: Lab) -> None:
    lab.use(CONTRACT_1_13)
    machine = await lab.in_maintenance("a", 11)
    lab.faults.set("a", "half-installed")
    await lab.apply(machine, lab.configuration("a"))
    await until(lambda: machine.describe()["stage"] == "halted", "the halt")
    lab.faults.clear("a")
    await until(lambda: machine.describe()["stage"] == "maintenance", "maintenance mode")


async def test_unattended_installation_waits_and_retries_and_a_reboot_drops_the_configuration(lab: Lab) -> None:
    async def apply(serial: str) -> None:
        patch = install_on(f"disk.serial == '{serial}'")
        await lab.apply(machine, lab.configuration("a", "controlplane", patch))
        await until(lambda: lab.is_reachable(machine), "the API")

    async def status() -> dict[str, str]:
        return (await get(lab, machine, "UnattendedInstallStatuses.runtime"))["unattended-install"]

    machine = await lab.in_maintenance("a", 11, disks=DISKS)
    await apply("S9")
    assert await status() == {"phase": "pending", "error": "no disk matched the selector"}
    with pytest.raises(GRPCError, match="is not located"):
        await lab.call(machine, "Reset", labels("STATE", "EPHEMERAL"))
    await restart(lab, machine)
    assert machine.session.stage == "maintenance"

    lab.faults.set("a", "image-missing")
    await apply("S2")
    await until(lambda: len(lab.events("install-failed")) == 2, "the failure")
    lab.faults.clear("a")
    await until(lambda: machine.session and machine.session.cri and lab.is_reachable(machine), "the boot")
    assert await status() == {"phase": "installed"}
