"""The hardware check, the wait for an installation and the check of effects, against simulated machines."""

import asyncio
from types import SimpleNamespace
from unittest.mock import AsyncMock, Mock

import pulumi
import pytest
from talos_stacks.components.rollout.hooks import Rollout

from talos_stacks.cli.main import main
from talos_stacks.clients.talos import Code, NotReady, TalosError
from talos_stacks.lifecycle.health import installation
from talos_stacks.lifecycle.inspection import recorded_machines
from tests.advice.following import own_command
from tests.cli.discover.support import HEAD, write_project
from tests.components.rollout.inspection import HARDWARE, NO_LABELS, OCTETS, Update, boot
from tests.documents import document
from tests.simulator.machine.devices import configure, install, volume, volume_status
from tests.simulator.machine.lab import until
from tests.simulator.machine.patches import install_on, joined
from tests.versions import CONTRACT_1_13, DEFAULT

pytestmark = pytest.mark.slow

VOLUME, TOO_LARGE = (volume("local", 'disk.serial == "DATA"', size) for size in ("1GiB", "100GiB"))
MISSING_LINK = joined(
    document("LinkConfig", name="eth7"), *(document("DHCPv4Config", name=name) for name in ("eth0", "eth7"))
)


@pytest.fixture(autouse=True)
def short_grace_periods(monkeypatch):
    monkeypatch.setattr("talos_stacks.lifecycle.rollout.effects.RETRY_SECONDS", 0)
    monkeypatch.setattr(installation, "LEAVES_MAINTENANCE", 0)
    monkeypatch.setattr(installation, "DISK_DISCOVERY", 0)
    monkeypatch.setattr(recorded_machines, "SETTLE_SECONDS", 0)


async def run(lab, names):
    for machine in await boot(lab, names):
        await configure(lab, machine, NO_LABELS)


@pytest.mark.parametrize(
    ("versions", "missing_disk"),
    [
        ({**CONTRACT_1_13, "talos": "v1.12.11"}, install(diskSelector={"serial": "X"})),
        (CONTRACT_1_13, install(diskSelector={"serial": "X"})),
        (DEFAULT, install_on('disk.serial == "X"')),
    ],
    ids=["v1.12", "v1.13", "default"],
)
async def test_faults_of_all_new_machines_are_reported_once_with_their_hardware(lab, versions, missing_disk):
    lab.use(versions)
    await boot(lab)
    update = Update(lab, {"a": [VOLUME], "b": [missing_disk], "c": [TOO_LARGE, MISSING_LINK]})
    with pytest.raises(pulumi.RunError) as raised:
        await update.hardware.check_all(update.a, is_new=True)
    message = str(raised.value)
    faults = [(line[0], line.split(": ")[1]) for line in message.splitlines() if lab.network in line]
    assert faults == [("b", "installDisk"), ("c", "volume u-local"), ("c", "link eth7")]
    assert "disk /dev/sdb (4.0 GiB): model: LAB-DISK, serial: DATA" in message and "link eth0 (up)" in message
    with pytest.raises(pulumi.RunError, match="b was not changed because"):
        await update.hardware.check_all(update.b, is_new=True)
    assert lab.events("configuration") == []


async def test_fault_of_one_new_machine_stops_the_installation_of_another(lab, hooks_without_engine):
    await boot(lab)
    update = Update(lab, {"c": [TOO_LARGE]})
    rollout = Rollout(update.topology, {}, pulumi.Output.from_input(lab.credentials()))
    rollout.registry.configs.update({name: pulumi.Output.from_input(text) for name, text in update.configs.items()})
    (before_join,) = rollout.configuration_gates(Mock()).before_create
    with pytest.raises(pulumi.RunError, match="volume u-local"):
        await before_join(SimpleNamespace(name="a", new_inputs={"machineConfigurationInput": update.configs["a"]}))
    assert lab.events("configuration") == []


async def discover(lab, folder):
    """Record the machines of the nodes a, b and c."""
    entry = "      - {{ name: {}, role: controlplane, address: NET.{}, installDisk: {{ serial: SYS }} }}\n"
    head = HEAD.replace("gateway:", "vip: NET.100, gateway:")
    write_project(folder, f"{head}    nodes:\n" + "".join(entry.format(*it) for it in OCTETS.items()), lab.network)
    assert await asyncio.to_thread(main, ["discover", "--write", "--project", str(folder)]) == 0


async def swap(lab, machine):
    """Give the address of node c to another machine."""
    await machine.power_off()
    lab.simulation.machines.pop(machine.hardware.uuid)
    await lab.in_maintenance("other", OCTETS["c"], **HARDWARE, serial="OTHER", mac="02:00:00:00:00:99")


def got_config(lab):
    return {call["machine"] for call in lab.events("call") if call["method"] == "ApplyConfiguration"}


