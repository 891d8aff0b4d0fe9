"""Check that kube-vip's addresses outlive the kubeadm machines, and that Talos neither competes for one nor uses it."""

from collections.abc import Iterator

from talos_stacks.findings import Finding, join_names
from talos_stacks.migration.kubeadm.kube_vip import LINK_HINT, KubeVip, find_kube_vip
from talos_stacks.migration.kubeadm.preflight.cluster import PreflightCluster, location_of, name_of
from talos_stacks.migration.kubeadm.preflight.report import blocker, warning
from talos_stacks.topology import Node, Topology
from talos_stacks.topology.links import vlan_name


def check_addresses(cluster: PreflightCluster) -> Iterator[Finding]:
    """Find an address that would have no owner after the migration, or two, or that a node would take for its own."""
    for instance in find_kube_vip(cluster):
        location, name = location_of(instance.source), name_of(instance.source)
        if instance.is_static and instance.serves_services:
            message = "announces the addresses of Services, and is removed with the kubeadm machines"
            yield blocker(location, message, _daemon_set_hint(instance), name)
        elif instance.api_address:
            yield from _check_api_address(cluster, instance)
        if not instance.is_static:
            yield from _check_node_addresses(cluster.plan.topology, instance)
            yield from _check_links(cluster.plan.topology, instance)


def _check_node_addresses(topology: Topology | None, instance: KubeVip) -> Iterator[Finding]:
    if topology is None or topology.network.exact_addresses:
        return
    is_excluded = all(instance.api_address in map(str, topology.floating_addresses(node)) for node in _nodes(topology))
    if instance.serves_services or (instance.api_address and not is_excluded):
        message = "adds addresses to the links of the Talos nodes, where the kubelet and etcd may pick them"
        hint = "set network.exactAddresses to true in the stack file"
        yield blocker(location_of(instance.source), message, hint, name_of(instance.source))


def _check_links(topology: Topology | None, instance: KubeVip) -> Iterator[Finding]:
    """Block only if the stack file gives a node's link another name. Otherwise only the running node can tell."""
    location, name = location_of(instance.source), name_of(instance.source)
    for variable, link in instance.required_links.items():
        subject = f"exits on a node without the link {link}, which {variable} names"
        known = {node.name: _link_names(topology, node) for node in _nodes(topology)} if topology else {}
        if lacking := [node for node, links in known.items() if links and link not in links]:
            message = f"{subject}, and the stack file gives {join_names(lacking, limit=3)} no such link"
            yield blocker(location, message, LINK_HINT, name)
        elif not known or not all(known.values()):
            yield warning(location, f"{subject}, and Talos often names links differently", LINK_HINT, name)


def _nodes(topology: Topology) -> list[Node]:
    """Return the control plane nodes, including those that join in a later update."""
    return [node for node in (topology.migration or topology).nodes if node.is_controlplane]


def _link_names(topology: Topology, node: Node) -> set[str]:
    """Return the names of a node's links, or none if the stack file does not describe them all."""
    primary, link = topology.interface_of(node), topology.link_of(node)
    if primary is None or node.custom_links:
        return set()
    names = {primary, *node.other_links}
    if link and link.vlan:
        names.add(vlan_name(primary, link.vlan.id))
    for name, other in node.other_links.items():
        names.update(vlan_name(name, vlan.id) for vlan in other.vlans)
    return names


def _check_api_address(cluster: PreflightCluster, instance: KubeVip) -> Iterator[Finding]:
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
