"""A node of the cluster to import, as described by its machine config."""

import re
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from functools import cached_property
from ipaddress import IPv4Address, IPv4Interface, IPv4Network, ip_address, ip_interface
from typing import Any

from talos_stacks.findings import Finding, Location
from talos_stacks.machinery import Configuration
from talos_stacks.versions import Version, read_version

_IMAGE = re.compile(r"(?P<name>[^@]+?):(?P<tag>v[0-9][^:/@]*)(@.*)?")


@dataclass(frozen=True)
class VirtualMachine:
    """An existing VM that the stack adopts. All fields are in the stack file's format.

    ``network`` holds the defaults for values that the machine configs do not set.
    """

    platform: Mapping[str, Any]
    node: Mapping[str, Any]
    network: Mapping[str, Any] = field(default_factory=dict)


@dataclass(frozen=True)
class Machine:
    """A node and its machine config. ``said_name`` and ``said_address`` override the values in the config."""

    source: str
    """The file or address that the config came from, for messages."""
    configuration: Configuration = field(repr=False)
    said_name: str = ""
    said_address: IPv4Address | None = None
    disk: Mapping[str, str] = field(default_factory=dict)
    """The system disk's selector, in the stack file's format. Empty if the node was not queried."""
    images: tuple[Mapping[str, Any], ...] = ()
    """Candidate images in the stack file's format. The schematic ID in the installer image identifies the right one."""

    virtual: VirtualMachine | None = None
    """The node's VM, or None if the stack manages only Talos on it."""

    @property
    def name(self) -> str:
        """The Node name, which is the hostname without its domain. Empty if DHCP assigns the hostname."""
        return node_name(self.said_name or self.configuration.hostname)

    @cached_property
    def address(self) -> IPv4Address | None:
        """The first static address, preferring those in the kubelet's subnets. None if DHCP assigns the address."""
        if self.said_address:
            return self.said_address
        addresses = [interface.ip for interface in self._interfaces]
        allowed = [ip for ip in addresses if any(ip in network for network in self._kubelet_networks)]
        return next(iter([*allowed, *addresses]), None)

    @property
    def network(self) -> IPv4Network | None:
        """The subnet of the node's address, if the config has it."""
        static = next((interface.network for interface in self._interfaces if interface.ip == self.address), None)
        containing = (network for network in self._kubelet_networks if self.address and self.address in network)
        return static or next(containing, None)

    @property
    def vip(self) -> str | None:
        """The control plane's shared IPv4 address, if the config has one."""
        return next((vip for vip in self.configuration.vips if ip_address(vip).version == 4), None)

    @property
    def cluster(self) -> str:
        """The cluster name."""
        return self.configuration.cluster_name

    @property
    def is_control_plane(self) -> bool:
        """Whether the node runs etcd and the Kubernetes API server."""
        return self.configuration.machine_type == "controlplane"

    @property
    def installer(self) -> str:
        """The installer image, with a legacy Image Factory name converted to the current one."""
        return current_installer_name(str(self.configuration.find("machine", "install", "image") or ""))

    @property
    def talos(self) -> Version | None:
        """The Talos version, from the installer's tag."""
        return tag_of(self.installer)

    @property
    def kubernetes(self) -> Version | None:
        """The Kubernetes version, from the kubelet image's tag."""
        return tag_of(str(self.configuration.find("machine", "kubelet", "image") or ""))

    def missing(self) -> Iterator[Finding]:
        """Yield an error for each detail that the user must provide."""
        location = Location(file=self.source)
        if not self.name:
            yield Finding(location, "has no hostname", "pass --control-plane NAME=ADDRESS or --worker NAME=ADDRESS")
        if not self.address:
            label = self.name or "NAME"
            yield Finding(
                location,
                f"{label} has no static address",
                f"pass --control-plane {label}=ADDRESS or --worker {label}=ADDRESS",
            )

    @cached_property
    def _interfaces(self) -> list[IPv4Interface]:
        return [
            interface
            for text in _addresses(self.configuration)
            if isinstance(interface := ip_interface(text), IPv4Interface)
        ]

    @cached_property
    def _kubelet_networks(self) -> list[IPv4Network]:
        subnets = self.configuration.find("machine", "kubelet", "nodeIP", "validSubnets") or ()
        return [IPv4Network(subnet) for subnet in subnets if re.fullmatch(r"[0-9.]+/[0-9]+", str(subnet))]


def node_name(host: str) -> str:
    """Return the Node name that Talos derives from a hostname."""
    return host.partition(".")[0].lower()


def current_installer_name(installer: str) -> str:
    """Convert a legacy Image Factory installer name to the current, per-platform one."""
    return installer.replace("/installer/", "/metal-installer/")


def tag_of(image: str) -> Version | None:
    """Return the version in an image's tag."""
    match = _IMAGE.fullmatch(image)
    return read_version(match["tag"]) if match else None


def _addresses(configuration: Configuration) -> Iterator[str]:
    """Yield the static addresses of all interfaces, VLANs and links."""
    for device in configuration.find("machine", "network", "interfaces") or ():
        for part in (device, *(device.get("vlans") or ())):
            yield from map(str, part.get("addresses") or ())
    for document in configuration.documents:
        entries: Any = document.values.get("addresses") or ()
        yield from (str(entry["address"]) for entry in entries if isinstance(entry, dict) and "address" in entry)
