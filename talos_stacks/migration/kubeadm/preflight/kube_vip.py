"""Check that kube-vip's addresses outlive the kubeadm machines, and that Talos does not compete for one."""

from collections.abc import Iterator

from talos_stacks.migration.kubeadm.kube_vip import KubeVip, find_kube_vip
from talos_stacks.migration.kubeadm.preflight.cluster import PreflightCluster, location_of, name_of
from talos_stacks.migration.kubeadm.preflight.report import Problem, blocker, warning


def check_addresses(cluster: PreflightCluster) -> Iterator[Problem]:
    """Find an address that would have no owner after the migration, or two."""
    for instance in find_kube_vip(cluster):
        location, name = location_of(instance.source), name_of(instance.source)
        if instance.is_static and instance.serves_services:
            message = "announces the addresses of Services, and is removed with the kubeadm machines"
            yield blocker(location, message, _daemon_set_hint(instance), name)
        elif instance.api_address:
            yield from _check_api_address(cluster, instance)


def _check_api_address(cluster: PreflightCluster, instance: KubeVip) -> Iterator[Problem]:
    location, name, address = location_of(instance.source), name_of(instance.source), instance.api_address
    topology = cluster.plan.topology
    is_talos_vip = topology is not None and str(topology.network.vip) == address
    if not instance.is_static:
        if is_talos_vip:
            message = f"also runs on the Talos nodes, so both it and Talos would hold {address}"
            yield blocker(location, message, "remove network.vip from the stack file, and keep `endpoint`", name)
    elif not is_talos_vip:
        message = f"holds {address}, and is removed with the kubeadm machines"
        if not instance.suits_talos_vip:
            message += "; Talos can hold only an IPv4 address, with ARP"
            yield blocker(location, message, _daemon_set_hint(instance), name)
            return
        problem = blocker if topology else warning
        yield problem(location, message, f"set network.vip to {address} in the stack file", name)


def _daemon_set_hint(instance: KubeVip) -> str:
    hint = (
        "deploy kube-vip as a DaemonSet with the same variables, and with a ServiceAccount and kube-vip's RBAC rules"
        " instead of the mounted kubeconfig, then move its manifest out of /etc/kubernetes/manifests on each node"
    )
    if instance.api_address:
        hint += "; leave network.vip out of the stack file"
    return hint
