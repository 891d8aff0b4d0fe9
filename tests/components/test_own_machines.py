"""Machines that a program creates with another provider. Pulumi's part is tested in e2e/test_own_machines.py."""

import asyncio
from dataclasses import replace
from types import SimpleNamespace
from unittest.mock import AsyncMock

import pulumi
import pytest
from talos_stacks.components.inputs import plan as planning
from talos_stacks.components.rollout.dependencies import ReplacementOrder
from talos_stacks.components.rollout.hooks import Rollout
from talos_stacks.components.runtime.registry import ProgramRegistry
from talos_stacks.components.state.migrations import StateReader
from talos_stacks.components.update import machines, own_parts
from talos_stacks.components.update.own_parts import MachineSteps, with_departed

import talos_stacks as ts
from talos_stacks.core import tokens
from talos_stacks.lifecycle.address_move.spec import pending_moves
from talos_stacks.machineconfig import make_plan
from talos_stacks.state import StateIndex
from talos_stacks.state.deployed import DeployedState
from tests.checkout import ROOT
from tests.components.changes.support import deployed_resources, lab_plan, read_state
from tests.components.mocked import run_program
from tests.e2e.support.small import small_cluster


def server(name, **options):
    return pulumi.CustomResource("any:index:Server", name, {}, ts.machine_options(pulumi.ResourceOptions(**options)))


def preview(create=server, **options):
    def program():
        topology = small_cluster("bare-metal")
        for node in topology["nodes"]:
            node["machine"] = create(node["name"])
        waits = pulumi.ResourceOptions(depends_on=[node["machine"] for node in topology["nodes"]])
        ts.Cluster("main", ts.ClusterArgs(topology | options), waits)

    return run_program(program, preview=True).requests


def test_machine_follows_the_state_and_its_membership_follows_it():
    requests = preview()
    machine, membership = requests["Server", "small-worker"], requests["Membership", "small-worker"]
    assert list(requests).index(("BringUp", "bring-up")) < list(requests).index(("Server", "small-worker"))
    assert machine.deleteBeforeReplaceDefined and not machine.deleteBeforeReplace and machine.hooks.before_update
    assert list(membership.propertyDependencies["machineUrn"].urns) == list(membership.replace_with)
    assert membership.replace_with[0].endswith("Server::small-worker")


@pytest.mark.parametrize(
    ("create", "message"),
    [
        (
            lambda name: pulumi.CustomResource("any:index:Server", name),
            r"small-worker .*opts=talos_stacks.machine_options",
        ),
        (lambda name: server(name, replace_with=[pulumi.CustomResource("any:index:Disk", name)]), "has replace_with"),
        (lambda name: pulumi.ComponentResource("my:index:Server", name), "is not one provider's resource"),
    ],
)
def test_machine_that_cannot_be_gated_is_rejected(create, message):
    with pytest.raises(pulumi.RunError, match=message):
        preview(create)


def test_held_machine_does_not_hang_a_program_that_ends_early():
    with pytest.raises(pulumi.RunError, match="creates no Cluster"):
        run_program(lambda: server("alone"), preview=True)
    with pytest.raises(pulumi.RunError, match="nonsense"):
        preview(nonsense=1)


def test_error_after_a_machines_step_does_not_claim_that_nothing_has_changed(monkeypatch):
    monkeypatch.setattr(
        planning, "current_program", lambda: ProgramRegistry(machines=SimpleNamespace(has_changed=True))
    )
    assert "only the program's machines were changed" in str(planning.validation_error(["wrong"]))


def test_dropped_node_retires_at_the_address_that_runs_it():
    state = replace(read_state(deployed_resources(lab_plan())), own_machines={"lab-worker-01"})
    stored = {"nodes": [{"name": "lab-worker-01", "address": "192.0.2.9", "image": "gpu"}], "images": {"gpu": {}}}
    retiring = stored["nodes"][0] | {"address": state.addresses["lab-worker-01"], "retire": True, "hold": False}
    assert with_departed({"nodes": []}, stored, state) == {"nodes": [retiring], "images": {"gpu": {}}}
    assert with_departed({"nodes": []}, stored, replace(state, own_machines=set())) == {"nodes": []}


