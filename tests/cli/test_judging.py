"""What `talos-stacks status` makes of what was seen."""

from talos_stacks.cli.status.collect import Seen
from talos_stacks.cli.status.desired import Wanted
from talos_stacks.cli.status.evaluate import _of_cluster, _todo
from talos_stacks.clients.talos.etcd_maintenance import Upkeep
from talos_stacks.clients.talos.members import Etcd, View
from talos_stacks.clients.talos.models import EtcdMember
from talos_stacks.clients.talos.node_status import Report
from talos_stacks.topology import load
from tests.topology.stacks import valid


def told(report: Report) -> list[str]:
    """What is said of the only control plane's etcd, of which nothing is known, beside what is said of the machine."""
    view = View("cp-01", "192.168.1.121", up=None, said="its etcd knows of no leader")
    seen = Seen({"cp-01": report}, Upkeep(Etcd.of([view]), {}, None), {})
    return [line for line in _of_cluster(load(valid()), seen) if "cp-01 is unknown" in line]


def test_a_machine_that_does_not_answer_is_told_once() -> None:
    assert told(Report("no connection")) == []


def test_an_etcd_of_which_nothing_is_known_is_told_of_a_machine_that_answers() -> None:
    assert told(Report(version="v1.13.9")) == [
        "etcd: cp-01 is unknown: its etcd knows of no leader; look at its console"
    ]


def test_machines_that_are_still_kubeadm_s_are_named_as_what_they_are() -> None:
    topology = load(valid("kubeadm"))
    members = tuple(EtcdMember(n, name, (), (), False) for n, name in enumerate(("cp-1", "master-2", "else"), 1))
    views = [
        View(each.hostname, "", True, members, each.id, in_file=each.hostname == "cp-1")  # nobody can ask kubeadm's
        for each in members
    ]
    seen = Seen({}, Upkeep(Etcd.of(views), {}, None), {}, foreign=frozenset({"node-1.example.net"}))
    doubts = [line for line in _of_cluster(topology, seen) if line.startswith("etcd: there is also")]
    assert len(doubts) == 1 and "there is also else" in doubts[0]
    assert list(_todo(Wanted(topology.model_copy(update={"nodes": ()}), None, {}), seen)) == [
        "master-2: is still kubeadm's; cp-2 takes its place",
        "node-1.example.net: is still kubeadm's; worker-1 takes its place",
    ]
