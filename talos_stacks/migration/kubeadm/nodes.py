"""Convert the Nodes: names, addresses, and custom taints. The update copies their labels."""

import re
from collections.abc import Iterator, Mapping
from ipaddress import ip_address
from typing import Any

from talos_stacks.findings import Finding, FindingsError
from talos_stacks.machinery.values import get
from talos_stacks.migration.kubeadm.conversion_report import ConversionBuilder, node_patch
from talos_stacks.migration.kubeadm.objects import WITH_TAINT_EFFECTS, Object
from talos_stacks.migration.kubeadm.source_cluster import SourceCluster
from talos_stacks.migration.yaml_writer import Blank
from talos_stacks.topology.rules.kubeadm import ADDRESS_REUSE_PLATFORMS

_CONTROL_PLANE = "node-role.kubernetes.io/control-plane"
_TRANSIENT_TAINTS = ("node.kubernetes.io/", "node.cloudprovider.kubernetes.io/")
"""The prefixes of taints that Kubernetes adds and removes automatically."""
_PROVIDER_ID = re.compile(r"openstack://[^/]*/([^/]+)")
_SUFFIX = "-talos"
_MAX_NAME = 63  # characters


def convert_nodes(existing: SourceCluster, out: ConversionBuilder, platform: str | None = None) -> None:
    """Add a kubeadm machine and its replacement for each Node, or else for each API server manifest."""
    kubeadm_nodes = kubeadm_node_objects(existing)
    machines = [
        _machine(node.value["metadata"]["name"], is_control_plane(node), address_of(node)) for node in kubeadm_nodes
    ]
    names = [
        _new_name(node, _can_reuse_address(machine, machines, platform), platform, out)
        for node, machine in zip(kubeadm_nodes, machines, strict=True)
    ]
    if not kubeadm_nodes:
        addresses = [pod.address for pod in existing.pods if pod.address] or [""]
        machines = [_machine("", True, address.rpartition(":")[0]) for address in addresses]
        names = [f"talos-{number}" for number in range(1, len(machines) + 1)]
    out.stack["nodes"] = [
        _replacement(name, machine, _can_reuse_address(machine, machines, platform))
        for name, machine in zip(names, machines, strict=True)
    ]
    _add_first_control_plane(out.stack["nodes"])
    out.stack["kubeadm"] = {"upTo": _first_to_join(out.stack["nodes"]), "nodes": machines}
    _convert_scheduling(existing, kubeadm_nodes, out)
    _convert_architecture(kubeadm_nodes, out)
    for node in kubeadm_nodes:
        _convert_taints(node, out)


def successor_name(node: Object, out: ConversionBuilder) -> str:
    """Return the name of the Talos node that replaces a Node."""
    old_name = node.value["metadata"]["name"]
    return str(next(new["name"] for new in out.stack["nodes"] if new.get("replaces") == old_name))


def server_of(node: Object) -> str:
    """Return the ID of the OpenStack server in a Node's provider ID, or "" if it names none."""
    match = _PROVIDER_ID.fullmatch(str(get(node.value, "spec", "providerID")))
    return match[1] if match else ""


def kubeadm_node_objects(existing: SourceCluster) -> list[Object]:
    """Return the Nodes that do not run Talos yet."""
    return [node for node in existing.all("Node") if "Talos" not in _info(node, "osImage")]


def control_plane_addresses(existing: SourceCluster) -> set[str]:
    """Return the addresses of the kubeadm control plane nodes, from their Nodes and their API servers."""
    addresses = {address_of(node) for node in kubeadm_node_objects(existing) if is_control_plane(node)}
    addresses.update(pod.address.rpartition(":")[0] for pod in existing.pods)
    return addresses - {""}


def _machine(name: str, is_control_plane: bool, address: str) -> dict[str, Any]:
    return {
        "name": name or Blank("the name of the kubeadm machine's Node; list every machine"),
        "role": "controlplane" if is_control_plane else "worker",
        "address": address or Blank("the kubeadm machine's IPv4 address"),
    }


def _can_reuse_address(machine: Mapping[str, Any], machines: list[dict[str, Any]], platform: str | None) -> bool:
    control_planes = [other for other in machines if other["role"] == "controlplane"]
    return platform in (None, *ADDRESS_REUSE_PLATFORMS) and control_planes != [machine]


def _new_name(node: Object, reuses_address: bool, platform: str | None, out: ConversionBuilder) -> str:
    """Choose the name of a Node's replacement, and report it if it differs."""
    name, why = _name(node), "without the domain"
    renamed = name[: _MAX_NAME - len(_SUFFIX)] + _SUFFIX
    if not reuses_address:
        name, why = renamed, "because a name can be reused only along with its address"
    elif platform == "openstack" and server_of(node):
        name, why = renamed, "because the old server keeps its name, and the cloud controller finds a server by name"
    if name != node.value["metadata"]["name"]:
        out.change(node.location("metadata", "name"), node.value["metadata"]["name"], f"becomes {name}, {why}")
    return name


