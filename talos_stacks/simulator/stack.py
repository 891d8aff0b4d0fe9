"""A stack as the lab sees it: the machines to simulate, and the addresses and ports to serve.

The topology's own reader parses the stack file. Rejecting it is the program's job, so the lab takes its valid parts.
"""

import itertools
import re
import sys
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from functools import cached_property
from ipaddress import IPv4Address, IPv6Address
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

from talos_stacks.core.ports import KUBERNETES_API_PORT, TALOS_API_PORT
from talos_stacks.core.trees import walk
from talos_stacks.simulator.addresses import (
    CLOUD_ADDRESS,
    FACTORY_ADDRESS,
    HTTPS,
    REMOTE_ADDRESS,
    SCALEWAY_ADDRESS,
    SCALEWAY_HOST,
    STORAGE_ADDRESS,
    UNREACHABLE_ADDRESS,
    parse_address,
)
lazy from talos_stacks.project.inventory import InventoryError
lazy from talos_stacks.simulator.bare_metal import describe_machines
lazy from talos_stacks.topology import (
    IMAGE_FACTORY,
    KubeadmNode,
    Node,
    OpenStackSettings,
    ProxmoxNode,
    ProxmoxSettings,
    ScalewaySettings,
    Topology,
    stackfile,
)
lazy from talos_stacks.topology.loader import load_valid_parts
lazy from talos_stacks.topology.node_ranges import expand_nodes, mapping

_ETCD_PORTS = (2379, 2380)


class StackError(Exception):
    """The stack file is missing or unreadable."""


