"""Find, annotate, label, cordon, uncordon and delete Nodes."""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from datetime import datetime
from typing import Any

from talos_stacks.clients.kubernetes.client import FIELD_MANAGER, OWN_MANAGERS, Client, unless_not_found

REGION_LABEL, ZONE_LABEL = "topology.kubernetes.io/region", "topology.kubernetes.io/zone"
UNINITIALIZED = "node.cloudprovider.kubernetes.io/uninitialized"
"""The taint with which a kubelet registers if it leaves its Node to a cloud controller manager."""

_NODES = "/api/v1/nodes"
_LEASES = "/apis/coordination.k8s.io/v1/namespaces/kube-node-lease/leases"


@dataclass(frozen=True)
class Node:
    """The fields of a Kubernetes Node that this project uses.

    ``unschedulable`` is set by any cordon, not only ours. ``is_reporting`` means that the kubelet is posting its
    status, so the Ready condition is not Unknown. ``kubelet`` is the kubelet's version.
    """

    name: str
    addresses: frozenset[str]
    annotations: Mapping[str, str]
    unschedulable: bool
    ready: bool
    is_reporting: bool
    kubelet: str
    system: str
    """The OS image that the kubelet reports."""
    cordon_annotations: frozenset[str] | None = None
    """The annotations of the field manager that cordoned the Node, or None if managedFields names no such manager."""
    labels: Mapping[str, str] = field(default_factory=dict)
    taints: frozenset[tuple[str, str, str]] = frozenset()
    """The key, value and effect of each taint."""
    provider_id: str = ""
    """The ID that a cloud provider has given the Node, if any."""
    taint_objects: Sequence[Mapping[str, str]] = field(default=(), compare=False)
    resource_version: str | None = field(default=None, compare=False)
    own_labels: frozenset[str] = frozenset()
    """The keys of the labels that have no other field manager than ours."""
    resources: frozenset[str] = frozenset()
    """The names of the resources that the Node offers to pods."""

    @classmethod
    def of(cls, found: Mapping[str, Any]) -> Node:
        """Parse a Node object."""
        metadata, status = found["metadata"], found.get("status") or {}
        info, spec = status.get("nodeInfo") or {}, found.get("spec") or {}
        return cls(
            metadata["name"],
            frozenset(address["address"] for address in status.get("addresses") or ()),
            dict(metadata.get("annotations") or {}),
            bool(spec.get("unschedulable")),
            _has_ready_status(status, "True"),
            _has_ready_status(status, "True", "False"),
            str(info.get("kubeletVersion", "")),
            str(info.get("osImage", "")),
            _cordon_annotations(metadata),
            dict(metadata.get("labels") or {}),
            frozenset((taint["key"], taint.get("value", ""), taint["effect"]) for taint in spec.get("taints") or ()),
            str(spec.get("providerID") or ""),
            tuple(spec.get("taints") or ()),
            metadata.get("resourceVersion"),
            _own_labels(metadata),
            frozenset(name for name, amount in (status.get("allocatable") or {}).items() if amount != "0"),
        )

    @property
    def is_foreign(self) -> bool:
        """Whether the kubelet reports an operating system other than Talos."""
        return bool(self.system) and "Talos" not in self.system

    @property
    def is_control_plane(self) -> bool:
        """Whether the Node has the label of a control plane node."""
        return "node-role.kubernetes.io/control-plane" in self.labels

    @property
    def is_initialized(self) -> bool:
        """Whether the Node needs no cloud controller manager, or one has initialized it."""
        return all(key != UNINITIALIZED for key, _, _ in self.taints)

    def has_foreign_cordon(self, owner: str) -> bool:
        """Return whether the cordon is known not to come from the field manager that set the annotation ``owner``."""
        return self.cordon_annotations is not None and owner not in self.cordon_annotations

    def is_at(self, address: str, name: str) -> bool:
        """Return whether the Node has this address or this name."""
        return address in self.addresses or name == self.name


def _cordon_annotations(metadata: Mapping[str, Any]) -> frozenset[str] | None:
    entries = metadata.get("managedFields") or ()
    for entry in entries:
        if "f:unschedulable" not in (entry.get("fieldsV1") or {}).get("f:spec", ()):
            continue
        if entry.get("manager") not in OWN_MANAGERS:
            return frozenset(_keys_of(entry, "annotations"))
        # An annotation that an earlier release has set stays under that release's name.
        own = (other for other in entries if other.get("manager") in OWN_MANAGERS)
        return frozenset(key for other in own for key in _keys_of(other, "annotations"))
    return None


def _own_labels(metadata: Mapping[str, Any]) -> frozenset[str]:
    own, others = set[str](), set[str]()
    for entry in metadata.get("managedFields") or ():
        (own if entry.get("manager") == FIELD_MANAGER else others).update(_keys_of(entry, "labels"))
    return frozenset(own - others)


