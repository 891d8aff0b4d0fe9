"""What must go together in a foundation."""

from collections.abc import Iterator
from ipaddress import IPv4Address

from talos_stacks.findings import NOTHING, Finding, Path, written
from talos_stacks.topology.platforms.scaleway.foundation.settings import Foundation, Part
from talos_stacks.topology.platforms.scaleway.rules import kept
from talos_stacks.topology.rules.rule import Rule

_GATEWAY = ("foundation", "gateway")
_SUBNET = ("foundation", "network", "subnet")


def parts_inside_have_a_network(foundation: Foundation) -> Iterator[Finding]:
    """A gateway without a network leads nowhere, and a database without one would be public."""
    for name in ("gateway", "database"):
        if getattr(foundation, name) and not foundation.network:
            message, cure = "is in a private network, and there is none", "give foundation.network"
            yield Finding.at(("foundation", name), NOTHING, message, cure)


def what_exists_is_not_made(foundation: Foundation) -> Iterator[Finding]:
    """A part that is named by its id stays as it is, so nothing is said of how to make it."""
    for path, part in _parts(foundation):
        for name in part.made_with if part.id else ():
            if name in part.model_fields_set:
                key = str(type(part).model_fields[name].alias)
                message = f"is for one that is made, and {written(path)}.id names one that exists"
                yield Finding.at((*path, key), NOTHING, message, "leave one of them out")


def a_gateway_that_is_made_has_its_addresses(foundation: Foundation) -> Iterator[Finding]:
    """Both are known before: the one outside was reserved by hand, the one inside is reserved here."""
    gateway, network = foundation.gateway, foundation.network
    if not gateway or not network or gateway.id:
        return
    if not gateway.ip:
        cure = "give the id of its public address (`scw vpc-gw ip list`), or foundation.gateway.id"
        yield Finding.at((*_GATEWAY, "ip"), NOTHING, "is missing, and the gateway is made with it", cure)
    if not gateway.inside:
        message, cure = "is missing, and the gateway enters the private network with it", "give one that is free"
        yield Finding.at((*_GATEWAY, "inside"), NOTHING, message, f"{cure}, such as {network.subnet[2]}")


def addresses_are_in_the_network(foundation: Foundation) -> Iterator[Finding]:
    """Those that are asked for can be had, each once."""
    if not foundation.network:
        return
    subnet, found = foundation.network.subnet, dict(_addresses(foundation))
    for path, address in found.items():
        if address in subnet:
            yield from kept(path, address, subnet)
        else:
            yield Finding.at(path, address, f"is not in the private network, which is {subnet}", "write one that is")
    if len(set(found.values())) < len(found):
        yield Finding.at(path, address, "is the gateway's too", "write another one")


def _addresses(foundation: Foundation) -> Iterator[tuple[Path, IPv4Address]]:
    if foundation.gateway and foundation.gateway.inside:
        yield (*_GATEWAY, "inside"), foundation.gateway.inside
    if foundation.database and foundation.database.address:
        yield ("foundation", "database", "address"), foundation.database.address


def _parts(foundation: Foundation) -> Iterator[tuple[Path, Part]]:
    """Yield every part that is made with settings, with its place."""
    for name in ("network", "gateway", "database"):
        if part := getattr(foundation, name):
            yield ("foundation", name), part
    for name, bucket in foundation.buckets.items():
        yield ("foundation", "buckets", name), bucket


RULES: tuple[Rule[Foundation], ...] = (
    Rule(parts_inside_have_a_network, reads=(("foundation", "network"),)),
    Rule(what_exists_is_not_made),
    Rule(a_gateway_that_is_made_has_its_addresses, reads=((*_GATEWAY, "*"), _SUBNET)),
    Rule(addresses_are_in_the_network, reads=(_SUBNET,)),
)