@dataclass(frozen=True)
class LabStack:
    """A stack that a lab simulates."""

    name: str
    path: Path
    cluster: Mapping[str, Any] = field(repr=False)
    """The raw topology, with node ranges expanded."""
    foundation: Mapping[str, Any] = field(default_factory=dict, repr=False)
    """The raw foundation, which a stack may have with or without a cluster."""

    @cached_property
    def topology(self) -> Topology:
        """The valid parts of the cluster. It has no nodes if the stack has no cluster."""
        return load_valid_parts(self.cluster)

    @property
    def deploy_order(self) -> tuple[LabStack, ...]:
        """The stacks to deploy, in order: the foundation's stack if it is a separate one, then this stack."""
        name = self.topology.platform.foundation_stack or self.name
        return (self,) if name == self.name else (read(name, self.path.parent), self)

    @property
    def leaves_topology_to_program(self) -> bool:
        """Whether the stack has neither a cluster nor a foundation. Its lab starts without machines."""
        return not self.cluster and not self.foundation

    @property
    def platform(self) -> str:
        """The platform kind, or "" if there is none. Foundations are always on Scaleway."""
        if self.foundation and not self.cluster:
            return "scaleway"
        return str(self.topology.platform.kind or "")

    @property
    def uses_port_forwards(self) -> bool:
        """Whether clients outside the private network reach the nodes through gateway port forwards."""
        return bool(self.topology.platform.port_forward_mode)

    @property
    def public_addresses(self) -> list[str]:
        return list(self.topology.public_addresses.values())

    @property
    def may_be_remote(self) -> bool:
        """Whether an operator without a route to the node network may have a way to the nodes."""
        return bool(self.remote_forwards() or self.public_addresses) or self.leaves_topology_to_program

    @property
    def public_services(self) -> list[tuple[str, int]]:
        """The address and port of each public service: the Image Factory, object storage and Scaleway's API."""
        factory = str(parse_address(_host(self.factory)) or FACTORY_ADDRESS)
        return [(factory, self.factory_port), (STORAGE_ADDRESS, HTTPS), (SCALEWAY_ADDRESS, HTTPS)]

    @property
    def scaleway_project(self) -> str:
        """The ID of the Scaleway project. Empty on other platforms."""
        settings = self.topology.platform
        return settings.project if isinstance(settings, ScalewaySettings) else str(self.foundation.get("project", ""))

    @property
    def region(self) -> str:
        """The Scaleway region, whose object storage is used to import boot images. Empty on other platforms."""
        settings = self.topology.platform
        zone = settings.zone if isinstance(settings, ScalewaySettings) else str(self.foundation.get("zone", ""))
        return zone.rpartition("-")[0] if self.platform == "scaleway" else ""

    @property
    def object_storage(self) -> str:
        """The hostname of the region's object storage. Empty on other platforms."""
        return f"s3.{self.region}.scw.cloud" if self.region else ""

    @property
    def factory(self) -> str:
        return self.topology.image_factory

    @property
    def openstack(self) -> OpenStackSettings | None:
        """The platform's settings, or None on other platforms."""
        settings = self.topology.platform
        return settings if isinstance(settings, OpenStackSettings) else None

    @property
    def identity_service(self) -> str:
        """The URL of OpenStack's identity service; empty for other platforms."""
        return self.openstack.auth_url if self.openstack else ""

    @property
    def cloud_api(self) -> str:
        """The URL of OpenStack's identity service or of the Proxmox VE API; empty for other platforms."""
        settings = self.topology.platform
        return settings.endpoint if isinstance(settings, ProxmoxSettings) else self.identity_service

    @property
    def cloud_address(self) -> str:
        """The address of that API in the lab."""
        return str(parse_address(_host(self.cloud_api)) or CLOUD_ADDRESS)

    @property
    def cloud_port(self) -> int:
        return _port(self.cloud_api) or HTTPS

    @property
    def openstack_region(self) -> str:
        return self.openstack.region if self.openstack else ""

    @property
    def kubernetes(self) -> str:
        """The Kubernetes version, such as v1.35.4. Empty if the stack has no cluster."""
        return str(self.topology.versions.kubernetes) if self.cluster else ""

    @property
    def nodes(self) -> tuple[Node, ...]:
        """The nodes that have a valid name and address, also those that retire or that join later."""
        return self.topology.nodes

    @property
    def reservations(self) -> dict[str, str]:
        """The DHCP reservations: addresses by lowercase MAC address."""
        vms = (node for node in self.nodes if isinstance(node, ProxmoxNode))
        return {node.mac.lower(): str(node.address) for node in vms if node.mac}

    @property
    def bmcs(self) -> dict[str, Mapping[str, Any]]:
        """The raw BMCs by node name. Invalid ones count too, so that the lab's copy names no real BMC."""
        nodes = self.cluster.get("nodes")
        entries = map(mapping, nodes if isinstance(nodes, list) else ())
        return {str(entry.get("name")): bmc for entry in entries if (bmc := mapping(entry.get("bmc")))}

    @property
    def passphrases(self) -> list[str]:
        """The names of the secrets that hold disk encryption passphrases."""
        encryptions = (node.disk_encryption for node in self.nodes)
        return [encryption.passphrase for encryption in encryptions if encryption and encryption.passphrase]

    @property
    def kubeadm(self) -> tuple[KubeadmNode, ...]:
        """The nodes of the kubeadm cluster to migrate from. Empty for most stacks."""
        return self.topology.kubeadm.nodes if self.topology.kubeadm else ()

    @property
    def addresses(self) -> list[IPv4Address | IPv6Address]:
        machines = [old.address for old in self.kubeadm] + [it for node in self.nodes for it in node.addresses]
        hosts = [*self.vips, _host(self.factory), self._given_host, *self.load_balancers, *self.public_addresses]
        hosts += [address for address, _ in self.remote_forwards()]
        return [*machines, *filter(None, map(parse_address, hosts))]

    @property
    def vips(self) -> list[str]:
        return [str(vip) for vip in self.topology.network.vips]

    @property
    def load_balancers(self) -> list[str]:
        if configured := self.topology.api_server.load_balancers:
            return [str(address) for address in configured]
        if self.kubeadm and not self.vips and self.endpoint_host not in self.control_planes:
            address = parse_address(self.endpoint_host)  # The kubeadm cluster already has an endpoint that works.
            return [str(address)] if address else []
        return []

    @property
    def managed_load_balancers(self) -> list[str]:
        """The load balancer addresses that the stack creates itself on Scaleway: those in the node network."""
        settings, network = self.topology.platform, self.topology.network
        if not (isinstance(settings, ScalewaySettings) and settings.load_balancer):
            return []
        return [str(address) for address in self.topology.api_server.load_balancers if network.network_of(address)]

    @property
    def endpoint_port(self) -> int:
        given = self.topology.endpoint_given
        return given.port if given else KUBERNETES_API_PORT

    @property
    def endpoint_host(self) -> str:
        return self._given_host or next(iter([*self.vips, *self.control_planes]), "")

    @property
    def _given_host(self) -> str:
        given = self.topology.endpoint_given
        return given.host.lower() if given else ""

    @property
    def control_planes(self) -> list[str]:
        """The addresses of the control plane nodes, with the kubeadm nodes first."""
        members: tuple[KubeadmNode | Node, ...] = (*self.kubeadm, *self.nodes)
        return list(dict.fromkeys(str(member.address) for member in members if member.is_controlplane))

    @property
    def factory_port(self) -> int:
        return _port(self.factory) or HTTPS

    @property
    def listeners(self) -> Iterator[tuple[str, int]]:
        """Every address and port that the lab listens on, except services that are configured by hostname."""
        if parse_address(_host(self.factory)):
            yield _host(self.factory), self.factory_port
        for node in self.nodes:
            yield str(node.address), TALOS_API_PORT
        yield from ((address, TALOS_API_PORT) for address in self.public_addresses)
        for address in self.control_planes:
            yield from ((address, port) for port in (KUBERNETES_API_PORT, *_ETCD_PORTS))
        yield from ((vip, KUBERNETES_API_PORT) for vip in self.vips)
        yield from ((address, self.endpoint_port) for address in self.load_balancers)

    def hardware(self, upcoming: LabStack | None = None) -> list[dict[str, Any]]:
        """Return the bare-metal machines, which exist before any update. Other platforms create their own.

        The machines also have the data disks that ``upcoming``, a later version of the stack, adds to them.
        Raises StackError if the inventory is invalid.
        """
        if self.platform != "bare-metal":
            return []
        try:
            return describe_machines(self.topology, self.path.parent, self.name, upcoming.nodes if upcoming else ())
        except InventoryError as error:
            raise StackError(str(error)) from None

    @property
    def program_options(self) -> tuple[str, ...]:
        """The options with which a command such as `check` knows as much of the user's program as the lab does."""
        return ("--files-only",)

    def command(self, *arguments: str) -> list[str]:
        """Return the command line that runs a command of this installation's talos-stacks on the stack."""
        selection = ["--project", str(self.path.parent), "--stack", self.name]
        return [sys.executable, "-P", "-m", "talos_stacks.cli", *arguments, *selection]

    def remote_forwards(self) -> dict[tuple[str, int], tuple[list[str], int]]:
        """Return the control planes and the port behind each lab address and port of ``remoteAccess``.

        The first Talos endpoint leads to the first control plane, and so on. The Kubernetes URL leads to all of them.
        """
        servers, forwards = self._remote_servers(), dict[tuple[str, int], tuple[list[str], int]]()
        has_url = any(target == KUBERNETES_API_PORT for _, _, target in servers)
        for (host, port, target), node in zip(servers, itertools.cycle(self.control_planes)):
            address = self.host_addresses().get(host, [host])[0]
            forwards[address, port] = ([node] if target == TALOS_API_PORT else self.control_planes), target
            if not has_url:
                forwards.setdefault((address, KUBERNETES_API_PORT), ([node], KUBERNETES_API_PORT))
        return forwards

    def _remote_servers(self) -> list[tuple[str, int, int]]:
        """Return the host and port of each entry in ``remoteAccess``, and the port of the API that it leads to."""
        access = self.topology.remote_access
        servers = [(endpoint.host.lower(), endpoint.port, TALOS_API_PORT) for endpoint in access.talos_endpoints]
        if url := access.kubernetes_url:
            servers.append((url.host.lower(), url.port, KUBERNETES_API_PORT))
        return servers

    def host_addresses(self) -> dict[str, list[str]]:
        """Return the lab addresses of each hostname in the stack file, and of the public Image Factory."""
        endpoint_addresses = self.load_balancers or self.vips or self.control_planes
        hosts = {_host(IMAGE_FACTORY): [FACTORY_ADDRESS], _host(self.factory): [FACTORY_ADDRESS]}
        hosts[_host(self.cloud_api)] = [CLOUD_ADDRESS]
        hosts[self._given_host] = endpoint_addresses
        if self.region:
            hosts |= {self.object_storage: [STORAGE_ADDRESS], SCALEWAY_HOST: [SCALEWAY_ADDRESS]}
        for index, (host, _, _) in enumerate(self._remote_servers()):
            hosts.setdefault(host, ["127.0.0.1" if host == "localhost" else str(REMOTE_ADDRESS + index)])
        for host in _hosts(self.cluster):
            hosts.setdefault(host, [UNREACHABLE_ADDRESS])
        return {host: addresses for host, addresses in hosts.items() if host and addresses and not parse_address(host)}


def path_of(name: str, folder: Path) -> Path:
    """Return the path of ``Pulumi.<name>.yaml`` in ``folder``. Raises StackError if it does not exist."""
    try:
        return stackfile.path_of(name, folder)
    except stackfile.NoStackError as error:
        raise StackError(str(error)) from error


def read(name: str, folder: Path) -> LabStack:
    """Read ``Pulumi.<name>.yaml`` in ``folder``. Raises StackError if it is missing or invalid."""
    path = path_of(name, folder)
    try:
        config = stackfile.read(name, folder).config
        cluster = mapping(expand_nodes(config.get("cluster")).cluster)
        return LabStack(name, path, cluster, mapping(config.get("foundation")))
    except stackfile.StackFileError as error:
        raise StackError(str(error)) from error


def strings_in(value: Any) -> Iterator[str]:
    return (item for _, item in walk(value) if isinstance(item, str))


def _hosts(value: Any) -> Iterator[str]:
    return (_host(text) for text in strings_in(value) if re.match(r"https?://", text))


def _host(url: str) -> str:
    try:
        return urlsplit(url).hostname or ""
    except ValueError:
        return ""


def _port(url: str) -> int | None:
    try:
        return urlsplit(url).port
    except ValueError:
        return None
