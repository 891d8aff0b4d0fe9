"""Resets: which partitions are wiped, and what remains on the machine."""

import pytest
from grpclib import GRPCError

from talos_stacks.clients.talos.gen.common_pb2 import Data
from tests.simulator.machine.lab import Lab, until
from tests.simulator.machine.support import labels, start_machine, start_machine_with_version

pytestmark = pytest.mark.slow


@pytest.mark.parametrize(
    ("version", "names", "error"),
    [
        ("v1.13.9", ("HOME",), "failed to get volume status"),
        ("v1.13.9", ("EPHEMERAL", "ETCD"), "is not located"),
        ("v1.14.1", ("ETCD",), "is a directory on EPHEMERAL"),
        ("v1.14.1", ("EPHEMERAL", "ETCD"), ""),
        ("v1.13.9", ("STATE", "EPHEMERAL"), ""),
    ],
)
async def test_reset_accepts_only_labels_of_the_version(
    lab: Lab, version: str, names: tuple[str, ...], error: str
) -> None:
    machine = await start_machine_with_version(lab, version)
    if error:
        with pytest.raises(GRPCError, match=error):
            await lab.call(machine, "Reset", labels(*names))
        return
    boots = len(lab.events("boot"))
    await lab.call(machine, "Reset", labels(*names))
    await until(lambda: len(lab.events("boot")) > boots and machine.session, "the next boot")
    assert machine.disk.installed and machine.version == version
    assert (machine.disk.configuration is None) == ("STATE" in names)


async def test_wiping_ephemeral_without_reboot_deletes_snapshot_and_powers_off(lab: Lab) -> None:
    machine = await start_machine(lab, "a", 11)
    await lab.call(machine, "EtcdRecover", Data(bytes=b"snapshot"))
    assert machine.snapshot.read_bytes() == b"snapshot"
    request = labels("EPHEMERAL")
    request.reboot = False
    await lab.call(machine, "Reset", request)
    await until(lambda: machine.describe()["stage"] == "off", "off")
    assert not machine.snapshot.exists() and machine.disk.configuration
