"""What there is one of for each family of IP. Machines are reached at the first of their addresses."""

from ipaddress import IPv4Address, IPv4Network, IPv6Address, IPv6Network
from typing import Annotated, TypeVar

from pydantic import AfterValidator

from talos_stacks.topology.model import refuse
from talos_stacks.topology.types import AnyAddress, AnyNetwork, OneOrMany

T = TypeVar("T", IPv4Address | IPv6Address, IPv4Network | IPv6Network)


def one_of_each(values: tuple[T, ...]) -> tuple[T, ...]:
    """Refuse an empty list, and two values of one family."""
    cure = "give one, or one of IPv4 and one of IPv6"
    if not values:
        refuse("is an empty list", cure, hidden=True)
    if len({each.version for each in values}) < len(values):
        refuse(f"has {', '.join(map(str, values))}, which is more than one of a family", cure, hidden=True)
    return values


def _others_reach(address: IPv4Address | IPv6Address) -> IPv4Address | IPv6Address:
    if address.version == 6 and address.is_link_local:
        refuse("is link-local, and known on its own link alone", "write one that is routed, such as fd00::121")
    return address


def is_beside(gateway: IPv4Address | IPv6Address, network: IPv4Network | IPv6Network) -> bool:
    """Whether machines of a network reach a gateway directly; those of IPv6 often have a link-local address."""
    return gateway in network or (gateway.version == network.version == 6 and gateway.is_link_local)


_Own = Annotated[AnyAddress, AfterValidator(_others_reach)]
Addresses = Annotated[tuple[_Own, ...], OneOrMany(), AfterValidator(one_of_each)]
Gateways = Annotated[tuple[AnyAddress, ...], OneOrMany(), AfterValidator(one_of_each)]
Subnets = Annotated[tuple[AnyNetwork, ...], OneOrMany(), AfterValidator(one_of_each)]
