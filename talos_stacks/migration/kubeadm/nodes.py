"""The machines: names, addresses, and the labels and taints that somebody has given them."""

import re
from collections.abc import Iterator, Mapping
from ipaddress import ip_address
from typing import Any

from talos_stacks.migration.kubeadm.conversion_report import Transcript, of_node
from talos_stacks.migration.kubeadm.objects import Object
from talos_stacks.migration.kubeadm.source_cluster import Existing
from talos_stacks.migration.yaml_writer import Blank
from talos_stacks.topology.labels import worker_may_set

_CONTROL_PLANE = "node-role.kubernetes.io/control-plane"
_BY_ITSELF = re.compile(
    r"(beta\.)?kubernetes\.io/|node\.kubernetes\.io/exclude-from|node-role\.kubernetes\.io/(control-plane|master)$"
    r"|feature\.node\.kubernetes\.io/|nvidia\.com/|[^/]*\.csi\."
)
"""Labels that kubelet, Talos, drivers and detectors of hardware set again."""
_CLOUDS = ("topology.", "failure-domain.", "node.kubernetes.io/instance-type")
"""How labels begin that a cloud controller manager sets."""
_PASSING = ("node.kubernetes.io/", "node.cloudprovider.kubernetes.io/")
"""How taints begin that come and go by themselves."""


def nodes(existing: Existing, out: Transcript) -> None:
    """Write an entry for each Node; without any, one for each control plane whose manifests are there."""
    found = of_kubeadm(existing)
    out.stack["nodes"] = [_entry(_name(each), is_control_plane(each), address_of(each)) for each in found]
    if not found:
        addresses = [pod.address for pod in existing.pods if pod.address] or [""]
        out.stack["nodes"] = [_entry("", True, each.rpartition(":")[0]) for each in addresses]
    _scheduling(existing, found, out)
    _architecture(found, out)
    for node in found:
        name = _name(node)
        if name != node.value["metadata"]["name"]:
            out.change(node.place("metadata", "name"), node.value["metadata"]["name"], f"is {name}, without its domain")
        _labels(node, out)
        _taints(node, out)


def of_kubeadm(existing: Existing) -> list[Object]:
    """Return the Nodes that do not run Talos yet."""
    return [each for each in existing.all("Node") if "Talos" not in _info(each, "osImage")]


def _entry(name: str, is_control_plane: bool, address: str) -> dict[str, Any]:
    return {
        "name": name or Blank("the machine's host name"),
        "role": "controlplane" if is_control_plane else "worker",
        "address": address or Blank("its IPv4 address"),
    }


def _name(node: Object) -> str:
    return str(node.value["metadata"]["name"]).partition(".")[0]


def _info(node: Object, key: str) -> str:
    return str(((node.value.get("status") or {}).get("nodeInfo") or {}).get(key, ""))


def address_of(node: Object) -> str:
    """Return its own IPv4 address, or nothing."""
    addresses = (node.value.get("status") or {}).get("addresses") or ()
    own = (str(each["address"]) for each in addresses if each.get("type") == "InternalIP")
    return next((each for each in own if ip_address(each).version == 4), "")


def _labels_of(node: Object) -> Mapping[str, str]:
    return node.value["metadata"].get("labels") or {}


def is_control_plane(node: Object) -> bool:
    """Whether its label says so."""
    return _CONTROL_PLANE in _labels_of(node)


def _taints_of(node: Object) -> Iterator[Mapping[str, str]]:
    for taint in (node.value.get("spec") or {}).get("taints") or ():
        if not taint["key"].startswith(_PASSING):
            yield taint


def _scheduling(existing: Existing, found: list[Object], out: Transcript) -> None:
    """Say whether control planes take pods: their taint says it, or what kubeadm was told when it made the first."""
    key = "allowSchedulingOnControlPlanes"
    planes = [node for node in found if is_control_plane(node)]
    free = [node for node in planes if all(each["key"] != _CONTROL_PLANE for each in _taints_of(node))]
    first = existing.one("InitConfiguration")
    if free and len(free) < len(planes):
        message = f"takes pods without the taint {_CONTROL_PLANE}, and other control planes do not"
        cure = "make the control planes equal, or waive it to let none take any"
        out.refuse(free[0].place("spec", "taints"), _name(free[0]), message, cure, "nodes.taints")
        out.stack[key] = False
    elif planes:
        out.stack[key] = bool(free)
        out.carry(planes[0].place("spec", "taints"), bool(free), f"{key} of the stack file")
    elif first and (first.value.get("nodeRegistration") or {}).get("taints") == []:
        out.stack[key] = True
        out.carry(first.place("nodeRegistration", "taints"), True, f"{key} of the stack file")


def _architecture(found: list[Object], out: Transcript) -> None:
    there = {_info(node, "architecture"): node for node in found}
    if len(there) > 1:
        message = "are the processors of the nodes, and a stack has one kind"
        cure = "let the others stay with kubeadm, or waive it to fill in one"
        out.refuse(found[0].place("status"), ", ".join(sorted(there)), message, cure, "nodes.architecture")
        out.stack["architecture"] = Blank("amd64 or arm64")
    elif there.keys() - {"", "amd64"}:
        out.stack["architecture"] = next(iter(there))


def _labels(node: Object, out: Transcript) -> None:
    """Give the machine its labels, as far as it may set them; Talos's Node is a new one."""
    has_cloud = bool((node.value.get("spec") or {}).get("providerID"))
    for label, value in sorted(_labels_of(node).items()):
        place = node.place("metadata", "labels", label)
        if _BY_ITSELF.match(label) or (has_cloud and label.startswith(_CLOUDS)):
            continue
        if is_control_plane(node) or worker_may_set(label):
            out.patch(of_node(_name(node)), ("machine", "nodeLabels", label), value)
            out.carry(place, value, "machine.nodeLabels")
        else:
            command = f"kubectl label node {_name(node)} {label}={value}"
            out.change(place, value, f"no worker may set it itself: `{command}` when it has joined")


def _taints(node: Object, out: Transcript) -> None:
    """Let the machine register with its taints; those of a control plane are Talos's to keep."""
    given = [dict(each) for each in _taints_of(node) if each["key"] != _CONTROL_PLANE]
    if not given:
        return
    place, file = node.place("spec", "taints"), of_node(_name(node))
    shown = ", ".join(f"{each['key']}={each.get('value', '')}:{each['effect']}" for each in given)
    if is_control_plane(node):
        for each in given:
            taint = f"{each.get('value', '')}:{each['effect']}"
            out.patch(file, ("machine", "nodeTaints", each["key"]), taint)
        out.carry(place, shown, "machine.nodeTaints")
    else:
        taints = [{key: each[key] for key in ("key", "value", "effect") if each.get(key)} for each in given]
        out.patch(file, ("machine", "kubelet", "extraConfig", "registerWithTaints"), taints)
        out.carry(place, shown, "machine.kubelet.extraConfig.registerWithTaints")
