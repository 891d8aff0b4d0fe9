"""A node of the cluster to import, as described by its machine config."""

import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from functools import cached_property
from ipaddress import IPv4Address, IPv4Interface, IPv4Network, IPv6Interface, IPv6Network, ip_network
from typing import Any
from urllib.parse import urlsplit

from talos_stacks.findings import Finding, Location, join_names, show
from talos_stacks.machineconfig.addresses import matches_subnets, parse_interface
from talos_stacks.machineconfig.link_settings import LinkSettings, link_settings
from talos_stacks.machineconfig.paths import format_config_path, locate_field, values_by_title
from talos_stacks.machineconfig.schematic import FactoryInstaller, Schematic
from talos_stacks.machinery import ConfigError, Configuration
from talos_stacks.machinery.generate import check_cluster_endpoint
from talos_stacks.machinery.releases.versions import ImageRef, Version, image_version, parse_tag, release_of
from talos_stacks.migration.talos.source_patches import SourcePatch
from talos_stacks.migration.yaml_writer import Blank
from talos_stacks.topology.addresses import is_private
from talos_stacks.topology.images import OFFICIAL_INSTALLER

IPV4_HINT = "a stack reaches its nodes over IPv4, so give each node an IPv4 address before the import"
_IPV4 = re.compile(r"([0-9]{1,3}\.){3}[0-9]{1,3}")


def own_address(config: Configuration, kubelet_networks: Sequence[IPv4Network]) -> IPv4Address | None:
    """Return the node's static address, or None if DHCP may assign it or several networks are equally likely.

    A static address alone shows nothing: it may be on a storage link, while the main link uses DHCP by default.
    """
    links = list(link_settings(config))
    subnets = config.find("machine", "kubelet", "nodeIP", "validSubnets") or ()
    static = (address for link in links for address in link.addresses if isinstance(address, IPv4Interface))
    candidates = [address for address in static if matches_subnets(address.ip, subnets)]
    api = _ipv4_addresses(*config.vips, _endpoint_host(config))
    routed = [link for link in links if _ipv4_addresses(*link.gateways)]
    has_other_lease = any(link.dhcp and all(link.reference != one.reference for one in routed) for link in links)
    evidence = (
        [one for one in candidates if any(one.ip in net and net.subnet_of(one.network) for net in kubelet_networks)],
        [one for one in candidates if any(address in one.network for address in api)],
        [one for one in candidates if not has_other_lease and any(one in link.addresses for link in routed)],
    )
    if not any(evidence):
        return None
    for supported in evidence:
        candidates = [one for one in candidates if one in supported] or candidates
    return candidates[0].ip if len({one.network for one in candidates}) == 1 else None


def _endpoint_host(config: Configuration) -> str:
    try:
        return urlsplit(config.endpoint).hostname or ""
    except ValueError:  # the import reports an invalid endpoint
        return ""


def _ipv4_addresses(*texts: str) -> list[IPv4Address]:
    addresses = []
    for text in texts:
        try:
            addresses.append(IPv4Address(text))
        except ValueError:
            continue
    return addresses


