"""Maintenance mode before Talos 1.13, and how the program recognizes it."""

import pytest
from grpclib import GRPCError, Status

from talos_stacks.clients.talos import ApplyMode, Client, TalosError
from talos_stacks.lifecycle.health.polling import WaitOptions, wait_for_api
from talos_stacks.lifecycle.node.spec import NodeRef
from tests.simulator.machine.lab import Lab, insecure, until

pytestmark = pytest.mark.slow

VERSION = "v1.12.11"


@pytest.mark.parametrize(
    ("method", "message"),
    [
        ("Version", "API is not implemented in maintenance mode"),
        ("Reset", "API is not implemented in maintenance mode"),
        ("Hostname", "method Hostname not implemented"),
        ("Bootstrap", "method Bootstrap not implemented"),
        ("EtcdStatus", "method EtcdStatus not implemented"),
        ("ImageService/Pull", "unknown service machine.ImageService"),
        ("HealthCheck", "unknown service cluster.ClusterService"),
    ],
)
async def test_most_calls_are_unimplemented(lab: Lab, method: str, message: str) -> None:
    machine = await lab.in_maintenance("a", 11, talos_version=VERSION)
    with pytest.raises(GRPCError) as caught:
        await lab.call(machine, method, tls=insecure())
    assert (caught.value.status, caught.value.message) == (Status.UNIMPLEMENTED, message)


@pytest.mark.parametrize(("mode", "name"), [(ApplyMode.NO_REBOOT, "no-reboot"), (ApplyMode.STAGED, "staged")])
async def test_only_modes_that_may_reboot_are_accepted(lab: Lab, mode: ApplyMode, name: str) -> None:
    machine = await lab.in_maintenance("a", 11, talos_version=VERSION)
    async with Client(machine.hardware.address, None) as client:
        with pytest.raises(TalosError, match=f"--mode='{name}' is not supported in maintenance mode") as caught:
            await client.apply(lab.configuration("a"), mode=mode)
        assert caught.value.code is Status.UNIMPLEMENTED
        assert (await client.apply(lab.configuration("a"))).mode is ApplyMode.REBOOT
    await until(lambda: lab.events("install"), "the installation")


async def test_unparsable_configuration_is_not_an_invalid_argument(lab: Lab) -> None:
    machine = await lab.in_maintenance("a", 11, talos_version=VERSION)
    with pytest.raises(GRPCError, match="failed to parse config") as caught:
        await lab.apply(machine, "machine:\n  nope: 1\n")
    assert caught.value.status is Status.UNKNOWN


@pytest.mark.parametrize("version", ["v1.10.9", VERSION, "v1.13.9"])
async def test_program_recognizes_maintenance_mode_and_reads_the_version(lab: Lab, version: str) -> None:
    address = (await lab.in_maintenance("a", 11, talos_version=version)).hardware.address
    machine = NodeRef("a", address)
    assert await wait_for_api(machine, lab.credentials(), wait_options=WaitOptions()) is True
    async with Client(address, None) as client:
        assert (await client.version()).tag == version
