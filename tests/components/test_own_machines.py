"""Machines that a program creates with another provider. e2e/test_own_machines.py has the real Pulumi."""

import asyncio
import re
from dataclasses import replace
from functools import cache, partial
from types import SimpleNamespace
from unittest.mock import AsyncMock, Mock

import pulumi
import pytest
from talos_stacks.components.inputs import plan as planning
from talos_stacks.components.relay.trust import NodeTrust
from talos_stacks.components.rollout.dependencies import NodeOrder, ReplacementOrder
from talos_stacks.components.rollout.hooks import Rollout
from talos_stacks.components.runtime.registry import ProgramRegistry
from talos_stacks.components.state.migrations import StateReader
from talos_stacks.components.update import machines, own_parts

import talos_stacks as ts
from talos_stacks.core import tokens
from talos_stacks.core.errors import OperationError
from talos_stacks.lifecycle.address_move.spec import pending_moves
from talos_stacks.machineconfig import make_plan
from talos_stacks.state.deployed import DeployedState
from talos_stacks.state.machine_changes import DEFAULTS
from talos_stacks.state.update_records import BegunUpdate, Targets
from talos_stacks.topology import load
from tests.checkout import ROOT
from tests.components.changes.support import deployed_resources, lab_plan, read_state
from tests.components.mocked import run_program
from tests.components.own_machines import CONTROL_PLANE, FIRST, SECOND, OwnStack
from tests.components.rollout.support import CONTROL_PLANES
from tests.e2e.support.kubeadm import migration_topology
from tests.e2e.support.small import small_cluster
from tests.reports import reported, request_report
from tests.versions import DEFAULT, NEXT_TALOS_PATCH

ALL_MODES = pytest.mark.parametrize("preview", [True, False], ids=["preview", "update"])
BOTH_ORDERS = pytest.mark.parametrize("is_deleted_first", [False, True], ids=["create-first", "delete-first"])


def without(*names):
    """Return an edit of the state after which these nodes have no config."""
    return lambda state: replace(state, nodes={it: state.nodes[it] for it in state.nodes.keys() - names})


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


def test_two_nodes_cannot_share_a_machine():
    create_once = cache(server)
    with pytest.raises(pulumi.RunError, match=r"nodes\[1\].*is also the machine of another node"):
        preview(lambda _: create_once("shared"))


def test_entry_with_a_count_cannot_have_a_machine():
    def program():
        topology = small_cluster("bare-metal")
        topology["nodes"][1] |= {"machine": server("worker"), "count": 2}
        ts.Cluster("main", ts.ClusterArgs(topology))

    with pytest.raises(pulumi.RunError, match="give each node an entry without `count`"):
        run_program(program, preview=True)


@pytest.mark.parametrize("topology", [small_cluster("proxmox"), migration_topology()], ids=["proxmox", "kubeadm"])
def test_machine_needs_bare_metal_and_no_migration(topology):
    machine = Mock(pulumi_resource_name="server")
    given = SimpleNamespace(machines={topology["nodes"][0]["name"]: machine})
    with pytest.raises(pulumi.RunError, match="needs the platform bare-metal, and no section `kubeadm`"):
        own_parts.check_machines(given, None, load(topology), DeployedState())


def test_child_of_a_machine_is_not_held():
    def create(name):
        machine = server(name)
        pulumi.CustomResource("any:index:Volume", name, {}, pulumi.ResourceOptions(parent=machine))
        return machine

    assert not preview(create)["Volume", "small-worker"].hooks.before_update


def test_new_machine_keeps_the_options_of_the_program():
    machine = preview(partial(server, delete_before_replace=True, ignore_changes=["image"]))["Server", "small-worker"]
    assert machine.deleteBeforeReplace and list(machine.ignoreChanges) == ["image"]


def test_held_machine_does_not_hang_a_program_that_ends_early():
    with pytest.raises(pulumi.RunError, match="creates no Cluster"):
        run_program(lambda: server("alone"), preview=True)
    with pytest.raises(pulumi.RunError, match="nonsense"):
        preview(nonsense=1)


def test_machine_whose_input_fails_does_not_hang_the_cluster():
    def fail(_):
        raise pulumi.RunError("no such image")

    def create(name):
        image = pulumi.Output.from_input(name).apply(fail)
        return pulumi.CustomResource("any:index:Server", name, {"image": image}, ts.machine_options())

    with pytest.raises(pulumi.RunError, match="no such image"):
        preview(create)


