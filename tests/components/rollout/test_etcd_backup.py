"""When an update takes its etcd snapshot, and what it does if it cannot."""

from dataclasses import replace
from types import SimpleNamespace
from unittest.mock import AsyncMock, Mock

import pulumi
import pytest
from talos_stacks.components.changes.operations import KUBERNETES_UPGRADE, MIGRATION, TALOS_UPGRADE
from talos_stacks.components.rollout import etcd_backup
from talos_stacks.components.runtime.registry import ProgramRegistry

from talos_stacks.components import cluster
from talos_stacks.core.internal_variables import REHEARSAL_FOLDER
from talos_stacks.lifecycle.health.polling import WaitOptions
from talos_stacks.lifecycle.node.spec import NodeRef
from talos_stacks.lifecycle.snapshots import precaution
from talos_stacks.lifecycle.snapshots.settings import OwnKeys
from talos_stacks.lifecycle.snapshots.storage import NoHealthyVoterError, SnapshotError, UnreachableError
from talos_stacks.machinery import generate_secrets
from talos_stacks.state.deployed import AppliedConfig, DeployedState
from tests.components.mocked import requests
from tests.components.rollout.support import CREDENTIALS, lab_topology
from tests.e2e.support.small import small_cluster
from tests.topology.stacks import valid

REMOVAL = "removal of cp-3"
ETCD_DOWN = NoHealthyVoterError("etcd has no healthy voter")
OWN = OwnKeys(generate_secrets("v1.6").etcd)
NODES = {
    name: AppliedConfig(f"::::::{name}", address, f"version: v1alpha1\nmachine:\n    type: {role}\n")
    for name, address, role in (("cp-1", "192.0.2.11", "controlplane"), ("worker-1", "192.0.2.21", "worker"))
}


@pytest.fixture
def update(monkeypatch):
    program, update = ProgramRegistry(snapshot_keys=OWN), SimpleNamespace(warnings=[], is_preview=False)
    update.snapshot, update.voter, update.program = AsyncMock(), AsyncMock(), program
    monkeypatch.setattr(etcd_backup, "current_program", lambda: program)
    monkeypatch.setattr(precaution, "take_snapshot", update.snapshot)
    monkeypatch.setattr(precaution, "require_voter", update.voter)
    monkeypatch.setattr(precaution, "newest_data_first", AsyncMock(return_value=[]))
    monkeypatch.setattr(precaution, "RETRY_DELAYS", (0, 0))
    monkeypatch.setattr("pulumi.log.warn", update.warnings.append)
    monkeypatch.setattr("pulumi.runtime.is_dry_run", lambda: update.is_preview)
    monkeypatch.setattr("pulumi.resource_hooks.register_resource_hook", lambda _: None)
    return update


@pytest.fixture
def pipeline(update, default_snapshots, monkeypatch, tmp_path):
    monkeypatch.setenv("CI", "true")
    monkeypatch.setattr(etcd_backup, "project_folder", lambda: tmp_path)


async def pass_gate(step: str, **settings) -> None:
    topology = lab_topology(**settings)
    await etcd_backup.back_up_etcd(topology, topology.controlplanes, CREDENTIALS, WaitOptions(), before=step)


async def run(*steps: str, cas: int = 1, **settings) -> None:
    """Start an update, and pass the gate of its Kubernetes resource."""
    topology = lab_topology(**settings)
    state = DeployedState(nodes=NODES, rotated_talos_cas=[generate_secrets("v1.6").os for _ in range(cas)])
    await etcd_backup.protect_steps(steps, topology, state, OWN)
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


async def test_own_key_is_always_a_recipient(update):
    backup = valid("kubeadm")["backup"]
    await run(REMOVAL, backup=backup)
    assert update.snapshot.await_args.args[4] == (*OWN.recipients, *backup["recipients"])


async def test_stack_that_opts_out_takes_no_snapshot_and_needs_no_bucket(update, pipeline):
    await run(REMOVAL, KUBERNETES_UPGRADE, backup=False)
    await pass_gate(TALOS_UPGRADE, backup=False)
    assert (update.snapshot.await_count, update.warnings) == (0, [])


