"""What an update knows about a server without calling its BMC: its ISO, its identity and the next step."""

import contextlib
import os
import re
import socket
from collections.abc import Iterable, Iterator
from dataclasses import dataclass, replace
from enum import Enum, auto
from importlib.util import find_spec
from ipaddress import IPv4Address, IPv6Address, ip_address
from typing import Self
from uuid import UUID

from talos_stacks.core.ports import TALOS_API_PORT
from talos_stacks.machineconfig.schematic import Schematic, disk_image, installed_release
from talos_stacks.topology import Node, Topology
from talos_stacks.topology.links import vlan_name
from talos_stacks.topology.platforms.bare_metal.rules import boot_port
from talos_stacks.topology.platforms.bare_metal.settings import bmc_of

POWER_CYCLE = "TALOS_STACKS_POWER_CYCLE"
"""The environment variable that names, separated by commas, the new nodes whose running servers may be powered off."""
GUIDE = "docs/how-to/redfish.md"
_PLACEHOLDER_SERIAL = re.compile(
    r"(.)\1*|0?123456789\d*|n/?a|none|unknown|empty|default string|to be filled.*|not (specified|available|applicable)"
    r"|(system|chassis) serial number|sku",
    re.IGNORECASE,
)
_PLACEHOLDER_UUID = re.compile(r"(.)\1*|03000200040005000006000700080009|00020003000400050006000700080009")
_CONNECT_SECONDS = 5.0


def is_power_cycle_confirmed(name: str) -> bool:
    return name in os.environ.get(POWER_CYCLE, "").replace(",", " ").split()


def check_redfish_extra(topology: Topology) -> Iterator[str]:
    """Yield an error if a node has a BMC, but sushy is not installed."""
    if any(map(bmc_of, (*topology.nodes, *topology.retiring))) and find_spec("sushy") is None:
        yield (
            "bmc: needs the optional Redfish support, which is not installed;"
            " install it as in docs/how-to/redfish.md#requirements"
        )


def describe_boot(node: Node) -> str:
    """Describe what an update does to the server of a new node. It is empty for a node without a BMC."""
    if (bmc := bmc_of(node)) is None:
        return ""
    condition = "whatever it runs now" if is_power_cycle_confirmed(node.name) else "if it is powered off"
    return f"the server at {bmc.url} is booted from the ISO {condition}, and its install disk is erased"


@dataclass(frozen=True)
class BootIso:
    """The ISO that boots a node's server into maintenance mode."""

    schematic: Schematic
    url: str
    mirror_url: str | None = None

    @classmethod
    def of(cls, topology: Topology, node: Node, *, halts: bool = False) -> Self:
        """Extend the node's schematic with kernel arguments. The installed system has the node's own schematic.

        A stock ISO halts if Talos is on a disk, which would rule out reinstalling a server. Without the halt,
        it starts the node whose config is on that disk.
        """
        image = topology.image_of(node)
        schematic = Schematic.of(image)
        if not schematic.existing_id:
            added = [] if halts else ["-talos.halt_if_installed"]
            added += _address_arguments(topology, node)
            schematic = replace(schematic, extra_kernel_args=(*schematic.extra_kernel_args, *added))
        iso = disk_image(
            topology.image_factory,
            topology.platform.image_platform,
            schematic.id,
            installed_release(topology, node),
            image_format="iso",
            architecture=topology.architecture_of(node),
            secure_boot=image.secure_boot,
        )
        if (bmc := bmc_of(node)) and bmc.iso_mirror:
            return cls(schematic, iso.url, bmc.iso_mirror + iso.url[iso.url.rindex("/image/") :])
        return cls(schematic, iso.url)

    def is_among(self, images: Iterable[str]) -> bool:
        """Return whether one of a BMC's inserted images may be this ISO. Some BMCs shorten the URL, or omit it."""
        file_name = self.url.rpartition("/")[2]
        return any(image in ("", file_name) or self.schematic.id in image for image in images)


def _address_arguments(topology: Topology, node: Node) -> Iterator[str]:
    """Yield the kernel arguments for a static address. Source: Talos v1.13.9, controllers/network/cmdline.go."""
    bmc, link, device = bmc_of(node), topology.link_of(node), boot_port(topology, node)
    if bmc is None or bmc.dhcp or device is None:
        return
    if link and link.vlan:
        yield f"vlan={device}.{link.vlan.id}:{device}"
        device = vlan_name(device, link.vlan.id)
    site, prefix = topology.site_of(node), topology.with_prefix(node.address).rpartition("/")[2]
    gateway = next((_field(gateway) for gateway in site.gateways if gateway.version == node.address.version), "")
    nameservers = [*map(_field, site.nameservers), "", ""][:2]
    time_server = next(_addresses_among(site.time_servers), "")  # a name would make Talos ignore the whole argument
    fields = (_field(node.address), "", gateway, prefix, "", device, "off", *nameservers, time_server)
    yield f"ip={':'.join(fields).rstrip(':')}"


def _addresses_among(hosts: Iterable[str]) -> Iterator[str]:
    for host in hosts:
        with contextlib.suppress(ValueError):
            yield _field(ip_address(host))


def _field(address: IPv4Address | IPv6Address) -> str:
    return f"[{address}]" if isinstance(address, IPv6Address) else str(address)


class Answer(Enum):
    """What responds at the node's address."""

    CONFIGURED = auto()
    """Talos, with a config of this cluster."""
    MAINTENANCE = auto()
    NOTHING = auto()
    """Nothing does, or something that is not a node of this cluster."""


class BootStep(Enum):
    """What to do with a server at whose address nothing responds."""

    BOOT = auto()
    POWER_CYCLE = auto()
    WAIT = auto()
    """An interrupted update has already booted it."""
    REJECT = auto()


def next_step(*, is_off: bool, has_iso: bool, is_confirmed: bool) -> BootStep:
    """Return the step. A server that is on may run anything, so only the user can allow cutting its power."""
    if is_off:
        return BootStep.BOOT
    if is_confirmed:
        return BootStep.POWER_CYCLE
    return BootStep.WAIT if has_iso else BootStep.REJECT


def identifiers(uuid: str | None, serials: Iterable[str | None]) -> set[str]:
    """Return the values that identify a machine, without those that firmware has when its maker set none.

    Firmware and BMCs disagree on the byte order of a UUID's first three fields, so both orders are included.
    """
    found = {f"serial {it.casefold()}" for it in serials if it and not _PLACEHOLDER_SERIAL.fullmatch(it)}
    try:
        parsed = UUID(uuid or "")
    except ValueError:
        return found
    return found if _PLACEHOLDER_UUID.fullmatch(parsed.hex) else found | {parsed.bytes.hex(), parsed.bytes_le.hex()}


def is_reachable(node: Node) -> bool:
    try:
        with socket.create_connection((str(node.reached_at), TALOS_API_PORT), timeout=_CONNECT_SECONDS):
            return True
    except OSError:
        return False
