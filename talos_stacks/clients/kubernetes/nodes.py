"""Nodes: finding one by a machine's address, cordons that have an owner, and annotations."""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from datetime import datetime
from typing import Any

from talos_stacks.clients.kubernetes.client import Client, unless_not_found

_NODES = "/api/v1/nodes"
_LEASES = "/apis/coordination.k8s.io/v1/namespaces/kube-node-lease/leases"


@dataclass(frozen=True)
class Node:
    """A Node as far as this project looks at it. ``unschedulable``: it is cordoned, by whomever.

    ``heard``: its kubelet says how it is, ready or not.
    """

    name: str
    addresses: frozenset[str]
    annotations: Mapping[str, str]
    unschedulable: bool
    ready: bool
    heard: bool
    kubelet: str
    system: str
    """The operating system's name, as its kubelet says."""

    @classmethod
    def of(cls, found: Mapping[str, Any]) -> "Node":
        """Take what the API says."""
        metadata, status = found["metadata"], found.get("status") or {}
        return cls(
            metadata["name"],
            frozenset(address["address"] for address in status.get("addresses") or ()),
            dict(metadata.get("annotations") or {}),
            bool((found.get("spec") or {}).get("unschedulable")),
            _says_ready(status, "True"),
            _says_ready(status, "True", "False"),
            *(str((status.get("nodeInfo") or {}).get(key, "")) for key in ("kubeletVersion", "osImage")),
        )

    @property
    def is_foreign(self) -> bool:
        """Whether its machine runs another system than Talos, as far as its kubelet has said."""
        return bool(self.system) and "Talos" not in self.system

    def is_at(self, address: str, name: str) -> bool:
        """Whether it has this address, or this name."""
        return address in self.addresses or name == self.name


def _says_ready(status: Mapping[str, Any], *words: str) -> bool:
    return any(each["type"] == "Ready" and each["status"] in words for each in status.get("conditions") or ())


async def nodes(client: Client) -> Iterator[Node]:
    """Return all Nodes."""
    return map(Node.of, (await client.get(_NODES))["items"])


async def node_at(client: Client, address: str, name: str) -> Node | None:
    """Return the Node of the machine at an address, else the one of that name, None without either.

    Nearly always one Node has both. It is asked for first: the list of a large cluster has megabytes.
    """
    named = None
    with unless_not_found():
        named = Node.of(await client.get(f"{_NODES}/{name}"))
    if named and address in named.addresses:
        return named
    return next((node for node in await nodes(client) if address in node.addresses), named)


async def last_heartbeat(client: Client, name: str) -> float:
    """Return when a Node's kubelet last renewed its Lease, as Unix time on the kubelet's clock; 0 if it never has."""
    renewed = None
    with unless_not_found():
        renewed = (await client.get(f"{_LEASES}/{name}"))["spec"].get("renewTime")
    return datetime.fromisoformat(renewed).timestamp() if renewed else 0.0


async def annotate(client: Client, name: str, annotations: Mapping[str, str | None]) -> None:
    """Set annotations of a Node; None takes one away."""
    await client.merge(f"{_NODES}/{name}", {"metadata": {"annotations": dict(annotations)}})


async def cordon(client: Client, name: str, owner: str) -> None:
    """Let no new pods come to a Node, and note with the annotation ``owner`` that it was us."""
    patch = {"metadata": {"annotations": {owner: "true"}}, "spec": {"unschedulable": True}}
    await client.merge(f"{_NODES}/{name}", patch)


async def uncordon(client: Client, name: str, *noted: str) -> None:
    """Let pods come again, and take annotations away, such as who cordoned it. A Node that is gone needs nothing."""
    patch = {"metadata": {"annotations": dict.fromkeys(noted)}, "spec": {"unschedulable": None}}
    with unless_not_found():
        await client.merge(f"{_NODES}/{name}", patch)


async def delete(client: Client, name: str) -> None:
    """Delete a Node; its pods are then deleted too. One that is gone needs nothing."""
    with unless_not_found():
        await client.delete(f"{_NODES}/{name}")
