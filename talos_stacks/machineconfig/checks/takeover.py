"""What a stack that takes over a kubeadm cluster must have before anybody asks that cluster."""

from collections.abc import Iterator

from talos_stacks.compatibility import etcd_fault
from talos_stacks.findings import NOTHING, Finding
from talos_stacks.machineconfig.checks.configuration import Final


def joins_the_etcd_of_kubeadm(final: Final) -> Iterator[Finding]:
    """Talos's etcd is of the minor version that kubeadm gives the Kubernetes that runs, or of the next one."""
    topology, talos = final.topology, final.topology.talos_of(final.node)
    if topology.kubeadm is None or not final.node.is_controlplane or final.find("cluster", "etcd", "image"):
        return
    if fault := etcd_fault(talos, topology.versions.kubernetes):
        yield Finding.at(topology.place_of_talos(final.node), talos, *fault)


def keeps_etcd_before_the_move(final: Final) -> Iterator[Finding]:
    """A kubeadm cluster is taken over only when a snapshot of its etcd has a place."""
    if final.topology.kubeadm and final.topology.backup is None:
        message = "is missing, and without a snapshot of etcd nothing brings the cluster back"
        cure = "write it as `talos-stacks etcd key` says, or waive this where you keep your own"
        yield Finding.at(("backup",), NOTHING, message, cure)
