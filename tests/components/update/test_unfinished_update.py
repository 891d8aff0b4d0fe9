"""The program stores that an update has begun, ends that record only after a check, and resumes from an open one."""

from dataclasses import replace
from types import SimpleNamespace
from unittest.mock import AsyncMock, Mock

import pulumi
import pytest
from talos_stacks.components.relay.trust import may_find_running_nodes
from talos_stacks.components.runtime.registry import ProgramRegistry
from talos_stacks.components.update import unfinished_update
from talos_stacks.components.update.unfinished_update import (
    StoredUpdate,
    preview_open_records,
    reject_obstacles,
    with_unfinished_work,
)

from talos_stacks.clients.kubernetes.controllers import Pending
from talos_stacks.clients.kubernetes.objects import Reference
from talos_stacks.core import tokens
from talos_stacks.core.environment import RECONFIGURE
from talos_stacks.core.internal_variables import OPEN_PORTS
from talos_stacks.lifecycle.manifests import unverified
from talos_stacks.lifecycle.node.annotations import CORDON, UNVERIFIED
from talos_stacks.lifecycle.rollout import outcome
from talos_stacks.state import StateIndex
from talos_stacks.state.deployed import Ahead, DeployedState
from talos_stacks.state.resource import conceal
from talos_stacks.state.update_records import (
    BEGUN,
    FINISHED,
    KNOWN_FINDINGS,
    TARGETS,
    WRITTEN_BY,
    BegunUpdate,
    ChangeRecord,
    Targets,
)
from tests.components.mocked import requests
from tests.examples import lab_cluster
from tests.lifecycle.updates import unfinished
from tests.lifecycle.updates.unfinished import AUTHORITY, PLAN, TARGET, WORKER
from tests.memory_cluster.errors import HttpError
from tests.reports import reported, request_report
from tests.state.replacement import entry
from tests.versions import TALOS

TOPOLOGY = PLAN.topology
STATE = replace(unfinished.STATE, rotated_talos_cas=[AUTHORITY])
OPEN_TARGETS = {WORKER: Targets([TARGET], [])}
UNFINISHED = replace(STATE, begun=BegunUpdate(OPEN_TARGETS, is_unfinished=True))


def known(value):
    return Mock(future=AsyncMock(return_value=value))


@pytest.fixture
def program(empty_memory, tmp_path, monkeypatch):
    """A running program with the deployed nodes. ``stored`` has the outputs that Pulumi has written to the state."""
    run = SimpleNamespace(nodes=empty_memory, is_preview=False, warnings=[], registered={}, stored={}, last_actions=[])
    run.uncordon = AsyncMock()
    for node in TOPOLOGY.nodes:
        role = "controlplane" if node.is_controlplane else "worker"
        talos = {"version": TALOS, "schematic": STATE.releases[node.name].schematic}
        empty_memory.add(node.name, role, node.address, config=STATE.nodes[node.name].text, **talos)

    async def store(_, outputs):
        assert await outputs[TARGETS].is_secret()
        run.stored = outputs | {TARGETS: await outputs[TARGETS].future()}

    monkeypatch.setattr(unfinished_update, "store_outputs", store)
    monkeypatch.setattr(unfinished_update, "after_last_step", run.last_actions.append)
    monkeypatch.setattr(pulumi.runtime, "is_dry_run", lambda: run.is_preview)
    monkeypatch.setattr(pulumi.log, "warn", lambda message, **_: run.warnings.append(message))
    monkeypatch.setattr(pulumi.log, "info", Mock())
    monkeypatch.setattr("talos_stacks.engine.invocation.invocations", lambda _: [])
    request_report(tmp_path, monkeypatch)
    return run


async def begin(program, state=STATE, topology=TOPOLOGY):
    update = StoredUpdate(state, topology, growing=[WORKER])
    await update.begin(
        SimpleNamespace(register_outputs=program.registered.update),
        {WORKER: known(TARGET)},
        SimpleNamespace(keys={"old"}),
    )
    return update


async def finish(program, update, *, has_failed=False):
    return await update.finish(known(program.nodes.credentials), program.uncordon, has_failed=has_failed)


def read_back(program, finished=None):
    secrets = entry(tokens.CLUSTER, tokens.MACHINE_SECRETS, outputs=program.stored)
    return BegunUpdate.of(StateIndex([entry(tokens.CLUSTER, outputs={FINISHED: finished}), secrets]))