@pytest.mark.parametrize("step", [KUBERNETES_UPGRADE, TALOS_UPGRADE, REMOVAL])
@pytest.mark.parametrize("settings", [{}, {"backup": {"to": "kept"}}])
@pytest.mark.parametrize("is_preview", [True, False])
async def test_pipeline_asks_for_a_bucket_before_any_change(update, pipeline, step, settings, is_preview):
    update.is_preview = is_preview
    with pytest.raises(pulumi.RunError, match=f"(?s)is lost when this CI job ends.*s3://.*{step}.*`backup: false`"):
        await run(step, **settings)
    update.snapshot.assert_not_awaited()


async def test_pipeline_asks_for_a_bucket_at_an_upgrade_that_the_state_does_not_show(update, pipeline):
    with pytest.raises(SnapshotError, match="is lost when this CI job ends"):
        await pass_gate(TALOS_UPGRADE)


@pytest.mark.parametrize("to", ["s3://backups/demo", "/mnt/backups"])
async def test_pipeline_accepts_a_storage_that_lasts(update, pipeline, to):
    await run(REMOVAL, backup={"to": to})
    assert update.snapshot.await_args.args[3].to == to


async def test_rehearsal_in_a_pipeline_uses_its_own_folder(update, pipeline, monkeypatch, tmp_path):
    monkeypatch.setenv(REHEARSAL_FOLDER, str(tmp_path / "lab"))
    await run(REMOVAL)
    assert update.snapshot.await_args.args[3].to == str(tmp_path / "lab")


async def test_pipeline_needs_no_bucket_without_a_step_or_for_the_check_of_a_destroy(update, pipeline):
    await run()
    update.program.instructions = replace(update.program.instructions, is_deletion_check=True)
    await run(REMOVAL)
    update.voter.assert_not_awaited()


async def test_pipeline_repairs_a_failed_etcd_without_a_bucket_but_not_one_that_it_cannot_reach(update, pipeline):
    update.voter.side_effect = ETCD_DOWN
    await run(REMOVAL)
    assert "continues without an etcd snapshot" in update.warnings[0]
    update.voter.side_effect = UnreachableError("no route")
    with pytest.raises(pulumi.RunError, match="is lost when this CI job ends"):
        await run(REMOVAL)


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


async def test_preview_takes_no_snapshot_and_contacts_no_node(update):
    update.is_preview = True
    await run(TALOS_UPGRADE, REMOVAL)
    assert (update.snapshot.await_count, update.voter.await_count, update.warnings) == (0, 0, [])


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
    with pytest.raises(error, match=r"cannot write backups\n.*`backup: false`"):
        await run(step)


def test_snapshot_precedes_the_resources_of_secrets_and_nodes(monkeypatch):
    monkeypatch.setattr("talos_stacks.components.update.checks.irreversible_steps", lambda *_: [REMOVAL])
    monkeypatch.setattr(cluster, "MachineSecrets", secrets := Mock())
    monkeypatch.setattr("talos_stacks.components.update.checks.require_direct_routes", AsyncMock())
    monkeypatch.setattr(precaution.Precaution, "take", AsyncMock(side_effect=SnapshotError("cannot write backups")))
    with pytest.raises(pulumi.RunError, match="cannot write backups"):
        requests(small_cluster("bare-metal") | {"backup": valid("kubeadm")["backup"]}, preview=False)
    secrets.assert_not_called()


def test_kubernetes_resource_has_the_snapshot_gate_in_an_upgrade(monkeypatch):
    monkeypatch.setattr("talos_stacks.components.update.checks.irreversible_steps", lambda *_: [KUBERNETES_UPGRADE])
    registered = requests(small_cluster("bare-metal"), preview=True)
    (hooks,) = (request.hooks for (kind, _), request in registered.items() if kind == "Kubernetes")
    for names in (hooks.before_create, hooks.before_update):
        assert any("snapshot" in name for name in names)


async def test_preview_in_a_pipeline_takes_no_snapshot_although_the_check_of_its_storage_passes(update, pipeline):
    update.is_preview, update.voter.side_effect = True, ETCD_DOWN
    await run(REMOVAL)
    assert update.snapshot.await_count == 0 and not update.program.has_snapshot
