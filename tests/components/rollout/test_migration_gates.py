"""The VIP handover from keepalived to Talos, the start of a kubeadm migration, and the joins during it."""

import asyncio
import contextlib
import itertools
from types import SimpleNamespace
from unittest.mock import AsyncMock, MagicMock, Mock

import pulumi
import pytest
from talos_stacks.components.rollout import etcd_backup, migration_gates
from talos_stacks.components.rollout.context import RolloutContext
from talos_stacks.components.rollout.hooks import Rollout
from talos_stacks.components.rollout.migration_gates import MigrationGates
from talos_stacks.components.runtime.registry import ProgramRegistry
from talos_stacks.components.update.machines import finish_update

from talos_stacks.clients.talos import NotReady, https
from talos_stacks.lifecycle.health.polling import WaitOptions
from talos_stacks.lifecycle.snapshots.storage import SnapshotError
from talos_stacks.state.deployed import DeployedState
from talos_stacks.topology import load
from tests.components.rollout.support import CREDENTIALS
from tests.lifecycle.kubeadm_removal.migration import serve_tokens
from tests.lifecycle.snapshots.files import snapshot
from tests.topology.stacks import valid

pytestmark = pytest.mark.usefixtures("virtual_clock")

VIP = "192.168.1.120"


def use_vip(cluster):
    del cluster["endpoint"]
    cluster["network"]["vip"] = VIP


async def wait_for_vip(monkeypatch, certificates: dict[str, bytes], report=pytest.fail) -> None:
    """Wait for the VIP while the API servers at these addresses present these certificates."""

    async def certificate(address, port):
        assert port == 6443
        return certificates.get(address)

    monkeypatch.setattr(https, "certificate", certificate)
    topology = load(valid("kubeadm", use_vip))
    credentials = AsyncMock(side_effect=AssertionError("this check needs no credentials"))
    gates = MigrationGates(
        RolloutContext(topology, topology.members, credentials, WaitOptions(timeout=1, report=report))
    )
    await gates.wait_for_vip_release(topology.controlplanes[0])


async def test_gate_blocks_while_a_kubeadm_node_holds_the_vip(monkeypatch):
    lines = []
    with pytest.raises(NotReady, match=rf"192\.168\.1\.13 holds {VIP}.*systemctl stop keepalived"):
        await wait_for_vip(
            monkeypatch, {VIP: b"third", "192.168.1.12": b"second", "192.168.1.13": b"third"}, lines.append
        )
    assert sum("systemctl stop keepalived" in line for line in lines) == 1


@pytest.mark.parametrize("certificates", [{}, {VIP: b"cp-1", "192.168.1.121": b"cp-1"}, {"192.168.1.13": b"third"}])
async def test_gate_passes_if_the_vip_is_free_or_on_talos(monkeypatch, certificates):
    await wait_for_vip(monkeypatch, certificates)


async def test_preflight_and_snapshot_run_once_per_update(monkeypatch):
    steps = []

    @contextlib.asynccontextmanager
    async def require_preflight(context, control_planes):
        steps.append(f"preflight through {control_planes[0].name}")
        yield

    async def back_up_etcd(*_, before):
        steps.append(f"snapshot before the {before}")

    monkeypatch.setattr("talos_stacks.components.rollout.migration_gates.require_preflight", require_preflight)
    monkeypatch.setattr(migration_gates, "back_up_etcd", back_up_etcd)
    topology = load(valid("kubeadm"))
    gates = MigrationGates(
        RolloutContext(topology, topology.members, AsyncMock(return_value=CREDENTIALS), WaitOptions())
    )
    await asyncio.gather(*(gates.wait_until_can_join(worker) for worker in topology.workers), gates.start())
    assert steps == ["preflight through master-1", "snapshot before the migration"]


@pytest.fixture
def topology():
    return load(valid("kubeadm", lambda cluster: cluster["backup"].update(to="backups")))


