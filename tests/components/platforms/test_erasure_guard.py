"""An update deletes or replaces only the VMs and volumes that its plan listed."""

import asyncio
from contextlib import nullcontext
from types import SimpleNamespace

import pulumi
import pytest
from talos_stacks.components.nodes.guards import ErasureGuard
from talos_stacks.components.state.migrations import StateReader

from talos_stacks.core import tokens
from talos_stacks.core.internal_variables import CONFIRMED_ERASURES
from talos_stacks.engine import invocation
from talos_stacks.state import StateResource, urn_name
from talos_stacks.state.erasures import storage_key
from talos_stacks.state.scaleway import successor_name
from tests.components.mocked import requests
from tests.components.stored_state import reading
from tests.e2e.support.small import small_cluster
from tests.state.entries import resource

NODE = resource(tokens.OPENSTACK_NODE, "small-worker")
KUBECONFIG = resource(tokens.KUBECONFIG, "kubeconfig")


def part(kind, name, *sources):
    dependencies = {"input": [source["urn"] for source in sources]}
    return resource(kind, name, NODE["type"], id=f"id-{name}", propertyDependencies=dependencies) | {
        "parent": NODE["urn"]
    }


PORT = part("openstack:networking/port:Port", "port")
VOLUME = part("openstack:blockstorage/volume:Volume", "data")
VM = part(tokens.OPENSTACK_SERVER, "small-worker", PORT, VOLUME)
STATE = [NODE, PORT, VOLUME, VM]


@pytest.fixture
def confirm(monkeypatch):
    """Set the resources whose erasure the plan has listed."""

    def listed(*entries):
        monkeypatch.setenv(CONFIRMED_ERASURES, " ".join(storage_key(StateResource.of(entry)) for entry in entries))

    listed()
    return listed


@pytest.fixture
def hooks(confirm, monkeypatch):
    """The hooks that are registered with Pulumi."""
    registered = []

    def register(hook, name, callback):
        hook.name = name
        hook.callback = callback
        registered.append(hook)

    monkeypatch.setattr(pulumi.ResourceHook, "__init__", register)
    monkeypatch.setattr(pulumi, "get_stack", lambda: "lab")
    monkeypatch.setattr(invocation, "invocations", lambda _: [])
    return registered


def update(state, declared, **options):
    """Register resources that delete before they replace, and return the options that each ends up with."""
    guard = ErasureGuard(state)
    opts = pulumi.ResourceOptions(delete_before_replace=True, **options)
    arguments = (pulumi.ResourceTransformationArgs(None, it["type"], urn_name(it["urn"]), {}, opts) for it in declared)
    results = [*map(guard.transform, arguments)]
    guard.check_deletions()
    return [result.opts if result else opts for result in results]


def test_program_fails_unless_it_keeps_an_unlisted_volume_or_the_plan_lists_it(confirm, monkeypatch):
    monkeypatch.setattr(StateReader, "read_during", reading([VOLUME, VM]))
    options = {"secrets": {"openstackSecret": "secret"}, "preview": True}
    with pytest.raises(pulumi.RunError, match="id-data"):
        requests(small_cluster("openstack"), **options)
    confirm(VOLUME)
    assert not requests(small_cluster("openstack"), **options)["Instance", "small-worker"].deleteBeforeReplace


@pytest.mark.parametrize(("listed", "unlisted", "kind"), [(VM, VOLUME, "volume data"), (VOLUME, VM, "VM")])
def test_deletion_that_the_plan_did_not_list_fails_the_program(hooks, confirm, listed, unlisted, kind):
    confirm(listed, unlisted | {"id": "its predecessor"})
    with pytest.raises(pulumi.RunError, match=f"small-worker.*{kind}.*{unlisted['id']}") as error:
        update(STATE, [])
    assert listed["id"] not in str(error.value)
    confirm(listed, unlisted)
    assert update(STATE, []) == []


def test_superseded_vm_must_be_listed_although_its_successor_is_declared(hooks, confirm):
    old = VM | {"id": "id-old", "delete": True}
    confirm(VM, VOLUME)
    with pytest.raises(pulumi.RunError, match="id-old"):
        update([*STATE, old], STATE)
    assert hooks == []


@pytest.mark.parametrize("mark", ["retainOnDelete", "external", "pendingReplacement"])
def test_entry_whose_deletion_erases_nothing_needs_no_confirmation(hooks, mark):
    assert update([VM | {mark: True}], []) == []


def test_update_with_targets_may_leave_out_a_vm(hooks, monkeypatch):
    monkeypatch.setenv("PULUMI_OPTION_TARGET", PORT["urn"])
    assert update(STATE, []) == []


def test_update_without_a_list_may_erase_anything(hooks, monkeypatch):
    monkeypatch.delenv(CONFIRMED_ERASURES)
    assert (update(STATE, []), hooks) == ([], [])


@pytest.mark.parametrize(("declared", "forgotten"), [([], NODE), ([NODE], VM)])
def test_vm_of_an_unfinished_import_is_not_deleted_even_if_it_is_listed(hooks, confirm, declared, forgotten):
    confirm(VM)
    state = [NODE, VM | {"protect": True}]
    with pytest.raises(pulumi.RunError) as error:
        update(state, declared)
    assert f"state delete '{forgotten['urn']}'" in str(error.value)
    assert len(update([*state, KUBECONFIG], declared)) == len(declared)


def test_unlisted_replacement_fails_before_anything_is_deleted(hooks, confirm):
    confirm(VOLUME)
    drain = pulumi.ResourceHook("drain", print)
    node, port, volume, vm = update(STATE, STATE, hooks=pulumi.ResourceHookBinding(before_create=[drain]))
    assert [opts.delete_before_replace for opts in (node, port, volume, vm)] == [True, False, True, False]
    guard, *later = vm.hooks.before_create
    assert later == port.hooks.before_create == [drain]
    with pytest.raises(pulumi.RunError, match=VM["id"]):
        asyncio.run(guard.callback(SimpleNamespace(type=VM["type"], name="small-worker")))


def test_source_that_is_already_deleted_keeps_its_options(hooks):
    port, _ = update([PORT | {"pendingReplacement": True}, VM], [PORT, VM])
    assert port.delete_before_replace


def test_saved_plan_keeps_the_options_but_not_an_unlisted_deletion(hooks, monkeypatch):
    monkeypatch.setenv("PULUMI_OPTION_PLAN", "plan.json")
    assert all(opts.delete_before_replace for opts in update(STATE, STATE)) and hooks == []
    with pytest.raises(pulumi.RunError, match=VM["id"]):
        update(STATE, [VOLUME])


@pytest.mark.parametrize(("guarded", "successor"), [(VOLUME, None), (VOLUME, VOLUME), (VM, VM)])
def test_confirmed_deletion_of_data_passes_only_for_a_volume_with_a_successor(hooks, confirm, guarded, successor):
    confirm(guarded)
    guard = ErasureGuard([guarded], [item := StateResource.of(guarded)])
    if successor:
        options = pulumi.ResourceOptions()
        guard.transform(pulumi.ResourceTransformationArgs(None, item.type, successor_name(item), {}, options))
    with nullcontext() if successor is VOLUME else pytest.raises(pulumi.RunError, match="because it may hold data"):
        guard.check_deletions()
