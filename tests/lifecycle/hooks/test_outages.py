"""The hooks around each kind of outage, and what a failure, a kill or a revert leaves owed."""

import asyncio
import contextlib
import json
import re
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from pathlib import Path

import pytest

from talos_stacks.clients.talos.kubernetes import Identity, server_and_ca
from talos_stacks.core.errors import OperationError
from talos_stacks.core.secrets.masking import mask
from talos_stacks.lifecycle.hooks import entries
from talos_stacks.lifecycle.hooks.spec import Hooks, Reason, Result, Supplies
from talos_stacks.lifecycle.node.gate import Turn
from talos_stacks.lifecycle.node.observation import read_open_records
from talos_stacks.lifecycle.workload.decision import Change
from talos_stacks.lifecycle.workload.spec import HealthChecks
from talos_stacks.machinery.clients import certificate_expiry
from talos_stacks.machinery.secrets import encode_pem
from tests.lifecycle.hooks.support import COMMANDS, HOOKS, SETTINGS, new_gate
from tests.lifecycle.node.outages import refusal, run
from tests.memory_cluster.errors import HttpError

REASONS = {
    "config": "reboot",
    "reboot": "reboot",
    "shutdown": "power-off",
    "power cut": "power-off",
    "upgrade": "upgrade",
    "staged upgrade": "upgrade",
    "removal": "replace",
    "reset": "remove",
}
INTERRUPTED = ["afterNode w1 reboot interrupted", "afterRollout interrupted"]
REPAIR = Change(is_repair=True)


def kill():
    raise asyncio.CancelledError


async def take_down(memory, name="w1"):
    gate = new_gate(memory)
    await gate.before(Turn(memory[name].ref))
    await gate.begin_outage(memory[name].ref, Reason.REBOOT, is_repair=False)
    return gate


@pytest.mark.parametrize("operation", REASONS)
async def test_hook_runs_once_before_the_drain(memory, commands, operation):
    await run(memory, operation, "w1", health_checks=SETTINGS)
    first = f"beforeNode w1 {REASONS[operation]}"
    assert [call for call in commands.calls if call.startswith("before")] == ["beforeRollout", first]
    assert memory.changes.index(first) < memory.changes.index("cordon w1")


@pytest.mark.parametrize("operation", REASONS)
@pytest.mark.parametrize("hook", ["beforeRollout", "beforeNode"])
async def test_node_stays_up_if_a_hook_fails(memory, commands, operation, hook):
    commands.failing.add(hook)
    message = await refusal(memory, operation, "w1", health_checks=SETTINGS)
    assert f"the hook {hook} failed: it exited with code 1" in message
    assert not {"cordon w1", "Reboot w1", "Install w1", "Shutdown w1", "Reset w1"} & set(memory.changes)


@pytest.mark.parametrize(("operation", "fields"), [("reset", {}), ("removal", {"retiring": ("w1",)})])
async def test_removal_ends_its_own_outage(memory, commands, operation, fields):
    await run(memory, operation, "w1", health_checks=SETTINGS, **fields)
    assert commands.calls[-1] == "afterNode w1 remove succeeded" and commands.owed == ["_rollout"]


@pytest.mark.parametrize(("hook", "result"), [("beforeNode", "failed"), ("afterNode", "succeeded")])
async def test_failed_retirement_fails_the_rollout_although_the_program_ends_as_usual(memory, commands, hook, result):
    commands.failing.add(hook)
    await refusal(memory, "removal", "w1", health_checks=SETTINGS, retiring=("w1",))
    with contextlib.suppress(OperationError):
        await new_gate(memory).end_rollout()
    assert commands.calls[2:] == [f"afterNode w1 remove {result}", "afterRollout failed"]


async def test_run_without_steps_repeats_a_failed_last_hook_with_its_result(memory, commands):
    gate = await take_down(memory)
    commands.failing.add("afterNode")
    await gate.abandon(memory["w1"].ref)
    commands.failing.clear()
    commands.next_run()
    await new_gate(memory).end_rollout()
    assert commands.calls[2:4] == ["afterNode w1 reboot failed"] * 2 and commands.owed == []