async def test_state_has_the_targets_from_the_beginning_until_the_nodes_are_checked(program):
    program.nodes.kubernetes.cordon(WORKER, CORDON)
    update = await begin(program)
    assert read_back(program) == BegunUpdate(OPEN_TARGETS, is_unfinished=True, growing=(WORKER,))
    assert WRITTEN_BY in program.stored and program.stored[KNOWN_FINDINGS] == ["old"]
    assert read_back(program, await finish(program, update)) == BegunUpdate()
    program.uncordon.assert_awaited_once()


async def test_end_of_an_earlier_update_does_not_finish_the_next(program):
    earlier = await finish(program, await begin(program))
    await begin(program)
    assert read_back(program, earlier).is_unfinished


async def test_preview_leaves_the_record_unknown(program):
    program.is_preview = True
    await begin(program)
    targets = program.registered[TARGETS]
    assert program.registered[BEGUN] is pulumi.UNKNOWN
    assert await targets.is_secret() and not await targets.is_known()
    assert program.stored == {}


@pytest.mark.parametrize(
    ("state", "topology"),
    [
        (replace(STATE, is_bootstrapped=False), TOPOLOGY),
        (replace(STATE, nodes={}, rotated_talos_cas=()), TOPOLOGY),
        (STATE, Mock(migration="kubeadm", nodes=(), members=TOPOLOGY.members, rollout=TOPOLOGY.rollout)),
    ],
    ids=["new cluster", "no control plane", "migration"],
)
async def test_update_without_a_way_back_stores_only_its_release(program, state, topology):
    program.nodes.kubernetes.cordon(WORKER, CORDON)
    assert await finish(program, await begin(program, state, topology)) is None
    assert (program.stored, list(program.registered)) == ({}, [WRITTEN_BY])
    assert program.uncordon.await_count == state.is_bootstrapped


async def test_update_that_continued_after_an_error_stays_unfinished(program):
    assert await finish(program, await begin(program), has_failed=True) is None
    program.uncordon.assert_awaited_once()


async def test_update_fails_while_its_own_cordon_remains(program):
    program.nodes.kubernetes.cordon(WORKER, CORDON)
    await finish(program, await begin(program))
    (look_last,) = program.last_actions
    with pytest.raises(pulumi.RunError, match=WORKER):
        await look_last()


@pytest.mark.parametrize(
    ("earlier", "stays_open"),
    [(BegunUpdate(), False), (BegunUpdate(is_unfinished=True), True), (BegunUpdate(OPEN_TARGETS), True)],
)
async def test_partial_update_does_not_finish_the_work_of_an_earlier_one(program, earlier, stays_open, monkeypatch):
    monkeypatch.setenv("PULUMI_OPTION_TARGET", "**dns")
    program.nodes.kubernetes.cordon(WORKER, CORDON)
    finished = await finish(program, await begin(program, replace(STATE, begun=earlier)))
    assert read_back(program, finished).is_unfinished is stays_open
    program.uncordon.assert_awaited_once()


@pytest.mark.parametrize(("is_preview", "refresh"), [(True, "true"), (True, "false"), (False, "true")])
async def test_preview_with_a_refresh_names_the_unfinished_work(program, is_preview, refresh, monkeypatch):
    monkeypatch.setenv("PULUMI_OPTION_REFRESH", refresh)
    program.is_preview = is_preview
    program.nodes.kubernetes.annotations(WORKER)[UNVERIFIED] = "true"
    await preview_open_records(replace(STATE, kubeconfig=("urn", "server")), TOPOLOGY)
    if is_preview and refresh == "true":
        (record,) = reported().unfinished
        assert (record.node, record.kind, program.warnings) == (WORKER, "unverified", [str(record)])
    else:
        assert program.nodes.calls == []


@pytest.mark.parametrize(("is_unfinished", "has_node"), [(True, False), (True, True), (False, False)])
async def test_preview_names_a_new_node_that_has_not_joined(program, is_unfinished, has_node, monkeypatch):
    monkeypatch.setenv("PULUMI_OPTION_REFRESH", "true")
    program.is_preview = True
    if not has_node:
        del program.nodes.kubernetes.nodes[WORKER]
    begun = BegunUpdate({WORKER: Targets()} if is_unfinished else {}, is_unfinished)
    await preview_open_records(replace(STATE, kubeconfig=("urn", "server"), begun=begun), TOPOLOGY)
    expected = [(WORKER, "unverified")] if is_unfinished and not has_node else []
    assert [(record.node, record.kind) for record in reported().unfinished] == expected


