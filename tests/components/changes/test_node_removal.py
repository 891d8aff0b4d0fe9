"""A preview tells what happens to a machine that Pulumi is going to replace."""

from types import SimpleNamespace

import pytest
from talos_stacks.components.changes.nodes import describe_replacement, replacement_hooks

from talos_stacks.topology import load
from tests.components.rollout.support import CONTROL_PLANES, WORKERS, lab_topology
from tests.topology.stacks import valid


@pytest.mark.parametrize(("is_preview", "reported"), [(True, [WORKERS[0]]), (False, [])])
async def test_only_a_membership_in_the_state_is_reported_as_replaced(monkeypatch, is_preview, reported):
    lines = []
    monkeypatch.setattr("pulumi.resource_hooks.register_resource_hook", lambda _: None)
    monkeypatch.setattr("pulumi.runtime.is_dry_run", lambda: is_preview)
    monkeypatch.setattr("pulumi.log.info", lines.append)
    topology = lab_topology()
    (hook,) = replacement_hooks(topology, existing=[WORKERS[0]]).before_create
    for name in WORKERS:
        await hook(SimpleNamespace(name=name))
    assert lines == [describe_replacement(topology, name) for name in reported]


def test_without_a_drain_only_a_control_plane_gets_the_time_of_talos_to_evict_its_pods():
    topology = lab_topology(rollout={"drain": {"timeout": 0}})
    assert "300 s" in describe_replacement(topology, CONTROL_PLANES[0])
    assert "300 s" not in describe_replacement(topology, WORKERS[0])


def test_first_talos_node_of_a_migration_is_not_called_the_only_control_plane():
    topology = load(valid("kubeadm", lambda raw: raw["kubeadm"].update(upTo="cp-1"))).without_inactive_nodes()
    assert "control planes left in the stack: 2" in describe_replacement(topology, "cp-1")


def test_report_runs_in_a_preview_and_never_fails_an_update(monkeypatch):
    monkeypatch.setattr("pulumi.resource_hooks.register_resource_hook", lambda _: None)
    (hook,) = replacement_hooks(lab_topology(), existing=[]).before_create
    assert hook.opts.on_dry_run and hook.opts.ignore_errors
