"""Setup and assertions for the Talos upgrade tests, which use the example stack ``lab``."""

from collections import Counter
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from pathlib import Path

from tests.e2e.support.kubernetes_api import node_leftovers
from tests.e2e.support.rehearsal import Rehearsal

CONTROL_PLANES = ["lab-controlplane-01", "lab-controlplane-02", "lab-controlplane-03"]
WORKERS = ["lab-worker-01", "lab-worker-02"]
NODES = [*CONTROL_PLANES, *WORKERS]


def add_load_balancer(rehearsal: Rehearsal) -> None:
    rehearsal.topology["endpoint"] = "https://api.lab.example.internal:6443"
    rehearsal.topology["apiServer"] = {"loadBalancers": ["127.0.10.6"]}


@contextmanager
def cluster_on(versions: Mapping[str, str], folder: Path) -> Iterator[Rehearsal]:
    """Deploy the stack with these versions, behind a load balancer instead of its VIP."""
    rehearsal = Rehearsal(folder)
    rehearsal.topology["versions"] = dict(versions)
    del rehearsal.topology["network"]["vip"]
    add_load_balancer(rehearsal)
    rehearsal.save()
    with rehearsal.deployed():
        yield rehearsal


def set_talos_version(cluster: Rehearsal, version: str) -> int:
    """Write a version into the stack file, and return the current length of the journal."""
    cluster.topology["versions"]["talos"] = version
    cluster.save()
    return len(cluster.journal())


def installations(cluster: Rehearsal, since: int) -> Counter[tuple[str, str]]:
    """Count the installations by machine and version."""
    entries = (entry for entry in cluster.journal()[since:] if entry["event"] == "installed")
    return Counter((entry["machine"], entry["version"]) for entry in entries)


def once_per_node(version: str) -> Counter[tuple[str, str]]:
    return Counter((name, version) for name in NODES)


def reboot_order(cluster: Rehearsal, since: int) -> list[str]:
    """Return the machines in the order of their reboots. Fails if a control plane reboots while another is down."""
    order, down = list[str](), set[str]()
    for entry in cluster.journal()[since:]:
        machine = entry["machine"]
        if entry["event"] == "reboot":
            assert machine not in CONTROL_PLANES or not down - {machine}, f"{machine} rebooted while {down} was down"
            order.append(machine)
        elif entry["event"] == "etcd-down":
            down.add(machine)
        elif entry["event"] == "etcd-up":
            down.discard(machine)
    return order


def assert_converged(cluster: Rehearsal) -> None:
    """Assert that no Node is cordoned or annotated, that a preview is empty, and that no invariant was violated."""
    names = [node["name"] for node in cluster.topology["nodes"]]
    assert cluster.call(node_leftovers, cluster.kubeconfig()) == {name: [] for name in names}
    assert cluster.steps() == {}
    assert cluster.journal("violation") == []