def test_error_after_a_machines_step_does_not_claim_that_nothing_has_changed(monkeypatch):
    monkeypatch.setattr(
        planning, "current_program", lambda: ProgramRegistry(machines=SimpleNamespace(has_changed=True))
    )
    assert "only the program's machines were changed" in str(planning.validation_error(["wrong"]))


@pytest.mark.parametrize("is_late", [False, True])
def test_machine_of_no_node_is_rejected(is_late):
    def program():
        early = None if is_late else server("forgotten")
        ts.Cluster("main", ts.ClusterArgs(small_cluster("bare-metal")))
        return early or server("forgotten")

    problem = "is created after the cluster" if is_late else "is no node's machine"
    with pytest.raises(pulumi.RunError, match=rf"Server forgotten: has machine_options\(\), but {problem}"):
        run_program(program, preview=True)


@pytest.fixture
def small_state(monkeypatch):
    """The Memberships of a deployed cluster, each with its machine."""
    resources = deployed_resources(make_plan(small_cluster("bare-metal"), patches=ROOT / "patches"))
    memberships = [entry for entry in resources if entry["type"] == tokens.MEMBERSHIP]
    for entry in memberships:
        entry["inputs"] = {"machine": "1", "machineUrn": "urn:pulumi:a::b::any:index:Server::any"}
    monkeypatch.setattr(StateReader, "resources", resources)


def test_node_cannot_lose_the_link_to_its_machine(small_state):
    with pytest.raises(pulumi.RunError, match="could delete the machine of small-controlplane without a drain"):
        run_program(lambda: ts.Cluster("main", ts.ClusterArgs(small_cluster("bare-metal"))), preview=True)


@pytest.mark.parametrize("renamed", [[], [{"name": "other"}]], ids=["dropped", "renamed"])
def test_missing_entry_is_rejected_before_any_machine_is_registered(small_state, monkeypatch, renamed):
    monkeypatch.setattr(own_parts.MachineSteps, "run", steps := AsyncMock())
    control_plane, worker = small_cluster("bare-metal")["nodes"]
    nodes = [control_plane, *(worker | entry for entry in renamed)]

    def program():
        entries = [node | {"machine": server(node["name"])} for node in nodes]
        ts.Cluster("main", ts.ClusterArgs(small_cluster("bare-metal") | {"nodes": entries}))

    with pytest.raises(pulumi.RunError, match=r'small-worker is missing, .* add `"retire": True`'):
        run_program(program, preview=True)
    steps.assert_not_called()


@pytest.fixture
def stack(monkeypatch):
    return OwnStack(monkeypatch)


@ALL_MODES
@BOTH_ORDERS
@pytest.mark.parametrize(
    "change",
    [{"image": "second"}, {"disk": "second"}, {"name": "renamed"}, {"pool": True}],
    ids=lambda it: next(iter(it)),
)
def test_change_replaces_no_machine_that_is_not_named(stack, preview, is_deleted_first, change):
    stack.change(FIRST, delete_before_replace=is_deleted_first, **change)
    error = stack.run(preview=preview)
    assert f"would replace the machine of {FIRST}" in error and f"`talos-stacks replace {FIRST}`" in error
    assert stack.events == []

    assert stack.run(replace=[FIRST]) == ""
    is_deleted = is_deleted_first and change.keys() <= {"image", "disk"}
    assert stack.events == [*([f"delete {FIRST}"] * is_deleted), f"create {FIRST}"]
    assert (stack.result.new_machines, stack.result.lost_machines) == ({FIRST}, {FIRST} if is_deleted else set())


@pytest.mark.parametrize(
    "change", [{"image": "second"}, {"disk": "second"}, {"pool": True}], ids=lambda it: next(iter(it))
)
def test_suggested_command_replaces_all_changed_machines(stack, change):
    stack.change(FIRST, SECOND, **change)
    error = stack.run(preview=True)
    assert f"`talos-stacks replace {FIRST} {SECOND}`" in error and error.count("would replace") == 1
    assert stack.run(replace=[FIRST, SECOND]) == ""
    assert sorted(stack.events) == [f"create {FIRST}", f"create {SECOND}"]


def test_suggested_command_leaves_out_a_node_that_has_never_joined(stack):
    stack.change(FIRST, SECOND, image="second")
    stack.edit_state = without(SECOND)
    assert f"`talos-stacks replace {FIRST}`" in stack.run(preview=True)


