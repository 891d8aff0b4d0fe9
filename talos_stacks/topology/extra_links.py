"""The links of a machine beside the one that holds its address: for storage, for virtual machines."""

from ipaddress import IPv4Interface, IPv4Network, IPv6Interface, IPv6Network, ip_interface
from typing import Annotated, Self

from pydantic import AfterValidator, Field, model_validator

from talos_stacks.topology.ip_families import is_beside
from talos_stacks.topology.link import ETHERNET, Bond, Mtu, Port
from talos_stacks.topology.model import Model, refuse
from talos_stacks.topology.types import (
    AnyAddress,
    Flag,
    Interface,
    Mac,
    Text,
    Whole,
    distinct,
    matching,
    parse_any_network,
    parse_ip,
    text,
    typed,
)


def _parse_interface(raw: object) -> IPv4Interface | IPv6Interface:
    """Take an address with the prefix length of its network."""
    if isinstance(raw, IPv4Interface | IPv6Interface):
        return raw
    given = text(raw, "an address")
    try:
        found = ip_interface(given)
    except ValueError:
        refuse("is not an address", "write it with a prefix length, such as 10.20.0.12/24")
    if "/" not in given:
        refuse("has no prefix length", f"write that of its network, such as {given}/24")
    parse_ip(str(found.ip))
    network = found.network
    if found.ip.is_loopback:
        refuse("is an address that each machine has for itself", "write one that others reach")
    if network.num_addresses > 2 and found.ip in (network.network_address, network.broadcast_address):
        refuse(f"is the first or last address of {network}, which is no machine's", "write one in between")
    return found


def _parse_destination(raw: object) -> IPv4Network | IPv6Network:
    """Take a network behind a router; refuse everywhere."""
    network = parse_any_network(raw)
    if network.prefixlen == 0:
        refuse(
            "is everywhere, and the default route is on the link of the node's address", "name the networks behind it"
        )
    return network


_NAME = r"[A-Za-z0-9][A-Za-z0-9_.-]{0,14}"
LinkName = Annotated[
    str, *typed(matching(_NAME, "the name of a link", "write letters, digits, - and _, at most 15"), "enp4s0", _NAME)
]
_Address = Annotated[IPv4Interface | IPv6Interface, *typed(_parse_interface, "10.20.0.12/24")]


class Route(Model):
    """Where packets go that are for another network."""

    to: Annotated[IPv4Network | IPv6Network, *typed(_parse_destination, "10.21.0.0/16")]
    """The network."""
    via: AnyAddress = Field(examples=["10.20.0.1"])
    """The router, which is on the link's own network."""

    @model_validator(mode="after")
    def _is_of_one_family(self) -> Self:
        if self.to.version != self.via.version:
            refuse(f"leads to {self.to} through {self.via}", "name a router of the same family", hidden=True)
        return self


class Addressed(Model):
    """What has addresses: a link, or a VLAN on it."""

    addresses: Annotated[tuple[_Address, ...], AfterValidator(distinct)] = ()
    """Its addresses, each with the prefix length of its network."""
    dhcp: Flag = False
    """Whether it asks a DHCP server; the default route that comes with the address stays behind the node's own."""
    routes: Annotated[tuple[Route, ...], AfterValidator(distinct)] = ()
    """What is reached through it beside its own networks."""
    mtu: Mtu | None = None
    """The largest packet in bytes; 1500 when left out."""

    @model_validator(mode="after")
    def _reaches_its_routers(self) -> Self:
        for route in self.routes:
            if any(route.via == each.ip for each in self.addresses):
                refuse(f"has a route through {route.via}, which is its own address", "name the router", hidden=True)
            if not self.dhcp and not any(is_beside(route.via, each.network) for each in self.addresses):
                cure = f"give it an address in the network of {route.via}, or a router that it reaches"
                refuse(f"has a route through {route.via}, which is in none of its networks", cure, hidden=True)
        return self


class OtherVlan(Addressed):
    """A tagged network on a link."""

    id: Annotated[Whole, Field(ge=1, le=4094)] = Field(examples=[110])
    """Its number."""


class SelectedPort(Model):
    """One port by what it is, and not by the name that the kernel gives it."""

    mac: Mac | None = None
    """Its MAC address."""
    bus_path: Port | None = None
    """Where it is plugged in."""
    driver: Text | None = None
    """The driver of the kernel, where no other port has the same."""

    @model_validator(mode="after")
    def _selects(self) -> Self:
        if not (self.mac or self.bus_path or self.driver):
            refuse("selects no port", "give its mac, its busPath or its driver", hidden=True)
        return self


class Bridge(Model):
    """A switch in the machine, such as for virtual machines."""

    ports: Annotated[tuple[Interface, ...], AfterValidator(distinct)] = ()
    """The links that are plugged into it, by the kernel's names."""
    stp: Flag = False
    """Whether it speaks the spanning tree protocol."""


class OtherLink(Addressed):
    """One more link of a machine: a port by the kernel's name, unless it says what else it is."""

    port: SelectedPort | None = None
    """The port it is, where the kernel's name is not sure."""
    bond: Bond | None = None
    """The ports it is made of."""
    bridge: Bridge | None = None
    """What it connects."""
    dummy: Flag = False
    """Whether it is no port at all: an address that is there whatever the cables do."""
    vlans: tuple[OtherVlan, ...] = ()
    """The tagged networks on it. The link of the node's own address can be here for them alone."""

    @model_validator(mode="after")
    def _is_one_thing(self) -> Self:
        kinds = [kind for kind in ("port", "bond", "bridge", "dummy") if getattr(self, kind)]
        if len(kinds) > 1:
            refuse(f"is {' and '.join(kinds)} at once", "write one of them", hidden=True)
        ids = [vlan.id for vlan in self.vlans]
        if again := {each for each in ids if ids.count(each) > 1}:
            refuse(f"has the VLAN {min(again)} twice", "make one entry of them", hidden=True)
        if larger := [vlan for vlan in self.vlans if (vlan.mtu or 0) > (self.mtu or ETHERNET)]:
            message = f"has the VLAN {larger[0].id} with an MTU of {larger[0].mtu}, and a smaller one itself"
            refuse(message, f"give the link an mtu of {larger[0].mtu}", hidden=True)
        return self

    @property
    def is_port(self) -> bool:
        """Whether it is one port of the machine."""
        return not (self.bond or self.bridge or self.dummy)