async def test_outage_of_a_replaced_node_lasts_until_it_has_joined(memory, commands):
    await run(memory, "removal", "w1", health_checks=SETTINGS)
    gate = new_gate(memory)
    await gate.before(Turn(memory["w2"].ref))
    assert commands.calls[-1] == "beforeNode w1 replace"
    await gate.after(Turn(memory["w1"].ref, is_joining=True))
    assert commands.calls[-1] == "afterNode w1 replace succeeded"


@pytest.mark.parametrize("name", ["w1", "w2"])
async def test_outage_that_a_killed_run_has_left_ends_before_the_next_begins(memory, commands, name):
    await take_down(memory, "w1")
    commands.next_run()
    gate = await take_down(memory, name)
    await gate.after(Turn(memory[name].ref))
    await gate.end_rollout()
    assert commands.calls[2:] == [
        *INTERRUPTED,
        "beforeRollout",
        f"beforeNode {name} reboot",
        f"afterNode {name} reboot succeeded",
        "afterRollout succeeded",
    ]
    assert commands.owed == []


async def test_node_that_a_killed_run_has_left_down_gets_its_first_hook_again(memory, commands):
    await take_down(memory)
    commands.next_run()
    await new_gate(memory).before(Turn(memory["w1"].ref, REPAIR))
    assert commands.calls[2:] == [*INTERRUPTED, "beforeRollout", "beforeNode w1 reboot"]


@pytest.mark.parametrize("is_same_run", [False, True])
async def test_open_outage_does_not_stand_for_an_erasure(memory, commands, is_same_run):
    await take_down(memory)
    if not is_same_run:
        commands.next_run()
    commands.failing.add("beforeNode")
    await refusal(memory, "reset", "w1", health_checks=SETTINGS)
    assert "beforeNode w1 remove" in commands.calls and "Reset w1" not in memory.changes


async def test_outage_of_the_same_batch_goes_on(memory, commands):
    gate = await take_down(memory, "w1")
    await gate.before(Turn(memory["w2"].ref, is_changing={"w1", "w2"}.__contains__))
    assert commands.owed == ["_rollout", "w1"]


async def test_last_hook_that_was_killed_runs_again_before_the_node_goes_down(memory, commands):
    gate = await take_down(memory)
    commands.actions["afterNode"] = kill
    with pytest.raises(asyncio.CancelledError):
        await gate.after(Turn(memory["w1"].ref))
    commands.next_run()
    await take_down(memory)
    assert commands.calls[3:] == [*INTERRUPTED, "beforeRollout", "beforeNode w1 reboot"]


async def test_failed_last_hook_keeps_the_next_node_up_until_it_succeeds(memory, commands):
    gate = await take_down(memory)
    commands.failing.add("afterNode")
    with pytest.raises(OperationError, match="the hook afterNode failed"):
        await gate.after(Turn(memory["w1"].ref))
    await gate.fail(memory["w1"].ref)
    await gate.abandon_rollout()
    assert commands.calls[2:] == ["afterNode w1 reboot succeeded", "afterRollout failed"]
    commands.next_run()
    with pytest.raises(OperationError, match="the hook afterNode failed"):
        await take_down(memory, "w2")
    commands.next_run()
    commands.failing.clear()
    await take_down(memory, "w2")
    assert commands.owed == ["_rollout", "w2"]


async def test_failed_first_hook_is_followed_by_its_last_one(memory, commands):
    commands.failing.add("beforeNode")
    with pytest.raises(OperationError):
        await take_down(memory)
    await new_gate(memory).abandon_rollout()
    assert commands.calls[2:] == ["afterNode w1 reboot failed", "afterRollout failed"] and commands.owed == []


async def test_failed_run_leaves_the_outage_of_a_node_that_is_still_changing(memory, commands):
    await take_down(memory, "w1")
    gate = await take_down(memory, "w2")
    await gate.abandon_rollout({"w2"}.__contains__)
    assert commands.calls[3:] == ["afterNode w1 reboot failed", "afterRollout failed"] and commands.owed == ["w2"]


async def test_stopped_run_ends_its_rollout_but_not_the_outage_that_goes_on(memory, commands):
    gate = await take_down(memory)
    await gate.abandon_rollout(result=Result.INTERRUPTED)
    assert commands.calls[2:] == ["afterRollout interrupted"] and commands.owed == ["w1"]


async def test_run_calls_what_it_owes_while_kubernetes_is_down_and_only_once(memory, commands):
    gate = await take_down(memory)
    memory.fail("* configmaps*", HttpError(503))
    await gate.fail(memory["w1"].ref)
    for _ in range(2):
        await new_gate(memory).abandon_rollout()
    assert commands.calls[2:] == ["afterNode w1 reboot failed", "afterRollout failed"]


