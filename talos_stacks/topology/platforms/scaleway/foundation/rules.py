"""Validation rules for a foundation."""

from collections.abc import Iterator
from ipaddress import IPv4Address

from talos_stacks.findings import NOTHING, Finding, Path, format_path
from talos_stacks.topology.platforms.scaleway.foundation.settings import Foundation, Part
from talos_stacks.topology.platforms.scaleway.rules import check_not_reserved, check_offers_gateways
from talos_stacks.topology.rules.rule import Rule

_GATEWAY = ("foundation", "gateway")
_SUBNET = ("foundation", "network", "subnet")


def check_network_present(foundation: Foundation) -> Iterator[Finding]:
    """Require a network for the gateway, which would route nothing, and for the database, which would be public."""
    for name in ("gateway", "database"):
        if getattr(foundation, name) and not foundation.network:
            message, hint = "requires a private network", "add foundation.network"
            yield Finding.at(("foundation", name), NOTHING, message, hint)


def check_existing_resources(foundation: Foundation) -> Iterator[Finding]:
    """Reject creation settings on a resource that has an ID, because an existing resource is not modified."""
    for path, part in _parts(foundation):
        for name in part.creation_fields if part.id else ():
            if name in part.model_fields_set:
                key = str(type(part).model_fields[name].alias)
                message = f"applies only to a new resource, but {format_path(path)}.id names an existing one"
                yield Finding.at((*path, key), NOTHING, message, "remove one of them")


def check_new_gateway(foundation: Foundation) -> Iterator[Finding]:
    """Require a public and a private address for a new gateway."""
    gateway, network = foundation.gateway, foundation.network
    if not gateway or not network or gateway.id:
        return
    if not gateway.ip:
        hint = "set the ID of its public address (`scw vpc-gw ip list`), or set foundation.gateway.id"
        yield Finding.at((*_GATEWAY, "ip"), NOTHING, "is required to create the gateway", hint)
    if not gateway.inside:
        message = "is required to attach the gateway to the private network"
        yield Finding.at((*_GATEWAY, "inside"), NOTHING, message, f"use a free address, such as {network.subnet[2]}")


def check_gateway_zone(foundation: Foundation) -> Iterator[Finding]:
    """Reject a gateway in a zone where Scaleway offers none."""
    if foundation.gateway:
        yield from check_offers_gateways(("foundation", "zone"), foundation.zone)


def check_private_addresses(foundation: Foundation) -> Iterator[Finding]:
    """Require private addresses to be unique, inside the subnet and not reserved by Scaleway."""
    if not foundation.network:
        return
    subnet, addresses = foundation.network.subnet, dict(_addresses(foundation))
    for path, address in addresses.items():
        if address in subnet:
            yield from check_not_reserved(path, address, subnet)
        else:
            yield Finding.at(path, address, f"is outside the private network {subnet}", "use an address inside it")
    if len(set(addresses.values())) < len(addresses):
        yield Finding.at(path, address, "is also the gateway's address", "use another address")


def check_fixed_database_address(foundation: Foundation) -> Iterator[Finding]:
    """Warn about a fixed database address, which Scaleway's IPAM, DNS and routing do not know."""
    if foundation.database and foundation.database.address:
        message = "is unknown to Scaleway's IPAM, so it may be unreachable or be given to a load balancer"
        hint = "remove the key, and give applications the address in the stack output foundation"
        yield Finding.at(("foundation", "database", "address"), foundation.database.address, message, hint)


def _addresses(foundation: Foundation) -> Iterator[tuple[Path, IPv4Address]]:
    if foundation.gateway and foundation.gateway.inside:
        yield (*_GATEWAY, "inside"), foundation.gateway.inside
    if foundation.database and foundation.database.address:
        yield ("foundation", "database", "address"), foundation.database.address


def _parts(foundation: Foundation) -> Iterator[tuple[Path, Part]]:
    """Yield every resource that has creation settings, with its path."""
    for name in ("network", "gateway", "database"):
        if part := getattr(foundation, name):
            yield ("foundation", name), part
    for name, bucket in foundation.buckets.items():
        yield ("foundation", "buckets", name), bucket


RULES: tuple[Rule[Foundation], ...] = (
    Rule(check_network_present, reads=(("foundation", "network"),)),
    Rule(check_existing_resources),
    Rule(check_new_gateway, reads=((*_GATEWAY, "*"), _SUBNET)),
    Rule(check_gateway_zone, reads=(("foundation", "zone"),)),
    Rule(check_private_addresses, reads=(_SUBNET,)),
    Rule(check_fixed_database_address, warning=True),
)
