"""When an update takes its etcd snapshot, and what it does if it cannot."""

from types import SimpleNamespace
from unittest.mock import AsyncMock, Mock

import pulumi
import pytest
from talos_stacks.components.changes.irreversible_steps import KUBERNETES_UPGRADE, MIGRATION, TALOS_UPGRADE
from talos_stacks.components.rollout import etcd_backup
from talos_stacks.components.runtime.registry import ProgramRegistry

from talos_stacks.components import cluster
from talos_stacks.deployed.state import AppliedConfig, DeployedState
from talos_stacks.health.polling import WaitOptions
from talos_stacks.lifecycle.node.spec import NodeRef
from talos_stacks.lifecycle.snapshots import precaution
from talos_stacks.lifecycle.snapshots.errors import NoHealthyVoterError, SnapshotError, UnreachableError
from talos_stacks.machinery import generate_secrets
from tests.components.mocked import requests
from tests.components.rollout.support import CREDENTIALS, lab_topology
from tests.e2e.support.small import small_cluster
from tests.topology.stacks import valid

REMOVAL = "removal of cp-3"
ETCD_DOWN = NoHealthyVoterError("etcd has no healthy voter")
NODES = {
    name: AppliedConfig(f"::::::{name}", address, f"version: v1alpha1\nmachine:\n    type: {role}\n")
    for name, address, role in (("cp-1", "192.0.2.11", "controlplane"), ("worker-1", "192.0.2.21", "worker"))
}


@pytest.fixture
def update(monkeypatch):
    program, update = ProgramRegistry(), SimpleNamespace(snapshot=AsyncMock(), warnings=[], is_preview=False)
    monkeypatch.setattr(etcd_backup, "current_program", lambda: program)
    monkeypatch.setattr(precaution, "take_snapshot", update.snapshot)
    monkeypatch.setattr(precaution, "RETRY_DELAYS", (0, 0))
    monkeypatch.setattr("pulumi.log.warn", update.warnings.append)
    monkeypatch.setattr("pulumi.runtime.is_dry_run", lambda: update.is_preview)
    monkeypatch.setattr("pulumi.resource_hooks.register_resource_hook", lambda _: None)
    return update


def topology_of(*, has_backup: bool):
    return lab_topology(backup=valid("kubeadm")["backup"]) if has_backup else lab_topology()


async def pass_gate(step: str, *, has_backup: bool = True) -> None:
    topology = topology_of(has_backup=has_backup)
    await etcd_backup.back_up_etcd(topology, topology.controlplanes, CREDENTIALS, WaitOptions(), before=step)


async def run(*steps: str, has_backup: bool = True, cas: int = 1) -> None:
    """Start an update, and pass the gate of its Kubernetes resource."""
    topology = topology_of(has_backup=has_backup)
    state = DeployedState(nodes=NODES, rotated_talos_cas=[generate_secrets("v1.6").os for _ in range(cas)])
    await etcd_backup.protect_steps(steps, topology, state)
    if gate := etcd_backup.kubernetes_snapshot_gate(steps, topology, state, pulumi.Output.from_input(CREDENTIALS)):
        await gate.before_update[0](None)


@pytest.mark.parametrize("steps", [[KUBERNETES_UPGRADE], [REMOVAL], [REMOVAL, KUBERNETES_UPGRADE]])
async def test_update_takes_one_snapshot(update, steps):
    await run(*steps)
    assert (update.snapshot.await_count, update.warnings) == (1, [])
    assert update.snapshot.await_args.args[1] == [NodeRef("cp-1", "192.0.2.11")]


@pytest.mark.parametrize("step", [TALOS_UPGRADE, MIGRATION])
async def test_step_with_a_gate_takes_its_snapshot_at_the_first_gate(update, step):
    await run(step)
    update.snapshot.assert_not_awaited()
    await pass_gate(step)
    await pass_gate(step)
    update.snapshot.assert_awaited_once()


async def test_upgrade_that_the_state_does_not_show_warns_once_of_a_missing_backup(update):
    await pass_gate(TALOS_UPGRADE, has_backup=False)
    await pass_gate(TALOS_UPGRADE, has_backup=False)
    (warning,) = update.warnings
    assert "`backup`" in warning