def _keys_of(entry: Mapping[str, Any], section: str) -> list[str]:
    """Return the keys of the labels or the annotations that an entry of managedFields owns."""
    fields = entry.get("fieldsV1") or {}
    return [key.removeprefix("f:") for key in fields.get("f:metadata", {}).get(f"f:{section}", ())]


def _has_ready_status(status: Mapping[str, Any], *values: str) -> bool:
    return any(item["type"] == "Ready" and item["status"] in values for item in status.get("conditions") or ())


async def nodes(client: Client) -> Iterator[Node]:
    return map(Node.of, (await client.get(_NODES))["items"])


async def first_nodes(client: Client, limit: int) -> tuple[list[Node], bool]:
    """Return the first page of the list, and whether it has all Nodes."""
    page = await client.get(_NODES, limit=str(limit))
    return list(map(Node.of, page["items"])), not (page.get("metadata") or {}).get("continue")


async def read(client: Client, name: str) -> Node:
    return Node.of(await client.get(f"{_NODES}/{name}"))


def match(addresses: Mapping[str, str], listed: Sequence[Node]) -> dict[str, Node]:
    """Return the Node of each machine that has one, found by its address or else by its name."""
    stale_first = sorted(listed, key=lambda node: node.is_reporting)  # A new hostname leaves the old Node.
    by_address = {address: node for node in stale_first for address in node.addresses}
    by_name = {node.name: node for node in listed}
    matched = {name: by_address.get(address) or by_name.get(name) for name, address in addresses.items()}
    return {name: node for name, node in matched.items() if node}


def unmatched(addresses: Mapping[str, str], listed: Sequence[Node]) -> list[Node]:
    """Return the Nodes that belong to none of these machines."""
    own = {node.name for node in match(addresses, listed).values()}
    return [node for node in listed if node.name not in own]


async def current_revision(client: Client) -> int:
    """Return the revision of etcd, which Kubernetes reports as the resource version of a list."""
    listed = await client.get(_NODES, limit="1")
    return int(listed["metadata"]["resourceVersion"])


async def node_at(client: Client, address: str, name: str) -> Node | None:
    """Return the Node with this address, else the Node with this name, else None.

    Nearly always one Node matches both. The lookup by name comes first, because the full list can be megabytes.
    """
    named = None
    with unless_not_found():
        named = await read(client, name)
    if named and address in named.addresses:
        return named
    return next((node for node in await nodes(client) if address in node.addresses), named)


async def last_heartbeat(client: Client, name: str) -> float:
    """Return when a Node's kubelet last renewed its Lease, as Unix time on the kubelet's clock; 0 if it never has."""
    with unless_not_found():
        return _renew_time(await client.get(f"{_LEASES}/{name}"))
    return 0.0


async def last_heartbeats(client: Client) -> dict[str, float]:
    return {lease["metadata"]["name"]: _renew_time(lease) for lease in (await client.get(_LEASES))["items"]}


def _renew_time(lease: Mapping[str, Any]) -> float:
    renewed = lease["spec"].get("renewTime")
    return datetime.fromisoformat(renewed).timestamp() if renewed else 0.0


async def annotate(
    client: Client, name: str, annotations: Mapping[str, str | None], *, labels: Mapping[str, str | None] | None = None
) -> None:
    """Set annotations on a Node, and labels in the same request. A value of None removes the key."""
    await client.merge(f"{_NODES}/{name}", {"metadata": _metadata(annotations, labels)})


async def patch(client: Client, name: str, changes: Mapping[str, Any]) -> Node:
    """Send a merge patch, and return the Node that Kubernetes has stored."""
    return Node.of(await client.merge(f"{_NODES}/{name}", changes))


async def label(client: Client, name: str, labels: Mapping[str, str], owner: str) -> None:
    """Set labels on a Node, and the annotation ``owner`` to record that."""
    await annotate(client, name, {owner: "true"}, labels=labels)


async def cordon(client: Client, name: str, owner: str) -> None:
    """Cordon a Node, and set the annotation ``owner`` to record who did it."""
    patch = {"metadata": {"annotations": {owner: "true"}}, "spec": {"unschedulable": True}}
    await client.merge(f"{_NODES}/{name}", patch)


async def uncordon(client: Client, name: str, *annotations: str, labels: Sequence[str] = ()) -> None:
    """Uncordon a Node and remove the given annotations and labels. A missing Node is ignored."""
    patch = {"metadata": _metadata(dict.fromkeys(annotations), dict.fromkeys(labels)), "spec": {"unschedulable": None}}
    with unless_not_found():
        await client.merge(f"{_NODES}/{name}", patch)


def _metadata(annotations: Mapping[str, str | None], labels: Mapping[str, str | None] | None) -> dict[str, Any]:
    metadata = {"annotations": dict(annotations)}
    if labels:
        metadata["labels"] = dict(labels)
    return metadata


async def delete(client: Client, name: str) -> None:
    """Delete a Node, which also deletes its pods. A missing Node is ignored."""
    with unless_not_found():
        await client.delete(f"{_NODES}/{name}")