async def test_other_machine_gets_not_even_a_dry_run_until_it_is_recorded(lab, tmp_path):
    *_, recorded = await boot(lab, serial="FIRST")
    await discover(lab, tmp_path)
    await swap(lab, recorded)
    for _ in range(2):
        update = Update(lab, {}, project=tmp_path)
        with pytest.raises(pulumi.RunError, match=r"c \(.*hardware/office.json.*no port has the MAC") as raised:
            await update.hardware.check_all(update.a, is_new=True)
    assert got_config(lab) == {"a", "b"}
    command = [*own_command(str(raised.value), "discover"), "--project", str(tmp_path)]
    assert await asyncio.to_thread(main, command) == 0
    update = Update(lab, {}, project=tmp_path)
    await update.hardware.check_all(update.a, is_new=True)
    await update.hardware.check(update.c, is_new=True)


async def test_machine_is_identified_again_right_before_its_config(lab, tmp_path):
    *_, recorded = await boot(lab)
    await discover(lab, tmp_path)
    update = Update(lab, {}, project=tmp_path)
    await update.hardware.check_all(update.a, is_new=True)
    await swap(lab, recorded)
    with pytest.raises(pulumi.RunError, match="another machine"):
        await update.hardware.check(update.c, is_new=True)


async def test_reinstalled_node_must_be_its_machine_and_a_failed_query_proves_nothing(lab, tmp_path, monkeypatch):
    *_, recorded = await boot(lab)
    await discover(lab, tmp_path)
    await swap(lab, recorded)
    update = Update(lab, {}, {"a": [], "b": [], "c": []}, timeout=2, replaced="abc", project=tmp_path)
    with pytest.raises(pulumi.RunError, match="another machine"):
        await update.hardware.check(update.c, is_new=True)
    failure = TalosError("b", Code.UNIMPLEMENTED, "no such resource")
    monkeypatch.setattr(recorded_machines, "read_identity", AsyncMock(side_effect=failure))
    with pytest.raises(pulumi.RunError, match="no such resource"):
        await update.hardware.check(update.b, is_new=True)
    assert got_config(lab) == set()


async def test_invalid_inventory_stops_a_first_config_but_no_change_of_a_running_node(lab, tmp_path):
    await run(lab, "a")
    await boot(lab, "b")
    (tmp_path / "hardware").mkdir()
    (tmp_path / "hardware/office.json").write_text("{")
    update = Update(lab, {"a": [VOLUME]}, {"a": []}, project=tmp_path)
    await update.hardware.check(update.a, is_new=False)
    with pytest.raises(pulumi.RunError, match=r"b got no config, because hardware/office.json is invalid"):
        await update.hardware.check(update.b, is_new=True)


async def test_dry_run_finds_a_boot_medium_that_is_too_old(lab):
    update = Update(lab, {})
    await boot(lab, "a", talos_version="v1.10.9")
    with pytest.raises(pulumi.RunError, match="machine config: Talos rejects it: failed to parse config"):
        await update.hardware.check(update.a, is_new=True)


async def test_machine_at_a_configured_nodes_address_gets_no_dry_run(lab):
    await boot(lab, "ab")
    update = Update(lab, {}, {"a": []})
    for node in (update.a, update.b):
        await update.hardware.check(node, is_new=True)
    assert {call["machine"] for call in lab.events("call") if call["method"] == "ApplyConfiguration"} == {"b"}


async def test_fault_that_the_coming_config_removes_does_not_block(lab, monkeypatch):
    (machine,) = await boot(lab, "a")
    await configure(lab, machine, NO_LABELS, TOO_LARGE)
    update = Update(lab, {}, {"a": [TOO_LARGE]})
    await volume_status(machine, "u-local")
    await update.effects.wait(update.a)
    monkeypatch.setattr("pulumi.log.warn", warn := Mock())
    await update.effects.report()
    assert "a: volume u-local" in warn.call_args[0][0]


async def test_running_node_is_checked_only_for_what_is_new(lab):
    await run(lab, "a")
    applied = {"a": [MISSING_LINK], "b": []}  # b is down
    update = Update(lab, {"a": [MISSING_LINK, VOLUME], "b": [VOLUME]}, applied)
    await update.hardware.check_all(update.a, is_new=False)
    update = Update(lab, {"a": [MISSING_LINK, TOO_LARGE]}, applied)
    with pytest.raises(pulumi.RunError, match=r"needs 100\.0 GiB, but /dev/sdb") as raised:
        await update.hardware.check_all(update.a, is_new=False)
    assert "eth7" not in str(raised.value)


