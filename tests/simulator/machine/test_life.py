"""The machine lifecycle: installation, reboots, power, and who can connect in each state."""

import ssl

import pytest
from grpclib import GRPCError, Status

from talos_stacks.clients.talos.gen.machine_pb2 import ResetRequest
from talos_stacks.machinery import generate_secrets
from talos_stacks.simulator.machine.hardware import Hardware, HardwareError
from tests.simulator.machine.lab import Lab, insecure, until
from tests.simulator.machine.support import start_machine

pytestmark = pytest.mark.slow


def event_names(lab: Lab, machine: str) -> list[str]:
    ignored = ("call", "registered", "etcd-bootstrap")
    return [
        entry["event"] for entry in lab.journal.entries if entry["machine"] == machine and entry["event"] not in ignored
    ]


async def test_machine_installs_reboots_and_requires_mutual_tls(lab: Lab) -> None:
    machine = await start_machine(lab, "a", 11)
    assert event_names(lab, "a") == [
        *("power-on", "boot", "maintenance", "configuration", "install", "installed", "reboot", "boot", "running"),
    ]
    version = (await lab.call(machine, "Version")).messages[0]
    assert version.features.rbac
    assert (await lab.call(machine, "Hostname")).messages[0].hostname == "a"
    with pytest.raises((ssl.SSLError, OSError, GRPCError, Exception)):
        await lab.call(machine, "Version", tls=insecure())


async def test_client_of_another_cluster_cannot_connect(lab: Lab) -> None:
    machine = await start_machine(lab, "a", 11)
    original, lab.secrets = lab.secrets, generate_secrets("v1.6")
    foreign_tls = lab.admin()
    lab.secrets = original
    with pytest.raises(ssl.SSLCertVerificationError):
        await lab.call(machine, "Version", tls=foreign_tls)


async def test_preinstalled_disk_needs_no_installation(lab: Lab) -> None:
    await start_machine(lab, "a", 11, platform="nocloud")
    assert event_names(lab, "a") == ["power-on", "boot", "maintenance", "configuration", "running"]


async def test_worker_api_waits_for_a_control_plane_to_sign(lab: Lab) -> None:
    worker = await start_machine(lab, "w", 21, "worker")
    with pytest.raises(OSError):
        await lab.call(worker, "Version")
    await start_machine(lab, "a", 11)
    await until(lambda: lab.is_reachable(worker), "the worker's API")
    with pytest.raises(GRPCError, match="bootstrap is only available on control plane nodes") as error:
        await lab.call(worker, "Bootstrap")
    assert error.value.status is Status.UNIMPLEMENTED


async def test_config_survives_power_cycle_and_session_does_not(lab: Lab) -> None:
    machine = await start_machine(lab, "a", 11)
    session = machine.session
    await machine.power_off()
    assert machine.session is None and machine.describe()["stage"] == "off"
    await machine.power_on()
    await until(lambda: machine.session and machine.session.cri, "the next boot")
    assert machine.session is not session
    assert len(lab.events("maintenance")) == 1


async def test_power_loss_during_reboot_closes_port_and_recovers(lab: Lab) -> None:
    machine = await start_machine(lab, "a", 11)
    session = machine.session
    await lab.call(machine, "Reboot")
    await until(lambda: session and session.stage == "rebooting", "the shutdown")
    await machine.power_off()
    with pytest.raises(OSError):
        await lab.call(machine, "Version")
    await machine.power_on()
    await until(lambda: machine.session not in (None, session) and machine.session.cri, "the next boot")
    await until(lambda: lab.is_reachable(machine), "the API")


async def test_reset_machine_with_boot_media_enters_maintenance(lab: Lab) -> None:
    machine = await start_machine(lab, "a", 11)
    await lab.call(machine, "Reset", ResetRequest(graceful=True, reboot=True))
    await until(lambda: len(lab.events("maintenance")) == 2, "maintenance after the reset")
    assert machine.disk.configuration is None


async def test_reset_machine_without_boot_media_cannot_boot(lab: Lab) -> None:
    machine = await start_machine(lab, "a", 11, platform="nocloud")
    await lab.call(machine, "Reset", ResetRequest(graceful=False, reboot=True))
    await until(lambda: lab.events("nothing-to-boot"), "nothing to boot")
    assert machine.describe()["stage"] == "nothing to boot from"


async def test_wiping_state_partition_removes_only_the_config(lab: Lab) -> None:
    machine = await start_machine(lab, "a", 11)
    request = ResetRequest(reboot=True)
    request.system_partitions_to_wipe.add(label="STATE", wipe=True)
    await lab.call(machine, "Reset", request)
    await until(lambda: len(lab.events("maintenance")) == 2, "maintenance after the reset")
    assert machine.disk.installed


async def test_shut_down_machine_stays_off_until_powered_on(lab: Lab) -> None:
    machine = await start_machine(lab, "a", 11)
    await lab.call(machine, "Shutdown")
    await until(lambda: machine.describe()["stage"] == "off", "off")
    await machine.power_on()
    await until(lambda: machine.session and machine.session.cri, "the next boot")


async def test_vip_without_own_address_makes_machine_unreachable(lab: Lab) -> None:
    machine = await lab.in_maintenance("a", 11)
    patch = "machine:\n  network:\n    interfaces:\n    - interface: eth0\n      vip:\n        ip: 127.9.9.9\n"
    await lab.apply(machine, lab.configuration("a", "controlplane", patch))
    await until(lambda: lab.events("address-lost"), "the address is lost")
    with pytest.raises(OSError):
        await lab.call(machine, "Version")


@pytest.mark.parametrize(
    ("raw", "message"),
    [
        ({"uuid": "u", "name": "a"}, "hardware: missing required key address"),
        ({"uuid": "u", "name": "a", "address": "10.0.0.1", "color": "red"}, "hardware: unknown key color"),
        ({"uuid": "u", "name": "a", "address": "x", "platform": "abacus"}, "platform 'abacus' is not simulated"),
        ({"uuid": "u", "name": "a", "address": "10.0.0.300"}, "'10.0.0.300' is not an IP address"),
        ({"uuid": "u", "name": "a", "address": "::1", "disks": [{"bytes": 1}]}, "disk: unknown key bytes"),
        ({"uuid": "u", "name": "a", "address": "::1", "disks": ["sda"]}, "disk: expected a mapping, got str"),
    ],
)
def test_invalid_hardware_is_rejected(raw: dict[str, object], message: str) -> None:
    with pytest.raises(HardwareError, match=message):
        Hardware.read(raw)


async def test_duplicate_address_is_rejected(lab: Lab) -> None:
    await lab.machine("a", 11)
    with pytest.raises(ValueError, match="already belongs to machine a"):
        await lab.machine("b", 11)