def _replacement(name: str, machine: Mapping[str, Any], reuses_address: bool) -> dict[str, Any]:
    return {
        "name": name,
        "role": machine["role"],
        "address": machine["address"] if reuses_address else Blank("a new IPv4 address"),
        "replaces": Blank("a name from kubeadm.nodes") if isinstance(machine["name"], Blank) else machine["name"],
    }


def _add_first_control_plane(nodes: list[dict[str, Any]]) -> None:
    """Add a node that can join before the workers, if the only control plane node has to wait for them."""
    if len(nodes) > 1 and [node["role"] for node in nodes].count("controlplane") == 1:
        address = Blank("a new IPv4 address for this additional node, which the Talos workers need in order to join")
        nodes.append({"name": f"first{_SUFFIX}", "role": "controlplane", "address": address})


def _first_to_join(nodes: list[dict[str, Any]]) -> str:
    """Return the name of the first node in ``Migration.order``."""
    control_planes = [node for node in nodes if node["role"] == "controlplane"]
    additional = [node for node in control_planes if "replaces" not in node]
    return str([*additional, *control_planes, *nodes][0]["name"])


def _name(node: Object) -> str:
    return str(node.value["metadata"]["name"]).partition(".")[0]


def _info(node: Object, key: str) -> str:
    return str(((node.value.get("status") or {}).get("nodeInfo") or {}).get(key, ""))


def address_of(node: Object) -> str:
    addresses = (node.value.get("status") or {}).get("addresses") or ()
    internal = (str(entry["address"]) for entry in addresses if entry.get("type") == "InternalIP")
    try:
        return next((address for address in internal if ip_address(address).version == 4), "")
    except ValueError:
        problem, hint = "has an InternalIP that is not an IP address", f"correct it in the Node {_name(node)}"
        raise FindingsError([Finding(node.location("status", "addresses"), problem, hint)]) from None


def labels_of(node: Object) -> Mapping[str, str]:
    return node.value["metadata"].get("labels") or {}


def is_control_plane(node: Object) -> bool:
    return _CONTROL_PLANE in labels_of(node)


def _taints_of(node: Object) -> Iterator[Mapping[str, str]]:
    for taint in (node.value.get("spec") or {}).get("taints") or ():
        if not taint["key"].startswith(_TRANSIENT_TAINTS):
            yield taint


def _convert_scheduling(existing: SourceCluster, kubeadm_nodes: list[Object], out: ConversionBuilder) -> None:
    """Set ``allowSchedulingOnControlPlanes`` from the Nodes' taints, or else from the InitConfiguration."""
    key = "allowSchedulingOnControlPlanes"
    control_planes = [node for node in kubeadm_nodes if is_control_plane(node)]
    untainted = [node for node in control_planes if all(taint["key"] != _CONTROL_PLANE for taint in _taints_of(node))]
    init = existing.first("InitConfiguration")
    if untainted and len(untainted) < len(control_planes):
        message = f"lacks the taint {_CONTROL_PLANE}, which other control plane nodes have"
        hint = "taint all control plane nodes or none, or waive this to taint all"
        out.reject(untainted[0].location("spec", "taints"), _name(untainted[0]), message, hint, "nodes.taints")
        out.stack[key] = False
    elif control_planes:
        out.stack[key] = bool(untainted)
        out.carry(control_planes[0].location("spec", "taints"), bool(untainted), f"{key} in the stack file")
    elif init and (init.value.get("nodeRegistration") or {}).get("taints") == []:
        out.stack[key] = True
        out.carry(init.location("nodeRegistration", "taints"), True, f"{key} in the stack file")


def _convert_architecture(kubeadm_nodes: list[Object], out: ConversionBuilder) -> None:
    by_architecture = {_info(node, "architecture"): node for node in kubeadm_nodes}
    if len(by_architecture) > 1:
        message = "are the architectures of the nodes, but a stack supports only one"
        hint = "leave the other nodes on kubeadm, or waive this and fill in one architecture"
        out.reject(
            kubeadm_nodes[0].location("status"), ", ".join(sorted(by_architecture)), message, hint, "nodes.architecture"
        )
        out.stack["architecture"] = Blank("amd64 or arm64")
    elif by_architecture.keys() - {"", "amd64"}:
        out.stack["architecture"] = next(iter(by_architecture))


def _convert_taints(node: Object, out: ConversionBuilder) -> None:
    """Make the node register with its taints. On a control plane node, Talos manages them."""
    custom = [dict(taint) for taint in _taints_of(node) if taint["key"] != _CONTROL_PLANE]
    if not custom:
        return
    node.require(WITH_TAINT_EFFECTS)
    location, file = node.location("spec", "taints"), node_patch(successor_name(node, out))
    if is_control_plane(node):
        for taint in custom:
            setting = f"{taint.get('value', '')}:{taint['effect']}"
            out.copy(location, f"{taint['key']}={setting}", file, ("machine", "nodeTaints", taint["key"]), setting)
    else:
        shown = ", ".join(f"{taint['key']}={taint.get('value', '')}:{taint['effect']}" for taint in custom)
        taints = [{key: taint[key] for key in ("key", "value", "effect") if taint.get(key)} for taint in custom]
        out.copy(location, shown, file, ("machine", "kubelet", "extraConfig", "registerWithTaints"), taints)
