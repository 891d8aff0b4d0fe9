"""Check the prerequisites of a kubeadm migration that need no access to the cluster."""

from collections.abc import Iterator

from talos_stacks.findings import NOTHING, Finding
from talos_stacks.machineconfig.final_config import FinalConfig
from talos_stacks.machinery.releases.compatibility import kubeadm_etcd_error


def check_etcd_version(final: FinalConfig) -> Iterator[Finding]:
    """Reject a migration unless Talos's etcd has the same minor version as kubeadm's etcd, or the next one."""
    topology, talos = final.topology, final.topology.talos_of(final.node)
    if topology.kubeadm is None or not final.node.is_controlplane or final.find("cluster", "etcd", "image"):
        return
    if problem := kubeadm_etcd_error(talos, topology.versions.kubernetes):
        yield Finding.at(topology.place_of_talos(final.node), talos, *problem)


def check_etcd_backup(final: FinalConfig) -> Iterator[Finding]:
    """Reject a kubeadm migration with `backup: false`."""
    topology = final.topology
    # Stack files of earlier releases have this waiver without `backup`, and a waiver that matches nothing is an error.
    is_waived = topology.backup is None and any(waiver.check == "kubeadm-snapshot" for waiver in topology.waivers)
    if topology.kubeadm and (topology.backup is False or is_waived):
        message = "is false, and without an etcd snapshot a failed migration cannot be recovered"
        hint = "remove it, or waive this check if you take your own snapshots"
        yield Finding.at(("backup",), NOTHING, message, hint)