@pytest.fixture
def memory(empty_memory, topology, tmp_path, monkeypatch):
    """The kubeadm cluster, which passes the preflight."""
    for node in topology.kubeadm.nodes:
        empty_memory.add(node.name, node.role, node.address, has_talos=False)
    monkeypatch.setattr(
        "talos_stacks.components.rollout.migration_gates.require_preflight", lambda *_: contextlib.nullcontext()
    )
    monkeypatch.setattr(MigrationGates, "successors", MagicMock(wait_for_earlier=AsyncMock()))
    monkeypatch.setattr(MigrationGates, "_prepare_step", AsyncMock())
    empty_memory.etcd.snapshot = snapshot(1)
    monkeypatch.setattr(etcd_backup, "current_program", ProgramRegistry)
    monkeypatch.setattr(etcd_backup, "project_folder", lambda: tmp_path)
    return empty_memory


def gates_of(memory, topology, removed=()):
    credentials = AsyncMock(return_value=memory.credentials)
    state = DeployedState(removed_kubeadm_nodes=frozenset(removed))
    return MigrationGates(RolloutContext(topology, topology.members, credentials, memory.wait_options(), state))


def join(memory, node):
    memory.add(node.name, "controlplane", node.address)
    return node


async def test_no_node_joins_without_a_snapshot(memory, topology, tmp_path):
    await gates_of(memory, topology).wait_until_can_join(topology.controlplanes[0])
    assert len(list(tmp_path.glob("backups/*.age"))) == 1
    memory.etcd.snapshot = b""
    with pytest.raises(SnapshotError):
        await gates_of(memory, topology).wait_until_can_join(topology.workers[0])


async def test_only_workers_join_while_a_member_is_down(memory, topology):
    memory["master-3"].power_off()
    gates = gates_of(memory, topology)
    await gates.wait_until_can_join(topology.workers[0])
    with pytest.raises(NotReady, match=r"master-3 is not up.*`etcdctl member remove \w+`"):
        await gates.wait_until_can_join(topology.controlplanes[0])


async def test_migration_does_not_continue_while_a_removed_node_is_back(memory, topology):
    with pytest.raises(pulumi.RunError, match=r"master-2 .*up --refresh"):
        await gates_of(memory, topology, ["master-2"]).start()
    assert memory.changes == []
    del memory.kubernetes.nodes["master-2"]
    await gates_of(memory, topology, ["master-2"]).start()


async def test_kubernetes_is_not_asked_for_reverted_nodes_before_the_first_removal(memory, topology):
    await gates_of(memory, topology).check_no_node_reverted()
    await gates_of(memory, load(valid())).check_no_node_reverted()
    assert memory.calls == []


async def test_new_control_plane_is_compared_with_a_running_kubeadm_one(memory, topology):
    join(memory, topology.controlplanes[0])
    node = join(memory, topology.controlplanes[1])
    memory["master-1"].power_off()
    serve_tokens(memory, other_issuer="master-2")
    with pytest.raises(NotReady, match=r"cp-2 .*token .*master-2"):
        await gates_of(memory, topology).wait_until_serving(node)
    assert not any("load balancer" in line for line in memory.lines)
    serve_tokens(memory)
    await gates_of(memory, topology).wait_until_serving(node)
    assert "load balancer" in memory.lines[-1]


async def test_new_control_plane_is_not_compared_with_itself(memory, topology):
    for machine in memory.machines.values():
        machine.is_reachable = False
    node = join(memory, topology.controlplanes[0])
    serve_tokens(memory)
    with pytest.raises(NotReady):
        await gates_of(memory, topology).wait_until_serving(node)
    assert memory.changes == []


def rollout_of(memory, topology, removed=(), probe=None):
    pulumi.runtime.settings.reset_options("project", "stack")
    credentials = pulumi.Output.from_input(memory.credentials)
    state = DeployedState(removed_kubeadm_nodes=frozenset(removed))
    return Rollout(topology, {}, credentials, topology.migration.control_planes, state, probe=probe)


