"""A dead, retiring node leaves etcd and Kubernetes before the steps that it would block."""

from types import SimpleNamespace
from unittest.mock import AsyncMock

import pytest
from talos_stacks.components.rollout import dead_member

from talos_stacks.clients.kubernetes import KubernetesError
from talos_stacks.clients.talos import Credentials
from talos_stacks.lifecycle.errors import OperationError
from tests.components.rollout.support import lab_topology

DEAD = SimpleNamespace(is_reporting=False, is_foreign=False)


@pytest.mark.parametrize("name", ["lab-controlplane-03", "lab-worker-01"])
@pytest.mark.parametrize(
    ("responds", "node", "is_deleted"),
    [
        (False, DEAD, True),
        (True, DEAD, False),
        (False, SimpleNamespace(is_reporting=True, is_foreign=False), False),
        (False, SimpleNamespace(is_reporting=False, is_foreign=True), False),
        (False, None, False),
        (False, KubernetesError("GET", None, "no response"), False),
    ],
)
async def test_node_is_deleted_only_if_talos_and_its_kubelet_are_silent(monkeypatch, name, responds, node, is_deleted):
    is_gone, member, machine_node = await remove(monkeypatch, name, responds, node)
    assert machine_node.delete.called == is_deleted and is_gone == (is_deleted or node is None)
    assert member.force_remove.called == ("controlplane" in name and not responds)


@pytest.mark.parametrize(("renewals", "is_removed"), [((10, 20), False), ((0, 20), True), ((10, 0), True)])
async def test_member_stays_if_its_kubelet_is_seen_to_renew_its_lease(monkeypatch, renewals, is_removed):
    _, member, _ = await remove(monkeypatch, "lab-controlplane-03", False, DEAD, renewals)
    assert member.force_remove.called == is_removed


async def test_node_with_a_last_replica_is_not_deleted(monkeypatch):
    is_gone, _, machine_node = await remove(monkeypatch, "lab-worker-01", False, DEAD, replicas=OperationError("last"))
    assert not is_gone and not machine_node.delete.called


async def remove(monkeypatch, name, responds, node, renewals=(10, 10), replicas=None):
    topology, member, machine_node = lab_topology(), AsyncMock(), AsyncMock()
    machine_node.last_heartbeat.side_effect = renewals
    machine_node.require_other_replicas.side_effect = replicas
    machine_node.read.side_effect = [node]
    monkeypatch.setattr(dead_member, "find_failing", AsyncMock(return_value=[] if responds else [name]))
    monkeypatch.setattr("talos_stacks.lifecycle.node.etcd_member.EtcdMembership", lambda *_: member)
    monkeypatch.setattr("talos_stacks.lifecycle.node.kubernetes_node.MachineNode", lambda *_: machine_node)
    is_gone = await dead_member.remove_dead_member(topology, topology.node(name), Credentials(b"", b"", b""))
    return is_gone, member, machine_node
