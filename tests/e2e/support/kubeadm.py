"""A kubeadm cluster in a lab, the stack that migrates it to Talos, and the operator who powers old machines off."""

import re
import subprocess
import threading
from collections.abc import Iterable, Iterator
from contextlib import contextmanager

from talos_stacks.lifecycle.snapshots.settings import new_identity, recipient_of
from talos_stacks.simulator.machine.kubernetes.arguments import NODE_MONITOR_ARGUMENTS
from tests.e2e.support.etcd_api import inventory, kubeadm_identity
from tests.e2e.support.killing import background_up, up_log
from tests.e2e.support.kubernetes_api import pin_pods, unpin_pods
from tests.e2e.support.leaks import leftover_files, secrets_of
from tests.e2e.support.rehearsal import LONGEST_RUN, Json, Rehearsal
from tests.leak_search import leaks
from tests.versions import CONTRACT_1_13, INSTALLED_KUBERNETES

MAX_API_GAP = 30.0
"""Seconds that the Kubernetes API may be unavailable, even while its address moves from keepalived to Talos."""
_POWER_OFF_REQUEST = re.compile(r"(\S+) \([0-9.]+\): ready for shutdown: ")
_KEEPALIVED_REQUEST = re.compile(r"waiting for keepalived to release ")


def cluster_configuration() -> Json:
    """Return kubeadm's ClusterConfiguration. With it, the Node of a powered-off machine soon becomes NotReady."""
    return {
        "apiVersion": "kubeadm.k8s.io/v1beta4",
        "kind": "ClusterConfiguration",
        "apiServer": {"certSANs": ["localhost", "127.0.0.1"]},
        "controllerManager": {
            "extraArgs": [{"name": name, "value": value} for name, value in NODE_MONITOR_ARGUMENTS.items()]
        },
    }


def migration_topology() -> Json:
    """Return a bare-metal topology that replaces three kubeadm control planes and two workers.

    It has the name and the contract of the example stack `takeover`, so that the patches of that stack apply.
    """
    old_nodes = [
        *({"name": f"master-{n}", "role": "controlplane", "address": f"10.5.0.1{n}"} for n in (1, 2, 3)),
        *({"name": f"old-{n}", "role": "worker", "address": f"10.5.0.2{n}"} for n in (1, 2)),
    ]
    return {
        "name": "takeover",
        "versions": CONTRACT_1_13 | {"kubernetes": INSTALLED_KUBERNETES},
        "secrets": {"importFrom": "machineSecrets"},
        "endpoint": "https://10.5.0.5:6443",
        "network": {"nodes": "10.5.0.0/24", "interface": "eth0", "cni": "none", "kubeProxy": False},
        "apiServer": {"loadBalancers": ["10.5.0.5"], "certSANs": ["localhost", "127.0.0.1"], "encryption": "none"},
        "platform": {"kind": "bare-metal"},
        "backup": {"recipients": [recipient_of(new_identity())], "to": "s3://never-in-a-lab"},
        "kubeadm": {
            "nodes": old_nodes,
            "waivers": [
                {"check": check, "reason": "all machines of a lab share one network and one clock"}
                for check in ("clock", "node-ports", "endpoint-health")
            ],
        },
        "nodes": [
            {
                "name": old["name"].replace("master", "cp").replace("old", "worker"),
                "role": old["role"],
                "address": old["address"].replace("10.5.0.", "10.5.0.1"),
                "replaces": old["name"],
                "installDisk": {"busPath": "/pci0000:00/0000:00:05.0/virtio2"},
            }
            for old in old_nodes
        ],
        "rollout": {"timeout": 300, "workersAtOnce": 2},
    }


def admin_kubeconfig(rehearsal: Rehearsal) -> str:
    """Return the admin.conf that kubeadm wrote."""
    return (rehearsal.run.folder / "kubeadm/admin.conf").read_text()