def test_fixed_address_is_no_obstacle_for_a_machine_that_is_deleted_first(stack):
    stack.change(FIRST, image="second", address="127.0.10.21", delete_before_replace=True)
    error = stack.run(preview=True)
    assert f"`talos-stacks replace {FIRST}`" in error and "keeps its address" not in error


def test_suggested_commands_replace_machines_that_are_deleted_first(stack):
    stack.change(FIRST, SECOND, image="second", delete_before_replace=True)
    assert f"`talos-stacks replace {FIRST}`, then `talos-stacks replace {SECOND}`" in stack.run(preview=True)
    assert stack.run(replace=[FIRST]) == ""
    assert stack.events == [f"delete {FIRST}", f"create {FIRST}"]
    assert "changes to the other machines wait for the next update" in stack.notes[-1]

    stack.rejoin(FIRST)
    assert f"`talos-stacks replace {SECOND}`" in stack.run(preview=True)
    assert stack.run(replace=[SECOND]) == ""
    assert stack.events[2:] == [f"delete {SECOND}", f"create {SECOND}"]


def test_new_disk_of_another_machine_is_not_postponed(stack):
    """Pulumi would delete the old disk while that machine uses it."""
    stack.change(FIRST, SECOND, disk="second")
    error = stack.run(replace=[FIRST], preview=True)
    assert f"would replace the machine of {SECOND}," in error and f"`talos-stacks replace {FIRST} {SECOND}`" in error


@pytest.mark.parametrize("is_reverted", [False, True])
def test_unfinished_replacement_continues_only_if_it_is_named_again(stack, is_reverted):
    stack.change(FIRST, image="second")
    assert stack.run(replace=[FIRST]) == ""  # The node never moves to that machine.
    stack.change(FIRST, image="first" if is_reverted else "second")
    error = stack.run()
    assert ("would replace" if is_reverted else "an unfinished update has created a new machine") in error
    assert stack.events == [f"create {FIRST}"]

    assert stack.run(targets=[stack.memberships[FIRST]["urn"]]) == ""
    assert stack.result.new_machines == {FIRST} and len(stack.events) == 1 + is_reverted


def test_alias_keeps_a_machine_under_a_new_parent(stack):
    stack.change(FIRST, pool=True, has_alias=True, delete_before_replace=True)
    assert stack.run() == ""
    assert stack.events == stack.notes == [] and not stack.result.new_machines


def test_nodes_cannot_swap_their_machines(stack):
    stack.change(FIRST, name=SECOND, size="large")
    stack.change(SECOND, name=FIRST)
    assert re.search(r"nodes\[\d\].*machine.*is the machine that runs", stack.run())
    assert stack.events == []


@pytest.mark.parametrize("key", ["image", "bootDisk"])
def test_new_boot_image_changes_only_machines_that_have_not_joined(stack, key):
    stack.change(FIRST, SECOND, boots=key, talos=DEFAULT["talos"])
    stack.deploy()
    stack.change(FIRST, SECOND, talos=NEXT_TALOS_PATCH)
    stack.edit_state = without(SECOND)
    assert stack.run() == ""
    assert stack.events == [f"create {SECOND}"]

    assert stack.run(replace=[FIRST]) == ""
    assert NEXT_TALOS_PATCH in str(stack.machines[stack.urn(FIRST)]["inputs"][key])


def test_machine_of_a_node_that_was_reset_keeps_its_data_disks(stack):
    stack.change(FIRST, image="second")
    stack.edit_state = lambda state: replace(state, reset_nodes={FIRST})
    assert f"would replace the machine of {FIRST}" in stack.run()


@pytest.mark.parametrize("is_leaving", [True, False])
def test_machine_without_a_config_stays_only_after_a_failed_retirement(stack, is_leaving):
    stack.change(FIRST, image="second")
    begun = BegunUpdate({FIRST: Targets(is_leaving=is_leaving)}, is_unfinished=True)
    stack.edit_state = lambda state: replace(without(FIRST)(state), begun=begun)
    assert (f"would replace the machine of {FIRST}" in stack.run()) is is_leaving


def test_entry_may_go_once_the_state_has_no_config_of_its_node():
    state = DeployedState(own_machines={"gone"})
    assert own_parts.check_machines(SimpleNamespace(machines={}), None, lab_plan().topology, state) is None


def test_retiring_node_gets_no_new_machine(stack):
    stack.change(FIRST, image="second", retire=True)
    error = stack.run(preview=True)
    assert "has `retire`, but its machine would be replaced" in error and "talos-stacks replace" not in error


