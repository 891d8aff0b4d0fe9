"""Access control for short-lived client certificates with a single role."""

from datetime import UTC, datetime, timedelta

import pytest

from talos_stacks.clients.talos import Client, Credentials, TalosError
from talos_stacks.clients.talos.errors import Code
from talos_stacks.machinery.clients import issue_identity
from talos_stacks.simulator.machine.machine import SimulatedMachine
from tests.simulator.machine.lab import Lab
from tests.simulator.machine.support import start_machine
from tests.versions import CONTRACT_1_14, CONTRACT_1_15

pytestmark = pytest.mark.slow


def client(lab: Lab, machine: SimulatedMachine, role: str, now: datetime | None = None) -> Client:
    pair = issue_identity(lab.secrets.os, role, timedelta(hours=8), now).pair
    credentials = Credentials(*(pem.encode() for pem in (lab.secrets.os.crt, pair.crt, pair.key)))
    return Client(machine.hardware.address, credentials)


async def test_reader_can_read_version_but_not_reboot(lab: Lab) -> None:
    async with client(lab, await start_machine(lab, "a", 11), "os:reader") as reader:
        assert (await reader.version()).tag.startswith("v1.")
        with pytest.raises(TalosError) as error:
            await reader.reboot()
        assert error.value.code is Code.PERMISSION_DENIED


async def test_reader_can_read_manifests_only_before_talos_1_15(lab: Lab) -> None:
    lab.use(CONTRACT_1_14)
    async with client(lab, await start_machine(lab, "a", 11), "os:reader") as reader:
        await reader.manifests()
    lab.use(CONTRACT_1_15)
    async with client(lab, await start_machine(lab, "b", 12), "os:reader") as reader:
        with pytest.raises(TalosError) as error:
            await reader.manifests()
        assert error.value.code is Code.PERMISSION_DENIED


async def test_operator_can_reboot_but_not_read_files(lab: Lab) -> None:
    async with client(lab, await start_machine(lab, "a", 11), "os:operator") as operator:
        with pytest.raises(TalosError) as error:
            await operator.read("/etc/os-release")
        assert error.value.code is Code.PERMISSION_DENIED
        assert await operator.reboot()


async def test_expired_certificate_is_rejected(lab: Lab) -> None:
    machine = await start_machine(lab, "a", 11)
    async with client(lab, machine, "os:admin", datetime.now(UTC) - timedelta(hours=9)) as expired:
        with pytest.raises(TalosError) as error:
            await expired.version()
    assert error.value.code in {Code.UNAVAILABLE, Code.UNAUTHENTICATED}
    async with client(lab, machine, "os:admin") as valid:
        assert await valid.version()
