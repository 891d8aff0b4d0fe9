"""The calls that a machine in maintenance mode serves and rejects."""

import pytest
from grpclib import GRPCError, Status

from talos_stacks.clients.talos.gen.cosi_pb2 import ListRequest
from talos_stacks.simulator.machine.machine import SimulatedMachine
from tests.compatibility.pins import assert_pinned_keys
from tests.simulator.machine.lab import Lab, Mode, insecure, until

pytestmark = pytest.mark.slow

UNKNOWN_KEY = "machine:\n  type: controlplane\n  favouriteColour: blue\n"


async def call_error(lab: Lab, machine: SimulatedMachine, method: str, request: object = None) -> tuple[Status, str]:
    with pytest.raises(GRPCError) as error:
        await lab.call(machine, method, request, tls=insecure())
    return error.value.status, str(error.value.message)


async def test_version_and_disks_need_no_client_certificate(lab: Lab) -> None:
    machine = await lab.in_maintenance("a", 11, platform="metal", talos_version="v1.13.2")
    version = (await lab.call(machine, "Version", tls=insecure())).messages[0]
    assert version.version.tag == "v1.13.2"
    assert version.platform.name == "metal"
    assert not version.HasField("features")
    assert [disk.device_name for disk in (await lab.call(machine, "Disks", tls=insecure())).messages[0].disks] == [
        "/dev/loop0",
        "/dev/sda",
        "/dev/sr0",
    ]


async def test_calls_needing_config_or_role_are_rejected(lab: Lab) -> None:
    machine = await lab.in_maintenance("a", 11)
    assert await call_error(lab, machine, "Bootstrap") == (Status.PERMISSION_DENIED, "not authorized")
    assert await call_error(lab, machine, "Reboot") == (Status.PERMISSION_DENIED, "not authorized")
    assert await call_error(lab, machine, "EtcdMemberList") == (
        Status.UNIMPLEMENTED,
        "member list is only available on control plane nodes",
    )
    secret = ListRequest(namespace="config", type="MachineConfigs.config.talos.dev")
    with pytest.raises(GRPCError, match="not authorized"):
        await lab.stream(machine, "State/List", secret, tls=insecure())


async def test_unknown_key_is_rejected_without_effect(lab: Lab) -> None:
    machine = await lab.in_maintenance("a", 11)
    with pytest.raises(GRPCError, match="favouriteColour") as error:
        await lab.apply(machine, UNKNOWN_KEY)
    assert error.value.status is Status.INVALID_ARGUMENT
    assert lab.events("configuration") == []
    assert machine.describe()["stage"] == "maintenance"
    assert_pinned_keys("lab machine", machine.describe())


@pytest.mark.parametrize("text", ["", ": :", "- 1", "\t", "machine: 7\n", "a: &a [*a]\n"])
async def test_malformed_config_is_an_invalid_argument(lab: Lab, text: str) -> None:
    machine = await lab.in_maintenance("a", 11)
    with pytest.raises(GRPCError) as error:
        await lab.apply(machine, text)
    assert error.value.status is Status.INVALID_ARGUMENT


async def test_dry_run_returns_diff_without_effect(lab: Lab) -> None:
    machine = await lab.in_maintenance("a", 11)
    response = await lab.apply(machine, lab.configuration("a"), dry_run=True)
    assert response.mode == Mode.NO_REBOOT
    assert response.mode_details.startswith(
        "Dry run summary:\nApplied configuration without a reboot (skipped in dry-run).\nConfig diff:"
    )
    assert "+    type: controlplane" in response.mode_details
    assert lab.secrets.trustd_token in response.mode_details
    assert machine.describe()["stage"] == "maintenance"
    assert lab.events("configuration") == []


async def test_config_with_another_machines_name_is_a_violation(lab: Lab) -> None:
    machine = await lab.in_maintenance("a", 11)
    await lab.in_maintenance("b", 12)
    await lab.apply(machine, lab.configuration("b"))
    assert [entry["belongs_to"] for entry in lab.journal.violations()] == ["b"]


async def test_staged_config_is_lost_on_power_cycle_before_install(lab: Lab) -> None:
    machine = await lab.in_maintenance("a", 11)
    await lab.apply(machine, lab.configuration("a"), Mode.STAGED)
    assert machine.describe()["stage"] == "maintenance"
    await machine.power_off()
    await machine.power_on()
    await until(lambda: len(lab.events("maintenance")) == 2, "maintenance again")
    assert lab.events("install") == []


async def test_incomplete_config_keeps_maintenance_mode(lab: Lab) -> None:
    machine = await lab.in_maintenance("a", 11)
    await lab.apply(machine, "apiVersion: v1alpha1\nkind: HostnameConfig\nhostname: other\n")
    assert machine.describe()["stage"] == "maintenance"
    assert (await lab.call(machine, "Hostname", tls=insecure())).messages[0].hostname == "other"
    await lab.apply(machine, lab.configuration("a"))
    await until(lambda: lab.events("install"), "the installation")