async def test_stack_without_backup_has_no_gate_and_takes_no_snapshot(update, tmp_path):
    topology = lab_topology()
    credentials = pulumi.Output.from_input(CREDENTIALS)
    assert etcd_backup.kubernetes_snapshot_gate([KUBERNETES_UPGRADE], topology, DeployedState(), credentials) is None
    assert not await precaution.snapshot_before(REMOVAL, topology, [], [CREDENTIALS], tmp_path, WaitOptions())
    update.snapshot.assert_not_awaited()


async def test_talos_upgrade_that_repairs_etcd_takes_the_snapshot_at_the_next_gate(update):
    update.snapshot.side_effect = [ETCD_DOWN, ETCD_DOWN, "stored"]
    await pass_gate(TALOS_UPGRADE)
    await pass_gate(TALOS_UPGRADE)
    assert update.snapshot.await_count == 3


@pytest.mark.parametrize(("error", "fix"), [(ETCD_DOWN, "repair"), (UnreachableError("no route"), "connection")])
async def test_migration_does_not_start_without_a_snapshot(update, error, fix):
    update.snapshot.side_effect = error
    with pytest.raises(SnapshotError, match=fix):
        await pass_gate(MIGRATION)


async def test_preview_takes_no_snapshot_and_warns_of_a_missing_backup(update):
    update.is_preview = True
    await run(REMOVAL)
    await run(has_backup=False)
    await run(TALOS_UPGRADE, REMOVAL, has_backup=False)
    (warning,) = update.warnings
    assert warning.startswith("no etcd snapshot is taken before the Talos upgrade and the removal of cp-3, because")
    update.snapshot.assert_not_awaited()


async def test_failed_etcd_stops_a_kubernetes_upgrade_but_no_repair(update):
    update.snapshot.side_effect = ETCD_DOWN
    await run(REMOVAL)
    assert "the removal of cp-3 continues without an etcd snapshot" in update.warnings[0]
    with pytest.raises(SnapshotError, match="the Kubernetes upgrade needs an etcd snapshot first"):
        await run(REMOVAL, KUBERNETES_UPGRADE)


async def test_snapshot_is_retried_with_each_ca_of_an_unfinished_rotation(update):
    update.snapshot.side_effect = [ETCD_DOWN, ETCD_DOWN, ETCD_DOWN, "stored"]
    await run(REMOVAL, cas=2)
    assert len({call.args[2].crt for call in update.snapshot.await_args_list}) == 2 and not update.warnings


@pytest.mark.parametrize(("step", "error"), [(REMOVAL, pulumi.RunError), (KUBERNETES_UPGRADE, SnapshotError)])
async def test_snapshot_that_cannot_be_stored_stops_the_update(update, step, error):
    update.snapshot.side_effect = SnapshotError("cannot write backups")
    with pytest.raises(error, match=r"cannot write backups\n.*remove `backup`"):
        await run(step)


def test_snapshot_precedes_the_resources_of_secrets_and_nodes(monkeypatch):
    monkeypatch.setattr("talos_stacks.components.update.checks.irreversible_steps", lambda *_: [REMOVAL])
    monkeypatch.setattr(cluster, "MachineSecrets", secrets := Mock())
    monkeypatch.setattr("talos_stacks.components.update.checks.require_direct_routes", AsyncMock())
    monkeypatch.setattr(etcd_backup, "snapshot_before", AsyncMock(side_effect=SnapshotError("cannot write backups")))
    with pytest.raises(pulumi.RunError, match="cannot write backups"):
        requests(small_cluster("bare-metal") | {"backup": valid("kubeadm")["backup"]}, preview=False)
    secrets.assert_not_called()


def test_kubernetes_resource_has_the_snapshot_gate_in_an_upgrade(monkeypatch):
    monkeypatch.setattr("talos_stacks.components.update.checks.irreversible_steps", lambda *_: [KUBERNETES_UPGRADE])
    registered = requests(small_cluster("bare-metal") | {"backup": valid("kubeadm")["backup"]}, preview=True)
    (hooks,) = (request.hooks for (kind, _), request in registered.items() if kind == "Kubernetes")
    for names in (hooks.before_create, hooks.before_update):
        assert any("snapshot" in name for name in names)
