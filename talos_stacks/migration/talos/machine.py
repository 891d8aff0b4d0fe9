"""A machine of a cluster that runs, as its configuration describes it."""

import re
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from functools import cached_property
from ipaddress import IPv4Address, IPv4Interface, IPv4Network, ip_address, ip_interface
from typing import Any

from talos_stacks.findings import Finding, Place
from talos_stacks.machinery import Configuration
from talos_stacks.versions import Version, read_version

_IMAGE = re.compile(r"(?P<name>[^@]+?):(?P<tag>v[0-9][^:/@]*)(@.*)?")


@dataclass(frozen=True)
class Virtual:
    """A virtual machine that the stack adopts: ``platform`` and the keys of its node, as a stack file has them.

    ``network`` is what that has where no configuration says it.
    """

    platform: Mapping[str, Any]
    node: Mapping[str, Any]
    network: Mapping[str, Any] = field(default_factory=dict)


@dataclass(frozen=True)
class Machine:
    """Its name and address, where they were asked or said; otherwise they are read from its configuration."""

    source: str
    """What the configuration came from, for messages: a file, or an address."""
    configuration: Configuration = field(repr=False)
    said_name: str = ""
    said_address: IPv4Address | None = None
    disk: Mapping[str, str] = field(default_factory=dict)
    """What selects the disk that Talos is on, as a stack file has it; nothing where only the machine knows."""
    images: tuple[Mapping[str, Any], ...] = ()
    """Images as a stack file has them, one of which may be its own: that is named after what is in it."""

    virtual: Virtual | None = None
    """What it is on its platform; None where the stack only manages what runs on it."""

    @property
    def name(self) -> str:
        """Its host name without a domain, as its Node has it; empty where it asks a DHCP server for one."""
        return node_name(self.said_name or self.configuration.hostname)

    @cached_property
    def address(self) -> IPv4Address | None:
        """Where it is reached: of several the first that kubelet may take. None where a DHCP server decides."""
        if self.said_address:
            return self.said_address
        found = [each.ip for each in self._interfaces]
        allowed = [each for each in found if any(each in network for network in self._kubelet_networks)]
        return next(iter([*allowed, *found]), None)

    @property
    def network(self) -> IPv4Network | None:
        """The subnet of its address, as far as the configuration says it."""
        own = next((each.network for each in self._interfaces if each.ip == self.address), None)
        around = (each for each in self._kubelet_networks if self.address and self.address in each)
        return own or next(around, None)

    @property
    def vip(self) -> str | None:
        """The IPv4 address that the control planes share, as far as its configuration says it."""
        return next((each for each in self.configuration.vips if ip_address(each).version == 4), None)

    @property
    def cluster(self) -> str:
        """The name of its cluster."""
        return self.configuration.cluster_name

    @property
    def is_control_plane(self) -> bool:
        """Whether it runs etcd and the Kubernetes API."""
        return self.configuration.machine_type == "controlplane"

    @property
    def installer(self) -> str:
        """The image that Talos was installed from, and is again; by its present name where it has an older one."""
        return present_name(str(self.configuration.find("machine", "install", "image") or ""))

    @property
    def talos(self) -> Version | None:
        """The release of its installer."""
        return tag_of(self.installer)

    @property
    def kubernetes(self) -> Version | None:
        """The release of its kubelet."""
        return tag_of(str(self.configuration.find("machine", "kubelet", "image") or ""))

    def missing(self) -> Iterator[Finding]:
        """Yield what has to be said of it."""
        place = Place(file=self.source)
        if not self.name:
            yield Finding(place, "has no host name", "name the machine: --control-plane NAME=ADDRESS, or --worker")
        if not self.address:
            named = self.name or "NAME"
            yield Finding(
                place,
                f"{named} has no address of its own",
                f"say where it is: --control-plane {named}=ADDRESS, or --worker",
            )

    @cached_property
    def _interfaces(self) -> list[IPv4Interface]:
        return [
            found for text in _addresses(self.configuration) if isinstance(found := ip_interface(text), IPv4Interface)
        ]

    @cached_property
    def _kubelet_networks(self) -> list[IPv4Network]:
        subnets = self.configuration.find("machine", "kubelet", "nodeIP", "validSubnets") or ()
        return [IPv4Network(each) for each in subnets if re.fullmatch(r"[0-9.]+/[0-9]+", str(each))]


def node_name(host: str) -> str:
    """Return what Talos calls the Node of a host."""
    return host.partition(".")[0].lower()


def present_name(installer: str) -> str:
    """Return what the Image Factory calls an installer since there is one for each platform."""
    return installer.replace("/installer/", "/metal-installer/")


def tag_of(image: str) -> Version | None:
    """Return the release that an image is tagged with."""
    found = _IMAGE.fullmatch(image)
    return read_version(found["tag"]) if found else None


def _addresses(configuration: Configuration) -> Iterator[str]:
    """Yield the static addresses of all interfaces, VLANs and links."""
    for device in configuration.find("machine", "network", "interfaces") or ():
        for part in (device, *(device.get("vlans") or ())):
            yield from map(str, part.get("addresses") or ())
    for document in configuration.documents:
        entries: Any = document.values.get("addresses") or ()
        yield from (str(each["address"]) for each in entries if isinstance(each, dict) and "address" in each)