@BOTH_ORDERS
def test_machine_is_corrected_before_the_bootstrap(stack, is_deleted_first):
    stack.change(CONTROL_PLANE, image="second", delete_before_replace=is_deleted_first)
    stack.edit_state = lambda state: replace(state, is_bootstrapped=False)
    assert stack.run() == ""
    assert stack.events == [*([f"delete {CONTROL_PLANE}"] * is_deleted_first), f"create {CONTROL_PLANE}"]


def test_lost_machine_is_recreated_despite_a_pending_change(stack):
    stack.change(FIRST, SECOND, image="second", delete_before_replace=True)
    stack.lose(FIRST)
    assert stack.run() == ""
    assert stack.events == [f"create {FIRST}"] and stack.result.lost_machines == {FIRST}


@ALL_MODES
@pytest.mark.parametrize("is_lost", [False, True])
def test_machine_is_not_deleted_while_another_node_lacks_its_machine(stack, preview, is_lost):
    stack.change(FIRST, SECOND, delete_before_replace=True)
    if is_lost:
        stack.lose(FIRST)
    assert "only one machine per update" in stack.run(replace=[SECOND] if is_lost else [FIRST, SECOND], preview=preview)
    assert not [event for event in stack.events if event.startswith("delete")]


@pytest.fixture
def deletion_and_update(stack):
    """A new disk size of the second machine cannot be postponed."""
    stack.change(FIRST, delete_before_replace=True)
    stack.change(SECOND, volume="larger")
    return stack


def test_machine_is_not_updated_while_another_is_deleted(deletion_and_update):
    stack = deletion_and_update
    assert stack.run(replace=[FIRST]) == ""
    assert len(stack.machines) == len(stack.releases) and not any(stack.releases.values())


def test_no_machine_changes_after_one_has_failed(deletion_and_update):
    stack = deletion_and_update
    stack.failing = {FIRST, SECOND}
    assert "its machine has failed, so no further node was changed" in stack.run(replace=[FIRST])
    assert len({event.split()[1] for event in stack.events}) == 1


def test_updated_machine_is_drained_first_and_confirmed_last(stack):
    stack.change(FIRST, size="large")
    assert stack.run() == ""
    assert stack.events == [f"drain {FIRST}", f"update {FIRST}", f"wait {FIRST}"]

    stack.gates.confirm.side_effect = OperationError("web has lost a pod")
    assert stack.run() == "web has lost a pod"


def test_failed_update_is_passed_to_the_gates(stack):
    stack.change(FIRST, size="large")
    stack.failing = {FIRST}
    assert "its machine has failed" in stack.run()
    assert stack.events == [f"drain {FIRST}", f"update {FIRST}", f"stop {FIRST}"]


def test_machine_is_not_updated_if_its_gates_fail(stack):
    stack.change(FIRST, size="large")
    stack.gates.begin.side_effect = OperationError("the drain is blocked")
    assert "the drain is blocked" in stack.run()
    assert stack.events == []


@pytest.mark.parametrize("is_failing", [False, True])
@pytest.mark.parametrize("state", [{"is_bootstrapped": False}, {"reset_nodes": {FIRST}}], ids=["new cluster", "reset"])
def test_machine_whose_node_does_not_run_passes_no_gate(stack, state, is_failing):
    stack.change(FIRST, size="large")
    stack.edit_state = lambda it: replace(it, **state)
    stack.failing = {FIRST} if is_failing else set()
    assert bool(stack.run()) is is_failing
    assert stack.events == [f"update {FIRST}"]
    asked = [node.name for call in stack.gates.find_unhealthy.call_args_list for node in call.args[0]]
    assert FIRST not in asked and stack.create_gates.called is ("reset_nodes" in state)


def test_preview_announces_a_drain_and_contacts_no_node(stack, tmp_path, monkeypatch):
    request_report(tmp_path, monkeypatch)
    stack.change(FIRST, size="large")
    assert stack.run(preview=True) == ""
    assert list(reported().machine_updates) == [FIRST]
    assert not stack.create_gates.called and not stack.held.has_changed
    assert stack.run() == "" and stack.held.has_changed


def test_unhealthy_node_gets_its_change_first(stack, monkeypatch):
    monkeypatch.setattr(own_parts, "HEAD_START", None)
    stack.gates.find_unhealthy.return_value = {SECOND}
    stack.change(FIRST, SECOND, size="large")
    assert stack.run() == ""
    assert stack.events == [f"{step} {name}" for name in (SECOND, FIRST) for step in ("drain", "update", "wait")]
    assert list(stack.releases.values())[:2] == [0, 0]


