"""What `etcd rejoin` requires before it erases a node."""

import pytest

from talos_stacks.clients.talos import Code
from talos_stacks.lifecycle.snapshots import settings as keys
from tests.cli.destroy.support import write_stack
from tests.memory_cluster.errors import RpcError
from tests.memory_cluster.storage import add_replica, add_user_volume


def test_worker_is_not_erased(run, memory):
    code, _, err = run("etcd", "rejoin", "w1", "--yes")
    assert (code, memory.changes) == (1, [])
    assert "talos-stacks etcd status" in err


class TestOnlyControlPlane:
    @pytest.fixture
    def memory(self, empty_memory):
        return empty_memory.populate(1, 1)

    def test_restore_is_advised_instead(self, run, memory):
        code, _, err = run("etcd", "rejoin", "cp1", "--yes")
        assert (code, memory.changes) == (1, [])
        assert "talos-stacks etcd restore" in err


def test_snapshot_needs_no_setting_and_false_turns_it_off(run, memory, settings):
    assert run("etcd", "rejoin", "cp3", "--yes")[0] == 0
    write_stack(settings | {"backup": False})
    assert run("etcd", "rejoin", "cp2", "--yes")[0] == 0
    assert len(memory.requests("EtcdSnapshot")) == 1


def test_failed_snapshot_stops_the_rejoin(run, memory, settings):
    write_stack(settings | {"backup": {"recipients": [keys.recipient_of(keys.new_identity())], "to": "backups"}})
    memory.fail("EtcdSnapshot", RpcError(Code.PERMISSION_DENIED))
    code, _, err = run("etcd", "rejoin", "cp3", "--yes")
    assert (code, memory.changes) == (1, [])
    assert memory.requests("EtcdSnapshot")
    assert "`backup: false`" in err


def test_replicas_on_a_user_volume_are_not_reported_as_lost(run, memory):
    add_user_volume(memory["cp3"])
    add_replica(memory, "cp3", "/var/mnt/longhorn")
    (longhorn_node,) = memory.kubernetes.objects["nodes.longhorn.io"].values()
    longhorn_node["spec"] = {"disks": {"default": {"path": "/var/mnt/longhorn"}}}
    code, _, err = run("etcd", "rejoin", "cp3", "--yes")
    assert code == 0 and "the data in /var/mnt/longhorn is kept" in err
    assert "Longhorn" not in err


def test_member_without_data_rejoins_while_kubernetes_is_down(run, memory):
    for node in memory.control_planes:
        memory[node.name].is_api_ready = False
    memory["cp3"].member = None
    memory["cp3"].stop_etcd()
    code, _, err = run("etcd", "rejoin", "cp3", "--yes")
    assert code == 1 and "no API server is ready" in err
    assert memory["cp3"].member in memory.etcd.members and memory.etcd.names == ["cp1", "cp2", "cp3"]


def test_no_member_rejoins_if_the_whole_cluster_is_corrupt(run, memory):
    memory.etcd.alarms.append((0, "CORRUPT"))
    advice = "etcd has a CORRUPT alarm: its data is damaged; run `talos-stacks etcd restore SNAPSHOT"
    code, _, err = run("etcd", "rejoin", "cp2", "--yes")
    assert (code, memory.changes) == (1, []) and advice in err and advice in run("etcd", "status")[1]


@pytest.mark.parametrize("command", ["reset", "etcd rejoin"])
def test_member_is_not_erased_if_the_snapshot_cannot_be_stored(run, memory, settings, command):
    recipients = [keys.recipient_of(keys.new_identity())]
    write_stack(settings | {"backup": {"recipients": recipients, "to": "Pulumi.yaml/snapshots"}})
    code, _, err = run(*command.split(), "cp2", "--yes")
    assert (code, memory.changes) == (1, []) and "Pulumi.yaml/snapshots" in err


@pytest.mark.parametrize(("command", "is_stopped"), [("reset cp3", True), ("etcd rejoin cp3", False)])
def test_pod_that_stops_other_drains_is_listed_as_lost_in_a_repair(run, memory, command, is_stopped):
    memory.kubernetes.add_pod("one-off", "cp3")["metadata"]["ownerReferences"] = []
    err = run(*command.split())[2]
    assert "one-off" in err
    assert ("no drain will begin" in err, "this will be lost" in err) == (is_stopped, not is_stopped)
