"""A repeated update never bootstraps a second etcd."""

from contextlib import nullcontext
from dataclasses import replace
from unittest.mock import AsyncMock

import pytest
from talos_stacks.components.relay.bootstrap import Recovery, bootstrap_once

from talos_stacks.clients.talos import Code, NotReady, TalosError
from talos_stacks.lifecycle.snapshots.storage import SnapshotError, SnapshotStorage
from talos_stacks.topology import load
from tests.examples import lab_cluster
from tests.lifecycle.snapshots.files import cluster_snapshot
from tests.memory_cluster.errors import RpcError

TOPOLOGY = load(lab_cluster() | {"rollout": {"timeout": 30}})
FIRST, _, LAST = (node.name for node in TOPOLOGY.controlplanes)
EARLIER_STAMP = 1_700_000_000 * 10**6


@pytest.fixture
def new_cluster(empty_memory, monkeypatch):
    monkeypatch.setattr("pulumi.log.info", lambda line, **_: empty_memory.report(line))
    for node in TOPOLOGY.controlplanes:
        empty_memory.add(node.name, "controlplane", node.address).member = None
    empty_memory.etcd.members.clear()
    return empty_memory


@pytest.fixture
def recovery():
    return AsyncMock(Recovery, is_finished=False)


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


async def test_accepted_bootstrap_counts_only_once_etcd_has_a_member(new_cluster):
    new_cluster.after("Bootstrap", lambda: setattr(new_cluster[FIRST], "member", None))
    with pytest.raises(NotReady, match="etcd to have a member"):
        await bootstrap(new_cluster)
    assert new_cluster.changes == [f"Bootstrap {FIRST}"]


async def test_bootstrap_that_a_reboot_has_lost_is_repeated(new_cluster):
    def lose():
        new_cluster[FIRST].member = None
        new_cluster.etcd.members.clear()
        new_cluster[FIRST].go_down()

    new_cluster.after("Bootstrap", lose)
    await bootstrap(new_cluster)
    assert new_cluster.changes == [f"Bootstrap {FIRST}"] * 2
    assert new_cluster[FIRST].member


async def test_other_error_is_not_recorded_as_a_bootstrap(new_cluster):
    new_cluster.fail("Bootstrap", RpcError(Code.PERMISSION_DENIED))
    with pytest.raises(TalosError):
        await bootstrap(new_cluster)
    assert len(new_cluster.requests("Bootstrap")) == 1


@pytest.fixture
def real_recovery(tmp_path):
    """The snapshot is from a cluster that was itself restored."""
    (tmp_path / "old.db").write_bytes(cluster_snapshot([], data=b"yesterday", compacted=EARLIER_STAMP))
    return Recovery("old.db", SnapshotStorage("", tmp_path), "")


async def test_interrupted_recovery_is_recognized_by_its_revision(new_cluster, real_recovery):
    new_cluster.fail("Bootstrap", RpcError(Code.INTERNAL), times=1, takes_effect=True)
    with pytest.raises(TalosError):
        await bootstrap(new_cluster, real_recovery)
    await bootstrap(new_cluster, real_recovery)
    assert new_cluster.changes == [f"EtcdRecover {FIRST}", f"Bootstrap {FIRST}"]


@pytest.mark.parametrize("compacted", [0, EARLIER_STAMP + 5000], ids=["empty", "the snapshot's source"])
async def test_existing_etcd_without_the_snapshot_fails_the_recovery(new_cluster, real_recovery, compacted):
    new_cluster[LAST].join_etcd()
    new_cluster.etcd.snapshot = cluster_snapshot([], compacted=compacted)
    with pytest.raises(SnapshotError, match=r"recoverFrom: the snapshot was not restored.*etcd restore old\.db"):
        await bootstrap(new_cluster, real_recovery)
    assert new_cluster.changes == []


async def test_recorded_bootstrap_needs_no_snapshot(new_cluster, real_recovery, tmp_path):
    new_cluster[LAST].join_etcd()
    (tmp_path / "old.db").unlink()
    await bootstrap(new_cluster, replace(real_recovery, is_finished=True))
    assert new_cluster.changes == []


async def test_etcd_that_starts_during_the_upload_fails_the_recovery(new_cluster, real_recovery):
    new_cluster.before("Bootstrap", new_cluster[FIRST].join_etcd)
    with pytest.raises(SnapshotError, match="the snapshot was not restored"):
        await bootstrap(new_cluster, real_recovery)


async def test_etcd_that_fails_before_it_has_data_is_not_recorded_as_bootstrapped(new_cluster):
    machine = new_cluster[LAST]
    machine.services["etcd"] = ("Running", None, "")
    new_cluster.clock.later(1, machine.stop_etcd)
    with pytest.raises(NotReady, match="etcd to have data"):
        await bootstrap(new_cluster)
    assert new_cluster.changes == []


async def test_running_service_is_no_bootstrap_until_etcd_lists_a_member(new_cluster):
    new_cluster.after("Bootstrap", lambda: new_cluster[FIRST].services.update(etcd=("Running", None, "")))
    new_cluster.handlers["EtcdMemberList"] = lambda *_: {"members": []}
    with pytest.raises(NotReady, match="etcd to have a member"):
        await bootstrap(new_cluster)


async def test_etcd_with_data_is_recorded_although_it_is_down(new_cluster):
    new_cluster[LAST].join_etcd()
    new_cluster[LAST].stop_etcd()
    await bootstrap(new_cluster)
    assert new_cluster.changes == []


@pytest.mark.parametrize(
    ("service", "passes"), [(("Running", None, ""), True), (("Preparing", None, ""), False), (None, False)]
)
async def test_member_of_a_running_etcd_counts_before_its_first_health_check(new_cluster, service, passes):
    new_cluster.after("Bootstrap", lambda: new_cluster[FIRST].services.update(etcd=service))
    with nullcontext() if passes else pytest.raises(NotReady, match="etcd to have a member"):
        await bootstrap(new_cluster)
    assert [request.query_local for request in new_cluster.requests("EtcdMemberList")] == [True] * passes