async def step_errors(
    name,
    hook,
    *,
    edit=lambda topology: topology,
    state=None,
    new=None,
    address="192.0.2.9",
    is_given=True,
    was="",
    first=False,
):
    """Return the errors of a preview in which Pulumi runs one hook for a node's machine."""
    plan = lab_plan()
    resources = deployed_resources(plan)
    for entry in resources:
        if entry["urn"].endswith(f":Membership::{name}"):
            urn = f"urn:pulumi:a::b::Server::{was or name}"
            entry |= {"inputs": {"machine": "1", "machineUrn": urn}, "outputs": {"machine": "1"}, "replaceWith": [urn]}
    deployed = read_state(resources)
    deployed = state(deployed) if state else deployed

    async def take_step():
        await asyncio.sleep(0)
        arguments = SimpleNamespace(name=name, old_inputs={"size": 1, "labels": {}}, new_inputs=new or {})
        if hook and (pending := held.handlers["Server", name][hook](arguments)):
            await pending
        return "1" if hook == "before_update" else "2"

    class Resource:
        pulumi_resource_type, pulumi_resource_name, id = "Server", name, SimpleNamespace(future=take_step)
        urn = id

    resource = Resource()
    held = SimpleNamespace(
        machines={
            resource: SimpleNamespace(is_deleted_first=first, props={}, opts=pulumi.ResourceOptions(), release=list)
        },
        handlers={},
    )
    given = SimpleNamespace(machines={name: resource} if is_given else {}, addresses={name: address})
    try:
        await MachineSteps(given, held, edit(plan.topology), deployed, StateIndex(resources)).run()
    except pulumi.RunError as error:
        return str(error)
    return ""


@pytest.fixture
def notes(monkeypatch):
    monkeypatch.setattr(pulumi.runtime, "is_dry_run", lambda: True)
    monkeypatch.setattr(own_parts, "is_partial_update", lambda _: False)
    monkeypatch.setattr(own_parts, "log_note", (logged := []).append)
    return logged


def holding(topology):
    return topology.holding(["lab-worker-01"])


def only_control_plane(state):
    return replace(state, nodes={"lab-controlplane-01": state.nodes["lab-controlplane-01"]})


@pytest.mark.parametrize(
    ("name", "case", "message"),
    [
        ("lab-worker-01", {"address": "127.0.10.21"}, "delete_before_replace=True"),
        ("lab-worker-01", {"new": {"nics": [{"ip": "127.0.10.21/24"}]}}, "delete_before_replace=True"),
        ("lab-worker-01", {"edit": holding}, "has `hold`, but its machine would be replaced"),
        ("lab-worker-01", {"state": lambda it: replace(it, own_machines=set())}, "in an update of its own"),
        ("lab-controlplane-01", {"state": only_control_plane}, "is the only control plane"),
        (
            "lab-controlplane-01",
            {"state": lambda it: replace(it, member_addresses={"lab-controlplane-01": "127.0.10.5"})},
            "endpoint",
        ),
    ],
)
async def test_replacement_that_the_cluster_cannot_take_is_rejected(notes, name, case, message):
    assert await step_errors(name, "before_create") == ""
    assert message in await step_errors(name, "before_create", **case)


@pytest.mark.parametrize("hook", ["before_create", "before_update"])
async def test_machine_that_its_node_has_lost_stays_as_it_is(notes, hook):
    assert "would change without a drain" in await step_errors("lab-worker-01", hook, new={"size": 2}, is_given=False)