async def test_no_kubeadm_node_is_removed_without_a_snapshot(memory, topology, hooks_without_engine):
    memory.etcd.snapshot = b""
    (before_removal,) = rollout_of(memory, topology).kubeadm_removal_gate().before_create
    with pytest.raises(SnapshotError):
        await before_removal(SimpleNamespace(name="master-1"))
    assert memory.changes == []


async def test_no_machine_changes_while_a_removed_node_is_back(memory, topology, probe):
    (before_change,) = rollout_of(memory, topology, ["master-2"], probe).machine_gates.before_update
    with pytest.raises(pulumi.RunError, match="master-2"):
        await before_change(SimpleNamespace(name="cp-1"))
    assert memory.changes == []


@pytest.mark.parametrize("reuses_address", [True, False])
async def test_join_fails_if_a_control_plane_at_a_reused_address_does_not_serve(
    memory, topology, probe, monkeypatch, reuses_address
):
    monkeypatch.setattr(MigrationGates, "wait_until_serving", AsyncMock(side_effect=NotReady("cp-1", "", "", "")))
    if reuses_address:
        topology = load(
            valid("kubeadm", lambda cluster: cluster["nodes"][0].update(address=memory["master-1"].address))
        )
    (after_join,) = rollout_of(memory, topology, probe=probe).configuration_gates(None).after_create
    with pytest.raises(NotReady) if reuses_address else contextlib.nullcontext():
        await after_join(SimpleNamespace(name="cp-1"))
    assert memory.changes == []


async def test_update_without_changes_does_not_succeed_while_a_removed_node_is_back(memory, topology, probe):
    change, shared = Mock(), AsyncMock(owed_hooks=None)
    change.plan.topology, change.deployed = topology, DeployedState()
    rollout = rollout_of(memory, topology, ["master-2"], probe)
    finished = finish_update(change, shared, rollout, AsyncMock())
    with pytest.raises(pulumi.RunError, match=r"master-2 .*up --refresh"):
        await finished.future()
    shared.update.finish.assert_not_called()


async def test_check_for_reverted_nodes_says_so_if_it_cannot_run(memory, topology, capfd):
    for machine in memory.machines.values():
        machine.is_reachable = False
    await gates_of(memory, topology, ["master-2"]).check_no_node_reverted()
    assert "cannot check" in capfd.readouterr().err


@pytest.mark.parametrize(
    ("name", "answers", "has_vip", "warns"),
    [
        ("master-3", ["old"], False, True),
        ("master-3", [None], False, True),
        ("master-3", ["old", "old", "talos"], False, False),
        ("master-3", ["old"], True, False),
        ("master-1", ["old"], False, False),
    ],
)
async def test_last_control_plane_leaves_with_a_warning_if_only_it_serves_the_endpoint(
    memory, probe, monkeypatch, capfd, name, answers, has_vip, warns
):
    topology, at_endpoint = load(valid("kubeadm", use_vip) if has_vip else valid("kubeadm")), itertools.cycle(answers)

    async def certificate(host, _):
        return next(at_endpoint) if host == topology.endpoint.host else "old"

    monkeypatch.setattr(https, "certificate", certificate)
    monkeypatch.setattr(MigrationGates, "_start", AsyncMock())
    (before_removal,) = rollout_of(memory, topology, probe=probe).kubeadm_removal_gate().before_create
    await before_removal(SimpleNamespace(name=name))
    assert ("network.vip" in capfd.readouterr().err) is warns


@pytest.mark.parametrize("replaces", [None, "node-1.example.net"])
async def test_endpoint_is_not_lost_with_a_last_step_that_removes_no_control_plane(topology, monkeypatch, replaces):
    last = next((old for old in topology.kubeadm.nodes if old.name == replaces), None)
    monkeypatch.setattr(type(topology.migration), "replaced_by", lambda *_: last)
    monkeypatch.setattr(https, "certificate", AsyncMock(return_value=None))
    gates = MigrationGates(RolloutContext(topology, topology.members, AsyncMock(), WaitOptions(report=pytest.fail)))
    await gates.warn_if_endpoint_is_lost("node-1.example.net")
    https.certificate.assert_not_called()