@pytest.mark.parametrize("failing", [set(), {"afterNode"}])
async def test_revert_that_removes_the_hooks_tries_what_is_owed_once(memory, commands, failing):
    await take_down(memory)
    commands.failing = failing
    commands.next_run(Hooks())
    await new_gate(memory, Hooks()).end_rollout()
    assert commands.calls[2:] == ["afterNode w1 reboot interrupted", "afterRollout succeeded"] and commands.owed == []
    assert any("check that its work is done" in line for line in memory.lines) is bool(failing)


@pytest.mark.parametrize("stored_by", ["this release", "0.16.0"])
@pytest.mark.parametrize("failing", [set(), {"afterNode"}])
async def test_changed_hooks_end_with_the_old_commands_and_begin_with_the_new(memory, commands, failing, stored_by):
    await take_down(memory)
    if stored_by == "0.16.0":
        old = {"phase": "open", "owes": True, "result": None}
        outage = old | {"address": memory["w1"].address, "reason": "reboot"}
        stored = memory.kubernetes.objects["configmaps"][entries.NAME]
        stored["data"] = {"_rollout": json.dumps(old), "w1": json.dumps(outage)}
    changed = Hooks({hook: ["true", f"new {hook}"] for hook in COMMANDS}, "memory", 60.0)
    commands.failing = failing
    commands.next_run(changed, changed)
    await new_gate(memory, changed).begin_outage(memory["w1"].ref, Reason.REBOOT, is_repair=False)
    corrected = ["new afterNode w1 reboot interrupted"] if failing else []
    begun = ["new beforeRollout", "new beforeNode w1 reboot"]
    assert commands.calls[2:] == [INTERRUPTED[0], *corrected, INTERRUPTED[1], *begun]


@pytest.mark.parametrize("hook", ["beforeRollout", "beforeNode"])
@pytest.mark.parametrize("reason", Reason)
@pytest.mark.parametrize("node", ["ready", "not ready", "unknown"])
async def test_failed_hook_stops_all_but_the_repair_of_a_node_without_pods(memory, commands, hook, reason, node):
    commands.failing.add(hook)
    if node == "not ready":
        memory.kubernetes.set_ready("w1", False)
    if node == "unknown":
        memory.fail("* nodes*", HttpError(503))
    goes_on = node == "not ready" and reason in ("reboot", "upgrade", "rollback", "power-off")
    with contextlib.nullcontext() if goes_on else pytest.raises(OperationError, match=f"the hook {hook} failed"):
        await new_gate(memory).begin_outage(memory["w1"].ref, reason, is_repair=True)
    assert any("continues, because its Node is not ready" in line for line in memory.warnings) is goes_on


async def test_failed_hook_keeps_a_dead_node_from_being_erased(memory, commands):
    memory["w1"].power_off()
    commands.failing.add("beforeNode")
    assert "the hook beforeNode failed" in await refusal(memory, "removal", "w1", health_checks=SETTINGS)
    assert "w1" in memory.kubernetes.nodes
    commands.failing.clear()
    commands.next_run()
    await run(memory, "removal", "w1", health_checks=SETTINGS)
    assert commands.calls[4:] == ["beforeRollout", "beforeNode w1 replace"] and "w1" not in memory.kubernetes.nodes


@pytest.mark.parametrize(
    ("error", "change"),
    [(HttpError(503), REPAIR), (HttpError(500, "etcdserver: mvcc: database space exceeded"), Change())],
)
async def test_kubernetes_that_cannot_write_does_not_block_its_repair(memory, commands, error, change):
    memory.fail("* configmaps*", error)
    gate, turn = new_gate(memory), Turn(memory["cp1"].ref, change)
    await gate.before(turn)
    await gate.begin_outage(turn.machine, Reason.REBOOT, is_repair=change.is_repair)
    await gate.after(turn)
    assert commands.calls == ["beforeRollout", "beforeNode cp1 reboot", "afterNode cp1 reboot succeeded"]