def test_unhealthy_node_does_not_hold_back_a_machine_that_its_own_depends_on(stack, monkeypatch):
    monkeypatch.setattr(own_parts, "HEAD_START", 0)
    stack.gates.find_unhealthy.return_value = {SECOND}
    stack.change(FIRST, SECOND, size="large")
    stack.change(SECOND, after=FIRST)
    assert stack.run() == ""
    assert [event for event in stack.events if "update" in event] == [f"update {FIRST}", f"update {SECOND}"]


@pytest.mark.parametrize("key", ["hold", "retire"])
def test_machine_of_a_frozen_node_is_not_updated(stack, key):
    stack.change(FIRST, size="large", **{key: True})
    assert f"has `{key}`, but its machine would be updated" in stack.run()
    assert stack.events == []


def test_gates_do_not_wait_for_a_machine_that_was_deleted(stack):
    stack.change(FIRST, delete_before_replace=True)
    assert stack.run(replace=[FIRST]) == ""
    assert stack.create_gates.call_args.args[-1] == {FIRST}


def test_machine_of_a_node_that_has_left_is_replaced_without_being_named(stack):
    stack.change(FIRST, image="second", hold=True)
    stack.memberships[FIRST]["pendingReplacement"] = True
    assert stack.run() == ""
    assert stack.events == [f"create {FIRST}"] and stack.result.lost_machines == {FIRST}


def test_new_node_cannot_take_the_machine_of_another(stack):
    stack.change(FIRST, name="other")
    stack.change(SECOND, name=FIRST, size="large")
    stack.memberships[SECOND]["type"] = "any:index:Other"
    assert f"is the machine that runs {FIRST}" in stack.run(preview=True)


def test_preview_finds_a_kept_address_in_an_output_of_the_machine(stack):
    stack.change(FIRST, address=lambda machine: machine.urn.apply(lambda _: asyncio.sleep(0.01, "127.0.10.21")))
    assert stack.run(preview=True) == ""
    assert "keeps its address" in stack.run(preview=True, replace=[FIRST])


def test_machine_that_is_deleted_first_may_keep_the_address_of_the_endpoint(stack):
    stack.change(CONTROL_PLANE, address="127.0.10.5", delete_before_replace=True)
    stack.edit_state = lambda state: replace(state, member_addresses={CONTROL_PLANE: "127.0.10.5"})
    assert stack.run(replace=[CONTROL_PLANE]) == ""
    assert stack.events == [f"delete {CONTROL_PLANE}", f"create {CONTROL_PLANE}"]


def test_machine_that_is_gone_may_get_its_address_again(stack):
    stack.change(FIRST, address="127.0.10.21")
    stack.lose(FIRST)
    assert stack.run() == ""
    assert stack.events == [f"create {FIRST}"]


def test_unnamed_replacement_of_a_resumed_update_fails_its_preview(stack):
    assert stack.run(replace=[FIRST]) == ""
    assert "an unfinished update has created a new machine" in stack.run(preview=True)


def test_first_link_to_a_machine_replaces_nothing(stack):
    stack.memberships[FIRST] |= {"inputs": {}, "outputs": {"node": FIRST}, "replaceWith": []}
    assert stack.run() == ""
    assert stack.events == [] and not stack.result.new_machines


def test_tainted_membership_names_its_node(stack):
    stack.change(FIRST, image="second")
    stack.memberships[FIRST]["taint"] = True
    assert stack.run() == ""
    assert stack.events == [f"create {FIRST}"]


def test_input_that_was_removed_waits_for_the_update_after_a_replacement(stack):
    stack.change(SECOND, size=None)
    assert stack.run(replace=[FIRST]) == ""
    assert stack.events == [f"create {FIRST}"]


@pytest.mark.parametrize(
    ("old", "new", "is_harmless"),
    [
        ({"size": 1}, {"size": 1, "tags": ["a"], DEFAULTS: ["tags"]}, True),
        ({"size": 1}, {"size": 1}, False),  # The provider has found a difference that the inputs do not show.
        (None, {"tags": ["a"]}, False),
        ({"tags": ["a"]}, None, True),
    ],
)
def test_update_stops_no_machine_only_if_it_is_known_to_change_labels(old, new, is_harmless):
    assert own_parts._changes_only_labels(SimpleNamespace(old_inputs=old, new_inputs=new)) is is_harmless