async def test_failed_volume_stops_its_change_on_every_node_but_no_other_change(lab, monkeypatch):
    await run(lab, "ab")
    lab.faults.set("a", "volume-fails")
    desired = {"a": [VOLUME], "b": [VOLUME]}
    first = Update(lab, desired, {"a": [], "b": []})
    await first.effects.record(first.a)
    await lab.apply(lab.named("a"), first.configs["a"])
    status = await volume_status(lab.named("a"), "u-local")
    with pytest.raises(NotReady, match="volume u-local: is in phase failed") as raised:
        await first.effects.wait(first.a)
    assert status.error_message in str(raised.value)

    second = Update(lab, desired, {"a": [VOLUME], "b": []})
    await second.effects.record(second.b)
    await second.effects.reject_known_failure(second.b, Update(lab, {}).configs["b"])
    with pytest.raises(pulumi.RunError, match="b was not changed, because the change fails on a: volume u-local"):
        await second.effects.reject_known_failure(second.b, second.configs["b"])

    await second.effects.record(second.a)
    await second.effects.wait(second.a)
    monkeypatch.setattr("pulumi.log.warn", warn := Mock())
    await second.effects.report()
    assert warn.call_count == 1 and warn.call_args[0][0].startswith("a: volume u-local: is in phase failed")


async def test_return_to_maintenance_mode_ends_the_wait(lab):
    lab.use(CONTRACT_1_13)
    (machine,) = await boot(lab, "a")
    update = Update(lab, {"a": [install(disk="/dev/nope")]}, timeout=3600)
    await lab.apply(machine, update.configs["a"])
    await until(lambda: lab.events("install-failed"), "the failure")
    with pytest.raises(NotReady, match=r"its installation failed.*console.*up --refresh"):
        await update.probe.wait_until_installed(update.a)


async def test_unattended_installation_without_a_disk_ends_the_wait_and_has_no_etcd(lab):
    machine, *_ = await boot(lab)
    await lab.apply(machine, lab.configuration("a", "controlplane", install_on('disk.serial == "X"')))
    await until(lambda: lab.is_reachable(machine), "the API")
    update = Update(lab, {}, timeout=3600)
    with pytest.raises(NotReady, match="the installation failed: no disk matched the selector"):
        await update.probe.wait_until_installed(update.a)
    assert await update.probe.etcd_exists() is False


SECURE = {"images": {"default": {"secureBoot": True}}}


def state_key(**key):
    return document("VolumeConfig", name="STATE", encryption={"provider": "luks2", "keys": [{"slot": 0, **key}]})


@pytest.mark.parametrize("is_vm", [False, True])
async def test_tpm_key_is_not_sealed_on_a_new_machine_while_secure_boot_is_off(lab, monkeypatch, is_vm):
    await boot(lab, "ac")
    await boot(lab, "b", secure_boot=True)
    keys = {"a": [state_key(tpm={})], "b": [state_key(tpm={})], "c": [state_key(tpm={"options": {"pcrs": [0]}})]}
    update = Update(lab, keys, **SECURE)
    if is_vm:
        monkeypatch.setattr(type(update.a), "is_vm", True)
    with pytest.raises(pulumi.RunError, match="Secure Boot is off, and a TPM key that is sealed now"):
        await update.hardware.check(update.a, is_new=True)
    for node in (update.b, update.c):
        await update.hardware.check(node, is_new=True)
    assert lab.events("configuration") == []


async def test_node_that_had_a_tpm_key_without_secure_boot_can_rejoin(lab, monkeypatch):
    await boot(lab, "a")
    keys = {"a": [state_key(tpm={})]}
    update = Update(lab, keys, keys, **SECURE)
    monkeypatch.setattr("pulumi.log.warn", warn := Mock())
    await update.hardware.check(update.a, is_new=True)
    assert "leave it off until you have changed to another key" in warn.call_args[0][0]


async def test_running_node_gets_no_first_tpm_key_while_secure_boot_is_off(lab):
    await run(lab, "a")
    sealed = {"a": [state_key(tpm={})]}
    update = Update(lab, {"a": [*sealed["a"], VOLUME]}, sealed, **SECURE)
    await update.hardware.check(update.a, is_new=False)
    update = Update(lab, sealed, {"a": [state_key(nodeID={})]}, **SECURE)
    with pytest.raises(pulumi.RunError, match="Secure Boot is off"):
        await update.hardware.check(update.a, is_new=False)


async def test_secure_boot_is_required_of_a_new_node_but_not_of_a_running_or_rejoining_one(lab):
    await run(lab, "a")
    images = {"default": {"secureBoot": True}}
    for is_new, replaced in ((False, []), (True, []), (True, ["a"])):
        update = Update(lab, {}, {"a": ()}, timeout=10, replaced=replaced, images=images)
        await update.effects.record(update.a, is_new=is_new)
        await update.effects.wait(update.a)
    update = Update(lab, {}, images=images)
    await update.effects.record(update.a, is_new=True)
    with pytest.raises(NotReady, match="Secure Boot is off"):
        await update.effects.wait(update.a)
