"""A node's primary link, when it is more than a plain port: a bond, a VLAN, or a VLAN on a bond."""

import hashlib
from typing import Annotated, Literal, Self

from pydantic import AfterValidator, Field, model_validator

from talos_stacks.topology.model import Model, reject
from talos_stacks.topology.types import Integer, Interface, distinct, matching, typed

DEFAULT_MTU = 1500
"""The default MTU, in bytes."""


_PORT = matching(
    r"(?!(eth|en[opsx])\w*$)[^\s*?\[\]]+",
    "a port's bus path",
    "use the full bus path, as shown by talosctl get links -o yaml",
    wrong="does not identify a single port",
)
Port = Annotated[str, *typed(_PORT, "0000:18:00.0")]
Mtu = Annotated[Integer, Field(ge=1280, le=9216)]


MAX_LINK_NAME_LENGTH = 15
"""The kernel's limit on the length of a link name."""


def vlan_name(link: str, number: int) -> str:
    """Return a VLAN's link name, such as ``eth0.110``. A name that is too long is shortened as Talos does it."""
    name = f"{link}.{number}"
    digest = hashlib.sha256(link.encode()).hexdigest()
    return name if len(name) <= MAX_LINK_NAME_LENGTH else f"{link[:4]}{digest[:6]}.{number}"


class Bond(Model):
    """A bond of several ports. Members are selected by bus path, never by kernel name."""

    mode: Literal[
        "802.3ad", "active-backup", "balance-rr", "balance-xor", "broadcast", "balance-tlb", "balance-alb"
    ] = "802.3ad"
    """The bonding mode. The default, 802.3ad (LACP), must also be enabled on the switches."""
    members: Annotated[tuple[Port, ...], AfterValidator(distinct)] = Field(
        min_length=2, examples=[["0000:18:00.0", "0000:18:00.1"]]
    )
    """The bus paths of at least two member ports, as shown by `talosctl get links -o yaml`."""
    xmit_hash_policy: Literal["layer2", "layer2+3", "layer3+4", "encap2+3", "encap3+4"] | None = None
    """The hash policy that assigns traffic to members. The kernel's default is layer2."""
    lacp_rate: Literal["slow", "fast"] | None = None
    """How often LACP packets are sent: every 30 seconds (slow) or every second (fast). Only for mode 802.3ad."""
    miimon: Annotated[Integer, Field(ge=1)] = 100
    """The link monitoring interval in milliseconds. Defaults to 100, because the kernel's own default is off."""

    @model_validator(mode="after")
    def _validate_lacp_rate(self) -> Self:
        if self.lacp_rate is not None and self.mode != "802.3ad":
            hint = "remove lacpRate, or set mode: 802.3ad"
            reject(f"sets lacpRate, but mode {self.mode} does not use LACP", hint, hidden=True)
        return self


class Vlan(Model):
    """The tagged VLAN that holds the node's address."""

    id: Annotated[Integer, Field(ge=1, le=4094)] = Field(examples=[110])
    """The VLAN ID."""
    mtu: Mtu | None = None
    """The VLAN's MTU in bytes. Defaults to the link's MTU, and cannot exceed it."""


class Link(Model):
    """The primary network link of a node, which holds its address."""

    name: Interface = Field(examples=["bond0"])
    """The name of the bond, or of the port if there is no bond."""
    bond: Bond | None = None
    """Make the link a bond of several ports. If omitted, the link is a single port."""
    vlan: Vlan | None = None
    """The VLAN that holds the node's address. If omitted, the address is on the link itself."""
    mtu: Mtu | None = None
    """The link's MTU in bytes. Defaults to 1500."""

    @model_validator(mode="after")
    def _validate_vlan_mtu(self) -> Self:
        vlan, mtu = self.vlan, self.mtu or DEFAULT_MTU
        if vlan is not None and vlan.mtu is not None and vlan.mtu > mtu:
            hint = f"raise the link's mtu to {vlan.mtu}, or lower the VLAN's to {mtu} or less"
            reject(f"has MTU {mtu}, but its VLAN has MTU {vlan.mtu}", hint, hidden=True)
        return self
