"""The rule for the type of an Instance, as a function of the offers that `doctor` or the program has read."""

from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass, replace

from talos_stacks.clients.scaleway import Client, ServerType, server_types, shortages
from talos_stacks.findings import Finding, Severity, did_you_mean
from talos_stacks.topology import ScalewayNode, Topology


@dataclass(frozen=True)
class Offers:
    """A zone's Instance types, and the names of those that are out of stock."""

    zone: str
    types: Mapping[str, ServerType]
    shortages: Collection[str]


async def read_offers(zone: str, client: Client) -> Offers:
    """Return what a zone offers. Raises ScalewayError."""
    return Offers(zone, await server_types(client, zone), await shortages(client, zone))


def check_type(
    topology: Topology,
    node: ScalewayNode,
    offers: Offers,
    *,
    resized_from: str = "",
    shortage: Severity = Severity.ERROR,
) -> Iterator[Finding]:
    """Check that an Instance can start with its type. The provider finds out only after it has stopped the old one.

    ``resized_from`` is the type of an Instance that stays. ``shortage`` is the severity of a type that is out of stock.
    """
    path, zone = (*topology.place_of(node), "type"), offers.zone
    offer, old = offers.types.get(node.type), offers.types.get(resized_from)
    others = f"`scw instance server-type list zone={zone}`"
    if offer is None:
        message = f"is not an Instance type in {zone}{did_you_mean(node.type.upper(), offers.types)}"
        yield Finding.at(path, node.type, message, f"use one from {others}")
    elif offer.architecture != (architecture := topology.architecture_of(node)):
        message = f"is an {offer.architecture} type, but the node's image is for {architecture}"
        yield Finding.at(path, node.type, message, f"use an {architecture} type, or an image for {offer.architecture}")
    elif old and old.architecture != architecture:
        message = f"is an {offer.architecture} type, and an Instance cannot change its architecture"
        hint = "add a new node of this type, and retire the old one, which erases it and all its volumes"
        yield Finding.at(path, node.type, message, hint)
    elif node.type in offers.shortages:
        finding = Finding.at(path, node.type, f"is out of stock in {zone}", f"wait, or use another one from {others}")
        yield replace(finding, severity=shortage)
