"""The VIP handover from keepalived to Talos, and the start of a kubeadm migration."""

import asyncio
import contextlib
from unittest.mock import AsyncMock

import pytest
from talos_stacks.components.rollout import migration_gates, migration_preflight
from talos_stacks.components.rollout.context import RolloutContext
from talos_stacks.components.rollout.migration_gates import MigrationGates

from talos_stacks.clients.talos import NotReady, https
from talos_stacks.health.polling import WaitOptions
from talos_stacks.topology import load
from tests.components.rollout.support import CREDENTIALS
from tests.topology.stacks import valid

VIP = "192.168.1.120"


def use_vip(cluster):
    del cluster["endpoint"]
    cluster["network"]["vip"] = VIP


async def wait_for_vip(monkeypatch, certificates: dict[str, bytes]) -> None:
    """Wait for the VIP while the API servers at these addresses present these certificates."""

    async def certificate(address, port):
        assert port == 6443
        return certificates.get(address)

    monkeypatch.setattr(https, "certificate", certificate)
    topology = load(valid("kubeadm", use_vip))
    credentials = AsyncMock(side_effect=AssertionError("this check needs no credentials"))
    gates = MigrationGates(RolloutContext(topology, topology.members, credentials, WaitOptions(timeout=0.1)))
    await gates.wait_for_vip_release(topology.controlplanes[0])


async def test_gate_blocks_while_a_kubeadm_node_holds_the_vip(monkeypatch):
    with pytest.raises(NotReady, match=rf"192\.168\.1\.13 holds {VIP}.*systemctl stop keepalived"):
        await wait_for_vip(monkeypatch, {VIP: b"third", "192.168.1.12": b"second", "192.168.1.13": b"third"})


@pytest.mark.parametrize("certificates", [{}, {VIP: b"cp-1"}, {"192.168.1.13": b"third"}])
async def test_gate_passes_if_the_vip_is_free_or_on_talos(monkeypatch, certificates):
    await wait_for_vip(monkeypatch, certificates)


async def test_preflight_and_snapshot_run_once_per_update(monkeypatch):
    steps = []

    @contextlib.asynccontextmanager
    async def require_preflight(topology, control_planes, *_):
        steps.append(f"preflight through {control_planes[0].name}")
        yield

    async def back_up_etcd(*_, before):
        steps.append(f"snapshot before the {before}")

    monkeypatch.setattr(migration_preflight, "require_preflight", require_preflight)
    monkeypatch.setattr(migration_gates, "back_up_etcd", back_up_etcd)
    topology = load(valid("kubeadm"))
    gates = MigrationGates(
        RolloutContext(topology, topology.members, AsyncMock(return_value=CREDENTIALS), WaitOptions())
    )
    await asyncio.gather(*(gates.wait_until_can_join(worker) for worker in topology.workers), gates.start())
    assert steps == ["preflight through master-1", "snapshot before the migration"]