@dataclass(frozen=True)
class VirtualMachine:
    """An existing VM that the stack adopts. All fields are in the stack file's format.

    ``network`` holds the defaults for values that the machine configs do not set.
    """

    platform: Mapping[str, Any]
    node: Mapping[str, Any]
    network: Mapping[str, Any] = field(default_factory=dict)
    role: Mapping[str, Any] = field(default_factory=dict)
    """The node keys that all VMs of the node's role share."""
    kept: tuple[str, ...] = ()
    """The VM's settings that no key expresses. The VM keeps them, but a new one would not get them."""
    overwritten: tuple[str, ...] = ()
    """The VM's settings that the stack replaces with its own."""
    name: str = ""
    """The VM's name on its platform."""
    subnet: IPv4Network | Blank | None = None
    """The subnet of the node's address. It is a blank if all VMs must share one subnet, which the state lacks."""
    gateway: IPv4Address | None = None
    """The default gateway that a VM in its place would need."""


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
    label: str = ""
    """The other tool's name for the node. It names the node in the stack if the hostname is not known."""
    running_talos: Version | None = None
    """The Talos version that the node reports, or None if it was not queried."""
    running_schematic: str | None = None
    """The schematic ID that the node reports, an empty string if it has none, or None if it was not queried."""
    running_tag: str = ""
    """The version as the node reports it, such as ``v1.14.0-rc.1``. Empty if the node was not queried."""
    running_installer: str = ""
    """The installer of what the node runs, if the source knows that apart from the config."""
    patches: tuple[SourcePatch, ...] = field(default=(), repr=False)
    """The project's patches that may have contributed to the config, in merge order."""
    files: tuple[str, ...] = ()
    """The files that the import built the config from."""
    architecture: str = ""
    """The CPU architecture that the node reports or the project states. Empty if it is not known."""
    node_addresses: frozenset[str] = frozenset()
    """The addresses of the machine's Node. Empty if Kubernetes was not queried."""
    talos_platform: str = ""
    """The Talos platform that the node reports. Empty if it was not queried."""
    outer_address: IPv4Address | None = None
    """A public address of the machine, if the import has reached the cluster at such an address."""

    @property
    def name(self) -> str:
        """The node's name in the stack, which is the hostname without its domain if that is known."""
        return node_name(self.said_name or self.configuration.hostname or self.label)

    @cached_property
    def address(self) -> IPv4Address | None:
        """The given address, or else the static one that the config shows to be the node's own."""
        return self._inner_address or self.said_address or own_address(self.configuration, self.kubelet_networks)

    @property
    def public_address(self) -> IPv4Address | None:
        """The address at which the machine is reached, if the node uses another one."""
        public = self.said_address if self._inner_address else self.outer_address
        return None if self.virtual or public == self.address else public

    @cached_property
    def _inner_address(self) -> IPv4Address | None:
        """The private address that the kubelet uses in place of a given public one, if that is known."""
        said, networks = self.said_address, self.kubelet_networks
        if said is None or is_private(said) or self.virtual or any(said in network for network in networks):
            return None
        known = _ipv4_addresses(*self.node_addresses, *(str(one.ip) for link in self._links for one in link.addresses))
        inner = {one for one in known if is_private(one) and any(one in network for network in networks)}
        return inner.pop() if len(inner) == 1 else None

    @property
    def addresses(self) -> list[str]:
        """The node's address, and every static address of its links."""
        return [str(self.address), *(str(address.ip) for link in self._links for address in link.addresses)]

    @property
    def static_address(self) -> IPv4Interface | None:
        """The node's address with its prefix length, or None if its config does not set it."""
        addresses = (address for link in self._links for address in link.addresses)
        return next((one for one in addresses if isinstance(one, IPv4Interface) and one.ip == self.address), None)

    @property
    def ipv6_address(self) -> IPv6Interface | None:
        """The IPv6 address of the Node, or else the only static one on the link that has the node's address."""
        own = (link for link in self._links if self.static_address in link.addresses)
        static = [one for link in own for one in link.addresses if isinstance(one, IPv6Interface)]
        reported = [one for one in map(parse_interface, self.node_addresses) if isinstance(one, IPv6Interface)]
        candidates = [next((one for one in static if one.ip == known.ip), known) for known in reported] or static
        routable = [one for one in candidates if not one.is_link_local]
        return routable[0] if len(routable) == 1 else None

    @property
    def known_subnet(self) -> IPv4Network | None:
        """The subnet of the node's static address, or else the one that its platform gives it."""
        if self.static_address:
            return self.static_address.network
        return self.virtual.subnet if self.virtual and isinstance(self.virtual.subnet, IPv4Network) else None

    @property
    def network(self) -> IPv4Network | None:
        """The node's known subnet, or else the narrowest of the kubelet's that has its address."""
        containing = (network for network in self.kubelet_networks if self.address and self.address in network)
        narrowest = min(containing, key=lambda network: network.num_addresses, default=None)
        return self.known_subnet or narrowest

    @property
    def primary_link(self) -> LinkSettings:
        """The link that has the node's address, else its VIP, else DHCP. It has no name if there is none."""
        links = (
            *(link for link in self._links if self.static_address in link.addresses),
            *(link for link in self._links if link.vip == self.vip),
            *(link for link in self._links if link.dhcp),
        )
        return next(iter(links), LinkSettings(""))

    @property
    def gateways(self) -> list[str]:
        return [gateway for link in self._links for gateway in link.gateways if _IPV4.fullmatch(gateway)]

    @property
    def vip(self) -> str | None:
        """The control plane's shared IPv4 address, if the config has one. That on the node's own link is preferred."""
        own = {link.name for link in self._links if self.static_address in link.addresses}
        links = sorted(self._links, key=lambda link: link.name not in own)
        return next((link.vip for link in links if _IPV4.fullmatch(link.vip)), None)

    @cached_property
    def kubelet_networks(self) -> list[IPv4Network]:
        """The IPv4 subnets that the kubelet may pick its address from."""
        subnets = self.configuration.find("machine", "kubelet", "nodeIP", "validSubnets") or ()
        return [one for subnet in subnets if "/" in subnet and isinstance(one := _parse_subnet(subnet), IPv4Network)]

    @property
    def cluster(self) -> str:
        return self.configuration.cluster_name

    @property
    def is_control_plane(self) -> bool:
        return self.configuration.machine_type == "controlplane"

    @property
    def installer(self) -> str:
        return str(self.configuration.find("machine", "install", "image") or "")

    @property
    def talos(self) -> Version | None:
        """The Talos version that the node reports, or else the installer's."""
        return parse_tag(self.tag)

    @property
    def image(self) -> str:
        """The installer of what the node runs, as far as the source knows."""
        return self.running_installer or self.installer

    @property
    def tag(self) -> str:
        """The tag of the installer, unless the node reports another release."""
        own, running = ImageRef.parse(self.image).tag, release_of(self.running_tag or str(self.running_talos or ""))
        return own if running in ("", release_of(own)) else running

    @property
    def has_default_installer(self) -> bool:
        """Whether the node's version is known only from an installer that the config's generator may have chosen."""
        factory = FactoryInstaller.parse(self.installer)
        is_plain = factory is not None and factory.schematic_id == Schematic().id
        is_default = is_plain or ImageRef.parse(self.installer).repository == OFFICIAL_INSTALLER
        return is_default and not (self.running_talos or self.running_installer)

    @property
    def allows_scheduling(self) -> bool:
        """Whether a control plane node runs ordinary pods. Talos reads the deprecated field if the other is unset."""
        values = (self.configuration.find("cluster", f"allowSchedulingOn{key}") for key in ("ControlPlanes", "Masters"))
        return bool(next((value for value in values if value is not None), False))

    @property
    def kubernetes(self) -> Version | None:
        """The Kubernetes version, from the kubelet image's tag."""
        return image_version(str(self.configuration.find("machine", "kubelet", "image") or ""))

    def missing(self) -> Iterator[Finding]:
        """Yield an error for each detail that the user must provide."""
        location = Location(file=self.source)
        if not self.name:
            yield Finding(location, "has no hostname", "pass --control-plane NAME=ADDRESS or --worker NAME=ADDRESS")
        if self.is_control_plane:
            yield from self._cluster_errors()
        if self.address:
            return
        label, static = self.name or "NAME", self.addresses[1:]
        option = f"--{'control-plane' if self.is_control_plane else 'worker'} {label}=ADDRESS"
        known = static or [_endpoint_host(self.configuration)]
        if all(":" in address for address in known):
            hint = f"{IPV4_HINT}; if the node already has one, pass {option}"
            yield Finding(location, f"{label} has only IPv6 addresses in its config", hint)
        else:
            doubt = f" that is clearly its main one (it has {join_names(static)})" if static else ""
            yield Finding(location, f"{label} has no static address{doubt}", f"pass {option}")

    def path_of(self, *field: str) -> str:
        """Return where this machine's config has a v1alpha1 field, for a message."""
        return str(format_config_path(*locate_field(field, values_by_title(self.configuration))))

    def _cluster_errors(self) -> Iterator[Finding]:
        """Yield an error for each invalid value that the stack file takes from a control plane's config."""
        location = Location(file=self.source)
        if not self.cluster:
            message = f"{self.path_of('cluster', 'clusterName')} is missing or empty"
            yield Finding(location, message, "set it to the cluster's name")
        try:
            check_cluster_endpoint(self.configuration.endpoint)
        except ConfigError:
            message = f"{self.path_of('cluster', 'controlPlane', 'endpoint')} is missing or invalid"
            yield Finding(location, message, "set it to the cluster's endpoint, such as https://10.0.0.10:6443")
        for key in ("podSubnets", "serviceSubnets"):
            for subnet in self.configuration.find("cluster", "network", key) or ():
                if not _parse_subnet(subnet):
                    message = f"{self.path_of('cluster', 'network', key)}: {show(subnet)} is not a subnet"
                    yield Finding(location, message, "use the form 10.244.0.0/16")

    @cached_property
    def _links(self) -> list[LinkSettings]:
        return list(link_settings(self.configuration))


def _parse_subnet(text: str) -> IPv4Network | IPv6Network | None:
    try:
        return ip_network(text, strict=False)
    except ValueError:
        return None


def node_name(host: str) -> str:
    """Return the Node name that Talos derives from a hostname."""
    return host.partition(".")[0].lower()