async def test_output_goes_only_to_a_private_file_which_the_error_names(memory, commands):
    commands.failing.add("beforeNode")
    message = await refusal(memory, "reboot", "w1", health_checks=SETTINGS)
    file = Path(re.search(r"its output is in (\S+);", message)[1])
    assert file.read_text() == "the output of beforeNode" and file.stat().st_mode & 0o777 == 0o600
    assert "the output of" not in "".join([message, *memory.lines]) and "logs" not in file.parts


async def test_missing_secret_stops_the_rollout_before_its_first_hook(memory, commands):
    hooks = replace(HOOKS, secrets={"WEBHOOK": "chat"})
    message = await refusal(memory, "reboot", "w1", health_checks=HealthChecks(hooks=hooks))
    assert "rollout.hooks.secrets.WEBHOOK: the secret chat" in message and commands.calls == []


async def test_healthy_node_stays_up_if_its_hook_cannot_be_recorded(memory, commands):
    memory.fail("* configmaps*", HttpError(403))
    with pytest.raises(OperationError, match="cannot keep the record"):
        await take_down(memory)
    assert commands.calls == []


async def test_missing_program_of_a_last_hook_stops_the_rollout_before_its_first(memory, commands):
    hooks = Hooks(COMMANDS | {"afterNode": ["hooks/missing"]}, "memory", 60.0)
    message = await refusal(memory, "reboot", "w1", health_checks=HealthChecks(hooks=hooks))
    assert "rollout.hooks.afterNode: hooks/missing does not exist" in message and commands.calls == []


@pytest.mark.parametrize(("variable", "count"), [("", 0), ("run", 2)])
async def test_lab_runs_hooks_only_on_request(memory, commands, monkeypatch, variable, count):
    monkeypatch.setenv("LAB_STACK", "lab")
    monkeypatch.setenv("LAB_HOOKS", variable)
    await take_down(memory)
    assert len(commands.calls) == count
    assert any("the lab skips the hook beforeNode" in line for line in memory.lines) is (count == 0)


async def test_observation_shows_what_is_owed_and_runs_nothing(memory, commands):
    await take_down(memory)
    found = await read_open_records(memory.workers, memory.control_planes, memory.credentials)
    assert "w1: the hook afterNode is still owed; run `talos-stacks up`" in map(str, found.records)
    assert len(commands.calls) == 2


async def test_kubeconfig_is_short_lived_and_for_another_control_plane(memory, commands):
    await take_down(memory, "cp1")
    kubeconfig, server = commands.kubeconfigs[-1].text, commands.kubeconfigs[-1].server
    assert memory["cp2"].address in server and server_and_ca(kubeconfig)[0] == server
    assert certificate_expiry(Identity.of(kubeconfig).crt.decode()) < datetime.now(UTC) + timedelta(minutes=7)
    assert encode_pem(Identity.of(kubeconfig).key.decode()) not in mask(kubeconfig)


@pytest.mark.parametrize(
    ("key", "fields"), [("w1", {"reason": "x; reboot"}), ("w1", {"address": "$(id)"}), ("--all", {})]
)
async def test_text_from_the_cluster_never_reaches_a_hook(memory, commands, key, fields):
    entry = {"address": "192.0.2.9", "reason": "reboot", "phase": "open", "owes": True} | fields
    metadata = {"name": entries.NAME, "namespace": "kube-system"}
    memory.kubernetes.add("configmaps", {"metadata": metadata, "data": {key: json.dumps(entry)}})
    await new_gate(memory).end_rollout()
    assert commands.calls == []


def test_settings_reach_the_provider_and_change_no_provider_without_hooks():
    assert HealthChecks.parse(SETTINGS.passed().text).hooks.commands["afterNode"] == ("true", "afterNode")
    assert "hooks" not in HealthChecks().text


def test_state_keeps_the_last_value_of_a_secret_for_a_hook_that_a_revert_removes():
    hooks, stored = replace(HOOKS, secrets={"WEBHOOK": "chat"}), Supplies()
    for present, secrets in ((hooks, {"chat": "old", "other": "x"}), (hooks, {"chat": "new"}), (Hooks(), {})):
        stored = Supplies.parse(stored.including(present, secrets).text)
    assert stored.secrets == {"chat": "new"} and len(stored.remembered) == 1
    of_0_16 = json.dumps({"cluster": "memory", "commands": {"afterNode": ["true"]}, "timeout": 60.0})
    assert Supplies.parse(of_0_16).remembered == (Hooks({"afterNode": ("true",)}, "memory", 60.0),)
