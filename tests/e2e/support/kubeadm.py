"""A kubeadm cluster in a lab, the stack that migrates it to Talos, and the operator who powers old machines off."""

import re
import subprocess
import threading
from collections.abc import Iterator
from contextlib import contextmanager, suppress

from talos_stacks.simulator.machine.kubernetes.arguments import NODE_MONITOR_ARGUMENTS
from tests.e2e.support.etcd_api import inventory, kubeadm_identity
from tests.e2e.support.killing import background_up, up_log
from tests.e2e.support.rehearsal import LONGEST_RUN, Json, Rehearsal
from tests.versions import CONTRACT_1_13, OLDER_INSTALLED_KUBERNETES, TALOS

_POWER_OFF_REQUEST = re.compile(r"(\S+) \([0-9.]+\): ready for shutdown: ")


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
    """Return a bare-metal topology that replaces two kubeadm control planes and two workers.

    One worker keeps its name and its address. The cluster has the name and the contract of the example stack
    `takeover`, so that the patches of that stack apply.
    """
    steps = [
        ("controlplane", "master-1", "10.5.0.11", "cp-1", "10.5.0.111"),
        ("controlplane", "master-2", "10.5.0.12", "cp-2", "10.5.0.112"),
        ("worker", "old-1", "10.5.0.21", "worker-1", "10.5.0.121"),
        ("worker", "worker-2", "10.5.0.22", "worker-2", "10.5.0.22"),
    ]
    disk = {"busPath": "/pci0000:00/0000:00:05.0/virtio2"}
    return {
        "name": "takeover",
        "versions": CONTRACT_1_13 | {"talos": TALOS, "kubernetes": OLDER_INSTALLED_KUBERNETES},
        "secrets": {"importFrom": "machineSecrets"},
        "imported": True,
        "endpoint": "https://10.5.0.5:6443",
        "network": {"nodes": "10.5.0.0/24", "interface": "eth0", "cni": "none", "kubeProxy": False},
        "apiServer": {"loadBalancers": ["10.5.0.5"], "certSANs": ["localhost", "127.0.0.1"], "encryption": "reads"},
        "platform": {"kind": "bare-metal"},
        "kubeadm": {
            "nodes": [{"name": old, "role": role, "address": address} for role, old, address, _, _ in steps],
            "waivers": [
                {"check": check, "reason": "all machines of a lab share one network and one clock"}
                for check in ("clock", "node-ports", "endpoint-health")
            ],
        },
        "nodes": [
            {"name": name, "role": role, "address": address, "replaces": old, "installDisk": dict(disk)}
            for role, old, _, name, address in steps
        ],
        "waivers": [{"check": "kubeadm-etcd", "reason": "a lab runs a newer etcd than kubeadm's default"}],
        "rollout": {"timeout": 300},
    }


def admin_kubeconfig(rehearsal: Rehearsal) -> str:
    """Return the admin.conf that kubeadm wrote."""
    return (rehearsal.run.folder / "kubeadm/admin.conf").read_text()


@contextmanager
def operator(rehearsal: Rehearsal) -> Iterator[list[str]]:
    """Follow the output of background updates, and power off a machine when an update requests it.

    Yields a list that receives the names of the powered-off machines.
    """
    log, powered_off, stop = up_log(rehearsal), list[str](), threading.Event()
    log.touch()
    start = log.stat().st_size  # The requests of earlier updates have been handled.

    def follow() -> None:
        while not stop.wait(0.2):
            output = log.read_bytes()[start:].decode(errors="replace")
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


def migrate(rehearsal: Rehearsal) -> str:
    """Run ``pulumi up`` with its output in the log that ``operator`` follows. Return the whole log."""
    with background_up(rehearsal) as process, suppress(subprocess.TimeoutExpired):
        process.wait(LONGEST_RUN)
    output = up_log(rehearsal).read_text()
    assert process.returncode == 0, output[-6000:]
    return output
