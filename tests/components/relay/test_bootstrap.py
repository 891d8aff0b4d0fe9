"""A repeated update never bootstraps a second etcd."""

from unittest.mock import AsyncMock

import pytest
from talos_stacks.components.relay.bootstrap import bootstrap_once
from talos_stacks.components.relay.recovery import Recovery

from talos_stacks.clients.talos import Code, NotReady, TalosError
from talos_stacks.topology import load
from tests.examples import lab_cluster
from tests.memory_cluster.errors import RpcError

TOPOLOGY = load(lab_cluster() | {"rollout": {"timeout": 30}})
FIRST, _, LAST = (node.name for node in TOPOLOGY.controlplanes)


@pytest.fixture
def new_cluster(empty_memory, monkeypatch):
    monkeypatch.setattr("pulumi.log.info", lambda line, **_: empty_memory.report(line))
    for node in TOPOLOGY.controlplanes:
        empty_memory.add(node.name, "controlplane", node.address).member = None
    empty_memory.etcd.members.clear()
    return empty_memory


@pytest.fixture
def recovery():
    return AsyncMock(Recovery)


async def bootstrap(cluster, recovery=None):
    await bootstrap_once(TOPOLOGY, cluster.credentials, recovery)


async def test_etcd_on_another_control_plane_is_neither_bootstrapped_nor_restored(new_cluster, recovery):
    new_cluster[LAST].join_etcd()
    await bootstrap(new_cluster)
    await bootstrap(new_cluster, recovery)
    assert new_cluster.requests("Bootstrap") == recovery.start.mock_calls == []


async def test_nothing_starts_while_a_silent_control_plane_may_have_etcd(new_cluster, recovery):
    new_cluster[LAST].power_off()
    for source in (None, recovery):
        with pytest.raises(NotReady, match=LAST):
            await bootstrap(new_cluster, source)
    assert new_cluster.requests("Bootstrap") == recovery.start.mock_calls == []


async def test_snapshot_takes_the_place_of_an_empty_etcd(new_cluster, recovery):
    await bootstrap(new_cluster, recovery)
    assert (new_cluster.changes, recovery.start.await_args.args[0].name) == ([], FIRST)


@pytest.mark.parametrize("takes_effect", [False, True], ids=["rejected", "response lost"])
@pytest.mark.parametrize("code", ["FAILED_PRECONDITION", "UNAVAILABLE", "UNAUTHENTICATED", "DEADLINE_EXCEEDED"])
async def test_transient_error_ends_with_exactly_one_bootstrap(new_cluster, code, takes_effect):
    new_cluster.fail("Bootstrap", RpcError(Code[code]), times=1, takes_effect=takes_effect)
    await bootstrap(new_cluster)
    assert new_cluster.changes == [f"Bootstrap {FIRST}"]


async def test_other_error_is_not_recorded_as_a_bootstrap(new_cluster):
    new_cluster.fail("Bootstrap", RpcError(Code.PERMISSION_DENIED))
    with pytest.raises(TalosError):
        await bootstrap(new_cluster)
    assert len(new_cluster.requests("Bootstrap")) == 1
