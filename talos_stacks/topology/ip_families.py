"""Values that exist once per IP family, such as a node's addresses. A node is reached at its first address."""

from ipaddress import IPv4Address, IPv4Network, IPv6Address, IPv6Network
from typing import Annotated, TypeVar

from pydantic import AfterValidator

from talos_stacks.topology.model import reject
from talos_stacks.topology.types import AnyAddress, AnyNetwork, OneOrMany
from talos_stacks.topology.unknown_values import OutputKind

T = TypeVar("T", IPv4Address | IPv6Address, IPv4Network | IPv6Network)


def _one_per_family(values: tuple[T, ...]) -> tuple[T, ...]:
    """Reject an empty list, and two values of the same IP family."""
    hint = "use one value, or one IPv4 and one IPv6 value"
    if not values:
        reject("is an empty list", hint, hidden=True)
    if len({value.version for value in values}) < len(values):
        reject(f"has more than one value of the same IP family: {', '.join(map(str, values))}", hint, hidden=True)
    return values


def _reject_link_local(address: IPv4Address | IPv6Address) -> IPv4Address | IPv6Address:
    if address.version == 6 and address.is_link_local:
        reject("is link-local, so it is only reachable on its own link", "use a routable address, such as fd00::121")
    return address


def is_on_link(gateway: IPv4Address | IPv6Address, network: IPv4Network | IPv6Network) -> bool:
    """Return whether a gateway is on-link for a network. IPv6 gateways often have a link-local address."""
    return gateway in network or (gateway.version == network.version == 6 and gateway.is_link_local)


_RoutableAddress = Annotated[AnyAddress, AfterValidator(_reject_link_local)]
Addresses = Annotated[
    tuple[_RoutableAddress, ...], OneOrMany(), AfterValidator(_one_per_family), OutputKind.ADDRESS_PER_FAMILY
]
Gateways = Annotated[
    tuple[AnyAddress, ...], OneOrMany(), AfterValidator(_one_per_family), OutputKind.ADDRESS_PER_FAMILY
]
Subnets = Annotated[tuple[AnyNetwork, ...], OneOrMany(), AfterValidator(_one_per_family)]