@pytest.mark.parametrize("is_new_cluster", [False, True])
@pytest.mark.parametrize("is_open", [False, True])
async def test_plain_preview_names_the_workload_that_failed_the_last_look(
    program, is_new_cluster, is_open, monkeypatch
):
    workload = Reference("Deployment", "shop", "web", "apps")
    rollouts = {workload: Pending("0 of 1 pods are available")} if is_open else {}
    monkeypatch.setattr(unverified, "observe", AsyncMock(return_value=rollouts))
    registry = ProgramRegistry(has_first_workloads=is_new_cluster and is_open)
    monkeypatch.setattr(unfinished_update, "current_program", lambda: registry)
    state = replace(STATE, is_bootstrapped=not is_new_cluster)
    begun = read_back(program, await finish(program, await begin(program, state)))
    program.is_preview = True
    program.nodes.calls.clear()
    await preview_open_records(replace(STATE, kubeconfig=("urn", "server"), begun=begun), TOPOLOGY)
    assert not begun.is_unfinished
    if is_open:
        assert [record.node for record in reported().unfinished] == [str(workload)]
        monkeypatch.setattr(outcome, "wait_for_entries", wait := AsyncMock())
        with pytest.raises(pulumi.RunError, match=str(workload)):
            await program.last_actions[0]()
        wait.assert_awaited_once()
    else:
        assert program.nodes.calls == []


async def test_preview_that_cannot_read_the_records_is_incomplete(program, monkeypatch):
    monkeypatch.setenv("PULUMI_OPTION_REFRESH", "true")
    program.is_preview = True
    program.nodes.fail("list nodes", HttpError(403))
    await preview_open_records(replace(STATE, kubeconfig=("urn", "server")), TOPOLOGY)
    assert reported().unrefreshed and "no node was checked for unfinished work" in str(program.warnings)


async def test_new_cluster_has_no_work_to_find(program):
    state = DeployedState.of(StateIndex())
    assert await with_unfinished_work(state, TOPOLOGY) is state
    assert program.nodes.calls == []


async def test_preview_plans_from_the_config_that_the_unfinished_update_has_applied(program):
    program.is_preview = True
    program.nodes[WORKER].config = TARGET
    state = await with_unfinished_work(UNFINISHED, TOPOLOGY)
    assert (state.nodes[WORKER].text, list(reported().found.configs)) == (TARGET, [WORKER])
    assert program.warnings == program.nodes.changes == []


@pytest.mark.parametrize("is_preview", [False, True])
async def test_only_an_update_waits_for_the_node_that_was_left_rebooting(program, is_preview):
    program.is_preview = is_preview
    program.nodes.kubernetes.cordon(WORKER, CORDON)
    program.nodes[WORKER].power_off()
    program.nodes.clock.later(20, program.nodes[WORKER].boot)
    state = await with_unfinished_work(UNFINISHED, TOPOLOGY)
    assert state.ahead.unchecked == ({WORKER} if is_preview else set())


@pytest.fixture
def behind_gateway(program, monkeypatch):
    """A preview of a stack whose ports are closed between commands."""
    program.is_preview = True
    monkeypatch.setattr(type(TOPOLOGY.platform), "port_forward_mode", "during-up")
    monkeypatch.setattr(pulumi, "get_stack", lambda: "prod")
    monkeypatch.setattr(unfinished_update, "current_program", ProgramRegistry)
    return program


async def test_preview_behind_a_gateway_plans_from_the_nodes_that_answer(behind_gateway, monkeypatch):
    monkeypatch.setenv("PULUMI_OPTION_SAVE_PLAN", "plan.json")
    behind_gateway.nodes[WORKER].config = TARGET
    state = await with_unfinished_work(UNFINISHED, TOPOLOGY)
    assert (state.nodes[WORKER].text, behind_gateway.warnings) == (TARGET, [])