def test_nodes_cannot_swap_their_machines(monkeypatch):
    resources = deployed_resources(make_plan(small_cluster("bare-metal"), patches=ROOT / "patches"))
    memberships = [entry for entry in resources if entry["type"] == tokens.MEMBERSHIP]
    for entry, other in zip(memberships, ("small-worker", "small-controlplane"), strict=True):
        entry["inputs"] = {"machine": "1", "machineUrn": f"urn:pulumi:a::b::any:index:Server::{other}"}
    monkeypatch.setattr(StateReader, "resources", resources)
    with pytest.raises(pulumi.RunError, match="small-controlplane is the machine that runs small-worker"):
        preview()


@pytest.mark.parametrize("hook", ["before_create", None])  # without a hook, an earlier update has created it
async def test_partial_update_replaces_no_machine(notes, monkeypatch, hook):
    monkeypatch.setattr(own_parts, "is_partial_update", lambda _: True)
    assert "omit --target" in await step_errors("lab-worker-01", hook)


@pytest.mark.parametrize(
    ("new", "is_drained"),
    [({"size": 1, "labels": {"a": "b"}}, False), ({"size": 2}, True), ({"labels": {"a": "b"}}, True)],
)
async def test_only_a_change_of_labels_needs_no_drain(notes, new, is_drained):
    assert await step_errors("lab-worker-01", "before_update", new=new) == ""
    assert bool(notes) is is_drained
    assert bool(await step_errors("lab-worker-01", "before_update", new=new, edit=holding)) is is_drained


async def test_renamed_machine_does_not_count_as_deleted_first(notes):
    assert await step_errors("lab-worker-01", "before_create", first=True, edit=holding) == ""
    assert "has `hold`" in await step_errors("lab-worker-01", "before_create", first=True, edit=holding, was="old")


def test_node_cannot_lose_the_link_to_its_machine(monkeypatch):
    resources = deployed_resources(make_plan(small_cluster("bare-metal"), patches=ROOT / "patches"))
    membership = next(entry for entry in resources if entry["type"] == tokens.MEMBERSHIP)
    membership["inputs"] = {"machine": "1", "machineUrn": "urn:pulumi:a::b::any:index:Server::first"}
    monkeypatch.setattr(StateReader, "resources", resources)
    with pytest.raises(pulumi.RunError, match="could delete the machine of small-controlplane without a drain"):
        run_program(lambda: ts.Cluster("main", ts.ClusterArgs(small_cluster("bare-metal"))), preview=True)


async def test_configured_machine_is_no_successor():
    rollout = AsyncMock(**{"probe.wait_for_response.return_value": False})
    with pytest.raises(pulumi.RunError, match="already has a machine config"):
        await Rollout.check_new_machine(rollout, lab_plan().topology.workers[0])


async def test_failed_step_keeps_the_old_machines(monkeypatch):
    monkeypatch.setattr(pulumi.Output, "from_input", lambda coroutine: coroutine)
    monkeypatch.setattr(pulumi.runtime, "is_dry_run", lambda: False)
    monkeypatch.setattr(machines, "revert_removals", AsyncMock())
    change = SimpleNamespace(deployed=DeployedState(new_machines={"cp-1"}))
    failed = AsyncMock(**{"future.return_value": None})  # as with --continue-on-error
    with pytest.raises(pulumi.RunError, match="the old machines were kept"):
        await machines.finish_update(change, AsyncMock(), AsyncMock(), failed)


async def test_blank_successor_does_not_make_its_node_count_as_down():
    plan = lab_plan()
    state = replace(read_state(deployed_resources(plan)), new_machines={"lab-worker-01", "lab-controlplane-01"})
    topology = plan.topology.with_each_node(
        lambda it: it.at_address("192.0.2.9") if it.name in state.new_machines else it
    )
    probe = AsyncMock()
    probe.is_configured.side_effect = lambda node: str(node.address) != "192.0.2.9"
    probe.find_unhealthy.return_value = frozenset()
    order = ReplacementOrder(topology, SimpleNamespace(probe=probe), state, state.new_machines)
    assert not await order.is_down(topology.node("lab-worker-01"))
    assert not pending_moves(topology, state)
    assert [(str(it.address), it.retire) for it in state.old_control_planes(topology)] == [("127.0.10.11", True)]