@pytest.mark.parametrize(
    ("name", "change", "state", "message"),
    [
        (FIRST, {"address": "127.0.10.21"}, None, "delete_before_replace=True"),
        (FIRST, {"nics": [{"ip": "127.0.10.21/24"}]}, None, "delete_before_replace=True"),
        (FIRST, {"hold": True}, None, "has `hold`, but its machine would be replaced"),
        (FIRST, {"hold": True, "delete_before_replace": True}, None, "has `hold`, but its machine would be replaced"),
        (FIRST, {}, lambda it: replace(it, own_machines=set()), "in an update of its own"),
        (CONTROL_PLANE, {"delete_before_replace": True}, without(*CONTROL_PLANES[1:]), "is the only control plane"),
        (CONTROL_PLANE, {}, lambda it: replace(it, member_addresses={CONTROL_PLANE: "127.0.10.5"}), "endpoint"),
    ],
)
def test_replacement_that_the_cluster_cannot_take_is_rejected(stack, name, change, state, message):
    stack.change(name, **change)
    stack.edit_state = state or stack.edit_state
    assert message in stack.run(replace=[name])
    assert stack.events == []


@pytest.mark.parametrize("is_resumed", [False, True])
def test_partial_update_replaces_no_machine(stack, monkeypatch, is_resumed):
    if is_resumed:
        assert stack.run(replace=[FIRST]) == ""
    monkeypatch.setattr(own_parts, "is_partial_update", lambda _: True)
    assert "omit --target" in stack.run(targets=[stack.memberships[FIRST]["urn"] if is_resumed else stack.urn(FIRST)])


@pytest.mark.parametrize(
    ("change", "is_drained"),
    [({"labels": {"a": "b"}}, False), ({"size": "large"}, True), ({"labels": {"a": "b"}, "size": None}, True)],
)
def test_only_a_change_of_labels_needs_no_drain(stack, change, is_drained):
    stack.change(FIRST, **change)
    assert stack.run(preview=True) == ""
    assert bool(stack.notes) is is_drained
    stack.change(FIRST, hold=True)
    assert bool(stack.run(preview=True)) is is_drained


async def test_configured_machine_is_no_successor():
    rollout = AsyncMock(**{"probe.wait_for_response.return_value": False})
    with pytest.raises(pulumi.RunError, match="already has a machine config"):
        await Rollout.check_new_machine(rollout, lab_plan().topology.workers[0])


async def test_successor_must_fit_its_config():
    rollout, node = AsyncMock(), lab_plan().topology.workers[0]
    await Rollout.check_new_machine(rollout, node)
    rollout._gates.hardware.check.assert_awaited_once_with(node, is_new=True)


@pytest.mark.parametrize("is_lost", [False, True])
async def test_old_machine_leaves_only_after_the_checks_of_its_successor_and_of_the_drains(is_lost, monkeypatch):
    monkeypatch.setattr(pulumi.Output, "from_input", lambda coroutine: coroutine)
    monkeypatch.setattr(pulumi.runtime, "is_dry_run", lambda: False)
    plan, lost = lab_plan(), {CONTROL_PLANE} if is_lost else set()
    state = replace(read_state(deployed_resources(plan)), new_machines={CONTROL_PLANE}, lost_machines=lost)
    rollout = AsyncMock(registry=SimpleNamespace(machines={CONTROL_PLANE: Mock(resources=[Mock()])}))
    await NodeOrder(plan, rollout, state, {CONTROL_PLANE}).membership_dependencies(plan.topology.node(CONTROL_PLANE))
    checks = [name for name, _, _ in rollout.mock_calls if name.startswith("check_")]
    assert checks == [*(() if is_lost else ("check_new_machine",)), "check_drains"]


async def test_failed_step_keeps_the_old_machines(monkeypatch):
    monkeypatch.setattr(pulumi.Output, "from_input", lambda coroutine: coroutine)
    monkeypatch.setattr(pulumi.runtime, "is_dry_run", lambda: False)
    monkeypatch.setattr(machines, "revert_removals", AsyncMock())
    change = SimpleNamespace(deployed=DeployedState(new_machines={"cp-1"}))
    failed = AsyncMock(**{"future.return_value": None})  # as with --continue-on-error
    with pytest.raises(pulumi.RunError, match="the old machines were kept"):
        await machines.finish_update(change, AsyncMock(owed_hooks=None), AsyncMock(), failed)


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
    assert NodeTrust(topology, state).replaced == state.new_machines
    assert not pending_moves(topology, state)
    assert [(str(it.address), it.retire) for it in state.old_control_planes(topology)] == [("127.0.10.11", True)]