@pytest.mark.parametrize("opened", ["", "prod", "other"])
async def test_preview_blames_closed_ports_only_if_no_command_has_opened_them(behind_gateway, opened, monkeypatch):
    monkeypatch.setenv(OPEN_PORTS, opened)
    behind_gateway.nodes[WORKER].power_off()
    await with_unfinished_work(UNFINISHED, TOPOLOGY)
    (warning,) = behind_gateway.warnings
    assert warning.startswith(f"{WORKER}: cannot be queried")
    assert ("has not opened the gateway's ports" in warning) is (opened != "prod")


@pytest.mark.parametrize("is_unfinished", [False, True])
async def test_plan_is_saved_for_a_silent_node_but_not_behind_closed_ports(behind_gateway, is_unfinished, monkeypatch):
    monkeypatch.setenv("PULUMI_OPTION_SAVE_PLAN", "plan.json")
    behind_gateway.nodes[WORKER].power_off()
    state = replace(STATE, begun=BegunUpdate(OPEN_TARGETS, is_unfinished))
    with pytest.raises(pulumi.RunError, match=r"--save-plan plan\.json: .*talos-stacks preview --stack prod --plans"):
        await with_unfinished_work(state, TOPOLOGY)
    monkeypatch.setenv(OPEN_PORTS, "prod")
    await with_unfinished_work(state, TOPOLOGY)
    assert ["it fails with this plan" in warning for warning in behind_gateway.warnings] == [True]


def test_lost_node_is_no_obstacle_once_it_is_replaced_or_confirmed(monkeypatch):
    monkeypatch.setenv(RECONFIGURE, "w-2")
    state = replace(STATE, ahead=Ahead(obstacles={name: f"{name} is lost" for name in ("w-1", "w-2", "w-3")}))
    reject_obstacles(state, replaced={"w-1", "w-3"})
    with pytest.raises(pulumi.RunError, match="w-3 is lost"):
        reject_obstacles(state, replaced={"w-1"})


def test_program_stops_at_an_obstacle_that_it_has_found(monkeypatch):
    async def find(state, _):
        return replace(state, ahead=Ahead(obstacles={WORKER: "lost between two addresses"}))

    monkeypatch.setattr("talos_stacks.components.update.checks.with_unfinished_work", find)
    with pytest.raises(pulumi.RunError, match="lost between two addresses"):
        requests(lab_cluster(), preview=True)


@pytest.mark.parametrize("is_imported", [True, False])
async def test_unfinished_import_keeps_its_guards_without_import_from(program, is_imported):
    await StoredUpdate(DeployedState(has_imported_secrets=is_imported), TOPOLOGY).begin(holder := Mock(), {}, Mock())
    stored = {tokens.MACHINE_SECRETS: holder.register_outputs.call_args.args[0], tokens.SECRETS: {}}
    resources = [{"urn": f"urn:pulumi:a::b::{kind}::c", "type": kind, "outputs": stored[kind]} for kind in stored]
    assert may_find_running_nodes(TOPOLOGY, DeployedState.of(StateIndex(resources))) is is_imported


async def test_digests_of_earlier_values_are_stored_as_a_secret_and_read_in_both_forms(program):
    record = ChangeRecord().with_earlier("cluster.secret", "hunter2")
    await begin(program, replace(STATE, record=record))
    stored = program.stored["earlierValues"]
    assert await stored.is_secret()
    digests = await stored.future()
    for value in (digests, conceal(digests)):
        secrets = entry(tokens.CLUSTER, tokens.MACHINE_SECRETS, outputs={"earlierValues": value})
        assert ChangeRecord.of(StateIndex([entry(tokens.CLUSTER), secrets])).can_return_to("cluster.secret", "hunter2")


async def test_plain_preview_without_a_route_is_incomplete_but_has_no_warning(program):
    program.is_preview = True
    program.nodes.fail("list nodes", HttpError(403))
    state = replace(STATE, kubeconfig=("urn", "server"), begun=BegunUpdate(had_manifest_entries=True))
    await preview_open_records(state, TOPOLOGY)
    assert reported().unrefreshed and program.warnings == []


@pytest.mark.parametrize("opened", ["", "prod"])
async def test_silent_node_is_no_warning_once_the_update_has_finished(behind_gateway, opened, monkeypatch):
    monkeypatch.setenv(OPEN_PORTS, opened)
    behind_gateway.nodes[WORKER].power_off()
    state = await with_unfinished_work(replace(STATE, begun=BegunUpdate(OPEN_TARGETS, is_unfinished=False)), TOPOLOGY)
    assert WORKER in state.ahead.unchecked and behind_gateway.warnings == []