@contextmanager
def operator(rehearsal: Rehearsal) -> Iterator[list[str]]:
    """Follow the output of background updates, and power off machines or stop keepalived when an update requests it.

    Yields a list that receives the names of the powered-off machines.
    """
    log, powered_off, stop = up_log(rehearsal), list[str](), threading.Event()
    log.touch()
    start = log.stat().st_size  # The requests of earlier updates have been handled.

    def follow() -> None:
        while not stop.wait(0.2):
            output = log.read_bytes()[start:].decode(errors="replace")
            if _KEEPALIVED_REQUEST.search(output) and not rehearsal.journal("fault"):
                for old in rehearsal.topology["kubeadm"]["nodes"]:
                    rehearsal.fault(old["name"], "keepalived-off")
            for name in _POWER_OFF_REQUEST.findall(output):
                if name not in powered_off:
                    powered_off.append(name)
                    is_name_reused = any(node["name"] == name for node in rehearsal.topology["nodes"])
                    rehearsal.power(f"kubeadm-{name}" if is_name_reused else name, "off")

    thread = threading.Thread(target=follow)
    thread.start()
    try:
        yield powered_off
    finally:
        stop.set()
        thread.join()


def etcd_inventory(rehearsal: Rehearsal, address: str) -> Json:
    """Return the ``inventory`` of the etcd member at an address."""
    old_nodes = rehearsal.topology.get("kubeadm", {}).get("nodes", ())
    old_machines = [node[key] for node in old_nodes for key in ("name", "address")]
    return rehearsal.call(inventory, kubeadm_identity(rehearsal.run.folder), address, old_machines)


def assert_nothing_lost(rehearsal: Rehearsal, before: Json, address: str) -> None:
    """Assert that etcd is the same cluster with all but its transient keys, and that no invariant was violated."""
    after = etcd_inventory(rehearsal, address)
    assert after["cluster"] == before["cluster"] and after["revision"] > before["revision"]
    lost = {*before["keys"]} - {*before["transient"], *after["keys"]}
    assert not lost, lost
    assert rehearsal.journal("violation") == rehearsal.journal("defect") == []


def migrate(rehearsal: Rehearsal, *options: str, fails: bool = False) -> str:
    """Run ``pulumi up`` with its output in the log that ``operator`` follows. Return the whole log."""
    with background_up(rehearsal, *options) as process:
        try:
            code = process.wait(LONGEST_RUN)
        except subprocess.TimeoutExpired:
            code = None
    output = up_log(rehearsal).read_text()
    assert code is not None and bool(code) is fails, output[-6000:]
    return output


def migrate_until_blocked_drain(rehearsal: Rehearsal, node: str) -> str:
    """Migrate until a disruption budget blocks the drain of ``node``. Unblock it, and return the whole log."""
    rehearsal.call(pin_pods, admin_kubeconfig(rehearsal), node)
    rehearsal.topology["rollout"]["drain"] = {"timeout": 5}
    rehearsal.save()
    output = migrate(rehearsal, fails=True)
    rehearsal.call(unpin_pods, admin_kubeconfig(rehearsal))
    del rehearsal.topology["rollout"]["drain"]
    rehearsal.save()
    return output


def kubeadm_finish(rehearsal: Rehearsal, *options: str, has_leftovers: bool = False) -> str:
    """Run ``talos-stacks kubeadm finish``, which may run ``pulumi up``. It fails while leftovers remain."""
    result = rehearsal.cli_result("kubeadm", "finish", *options)
    assert bool(result.returncode) is has_leftovers, result.stdout + result.stderr
    return result.stdout


def assert_migrated(rehearsal: Rehearsal, before: Json, process_data: Iterable[tuple[str, bytes]] = ()) -> None:
    """Assert that the original cluster runs on Talos alone, and that no secret is in a file or in ``process_data``.

    Removes the kubeadm keys from the stack file.
    """
    assert_nothing_lost(rehearsal, before, rehearsal.node("cp-1")["address"])
    assert rehearsal.machines_with("etcd-bootstrap") == ["master-1"]
    output = up_log(rehearsal).read_text()
    assert "waiting for the pod network" in output and "cannot check the pod network" not in output
    exposed = [*leftover_files(rehearsal.run.folder, rehearsal.project), *process_data]
    assert up_log(rehearsal).name in dict(exposed), "the output of the updates must be searched too"
    assert leaks(secrets_of(rehearsal), exposed) == []
    assert rehearsal.steps() == {}
    old_nodes = rehearsal.topology.pop("kubeadm")["nodes"]
    for node in rehearsal.topology["nodes"]:
        del node["replaces"]
    rehearsal.save()
    cleanup = {f"Departure {old['name']}": "delete" for old in old_nodes} | {"talos-lifecycle machines": "update"}
    assert rehearsal.steps() == cleanup | {"Manifests manifests": "create"}, "etcd must not be bootstrapped"
