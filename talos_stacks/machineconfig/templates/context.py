"""The template variables: ``node``, ``cluster``, and ``facts``, which holds values derived for that node."""

import json
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from functools import cached_property
from ipaddress import IPv4Address, IPv6Address
from itertools import islice
from typing import Any

from talos_stacks.machineconfig.cilium import CiliumSettings
from talos_stacks.machineconfig.contracts.arguments import jwt_authenticators
from talos_stacks.machineconfig.disk_settings import DISK_TYPE_CEL, cel_comparison, slot_expression
from talos_stacks.machineconfig.ingress import Ingress
from talos_stacks.machineconfig.link_settings import as_documents, as_interfaces, bond_members, bond_settings
from talos_stacks.machineconfig.schematic import installer_of
from talos_stacks.machinery.base import ANONYMOUS_AUTH
from talos_stacks.machinery.releases.talos_features import uses_documents, uses_etcd_documents, uses_hostname_document
from talos_stacks.topology import Disk, Link, LocalVolume, Node, Site, SizedDisk, Topology
from talos_stacks.topology.disks import SlottedDisk
from talos_stacks.topology.links import vlan_name
from talos_stacks.topology.network import is_on_link
from talos_stacks.topology.talos_platforms import LAYER_2

_DEFAULT_DESTINATION = {4: "0.0.0.0/0", 6: "::/0"}


@dataclass(frozen=True)
class NodeFacts:
    """The ``facts`` template variable: read-only values derived from the topology for one node."""

    topology: Topology
    node: Node
    cilium: CiliumSettings | None = field(default=None, kw_only=True)
    """The settings of the Cilium in the stack's manifests. Only ``ingress`` depends on them."""

    @cached_property
    def installer(self) -> str:
        """The installer image for the node's schematic and Talos version."""
        topology, image = self.topology, self.topology.image_of(self.node)
        platform = topology.talos_platform_of(self.node)
        return installer_of(image, topology.image_factory, platform, topology.talos_of(self.node))

    @property
    def hostname_is_a_document(self) -> bool:
        """Whether the hostname is set in a HostnameConfig document rather than in machine.network."""
        return uses_hostname_document(self.topology.versions.contract)

    @cached_property
    def in_documents(self) -> bool:
        """Whether the contract uses documents, such as KubeletConfig, in place of v1alpha1 fields."""
        return uses_documents(self.topology.versions.contract)

    @property
    def etcd_in_documents(self) -> bool:
        """Whether the contract uses EtcdCAConfig and EtcdMemberConfig in place of cluster.etcd."""
        return uses_etcd_documents(self.topology.versions.contract)

    @cached_property
    def has_link_documents(self) -> bool:
        """Whether the stack file's links are documents rather than entries of machine.network.interfaces."""
        return "link-documents" in self.topology.versions.documents

    @cached_property
    def site(self) -> Site:
        """The node's network settings: those of its zone, with defaults from ``network``."""
        return self.topology.site_of(self.node)

    @cached_property
    def link(self) -> Link | None:
        """The bond, VLAN or port that holds the node's address, or None if its name is unknown.

        It is also None for a node with ``customLinks``, so that the built-in patches configure no link.
        """
        name = None if self.node.custom_links else self.link_name
        return self.topology.link_of(self.node) or (Link(name=name) if name else None)

    @property
    def configures_link(self) -> bool:
        """Whether the built-in patches configure ``link``. A document would stop DHCP on a platform's other links.

        Only a document can keep the DHCP requests of a raised contract without a client identifier.
        """
        is_left_to_platform = self.has_link_documents and self.topology.platform.traits.sets_network
        keeps_requests = "dhcp-client-id" in self.topology.versions.without_defaults
        return self.link is not None and (keeps_requests or not is_left_to_platform)

    @property
    def broken_offloads(self) -> tuple[str, ...]:
        """The features to turn off on the network card of the node's platform. Empty with ``customLinks``."""
        return () if self.node.custom_links else self.topology.platform.traits.broken_offloads

    @property
    def flannel_arguments(self) -> tuple[str, ...]:
        """The flag that puts Flannel on the node network, where the platform decides which link has the default route.

        No node has a network's own address, so the route to it never leads to the loopback link. With this flag,
        Flannel looks for no IPv6 address (LookupExtIface in its pkg/ipmatch).
        """
        topology, network = self.topology, self.topology.network
        is_own = topology.platform.traits.sets_network and not any(node.custom_links for node in topology.controlplanes)
        if not is_own or network.cni != "flannel" or any(subnet.version == 6 for subnet in network.pod_subnets):
            return ()
        shared = (subnet for subnet in network.nodes if subnet.version == 4 and subnet.num_addresses > 2)
        return tuple(f"--iface-can-reach={subnet.network_address}" for subnet in islice(shared, 1))

    @property
    def link_name(self) -> str | None:
        """The name of the node's primary link in the stack file, also with ``customLinks``."""
        return self.topology.interface_of(self.node)

    @property
    def address_with_prefix(self) -> str:
        """The node's primary address with its prefix length, such as ``192.168.1.121/24``."""
        return self.topology.with_prefix(self.node.address)

    @cached_property
    def addresses(self) -> tuple[str, ...]:
        """All the node's primary link addresses, such as ``192.168.1.121/24`` and ``fd00::121/64``."""
        return tuple(map(self.topology.with_prefix, self.node.addresses))

    @property
    def leases(self) -> bool:
        """Whether the node gets its address from a DHCP reservation."""
        return self.topology.platform.leases

    @cached_property
    def gateways(self) -> tuple[IPv4Address | IPv6Address, ...]:
        """The default gateways that are on-link for the node's networks."""
        networks = [network for address in self.node.addresses if (network := self.topology.subnet_of(address))]
        return tuple(
            gateway for gateway in self.site.gateways if any(is_on_link(gateway, network) for network in networks)
        )

    @property
    def gateway(self) -> IPv4Address | None:
        """The IPv4 default gateway."""
        return next((gateway for gateway in self.gateways if isinstance(gateway, IPv4Address)), None)

    @property
    def addressing(self) -> dict[str, object]:
        """The addresses, routes and VIP for the primary interface or VLAN, except those that DHCP supplies."""
        vip: dict[str, object] = {"vip": {"ip": self.vip}} if self.vip and not self.has_link_documents else {}
        if self.leases:
            return vip
        if self.has_link_documents:
            default = {"routes": [{"gateway": gateway} for gateway in self.gateways]} if self.gateways else {}
            return {"addresses": [{"address": address} for address in self.addresses], **default}
        routes = [{"network": _DEFAULT_DESTINATION[gateway.version], "gateway": gateway} for gateway in self.gateways]
        return {"addresses": self.addresses, **({"routes": routes} if routes else {}), **vip}

    @cached_property
    def bond_options(self) -> dict[str, object]:
        """The options of the node's bond under Talos's names. They include the members only in the document format."""
        bond = self.link.bond if self.link else None
        return bond_settings(bond, self.ports if self.has_link_documents else None) if bond else {}

    @property
    def ports(self) -> list[dict[str, str]]:
        """A generated name and a CEL selector for each member of the node's bond."""
        bond = self.link.bond if self.link else None
        return bond_members(bond) if bond else []

    @cached_property
    def other_interfaces(self) -> list[dict[str, Any]]:
        """The node's additional links as machine.network.interfaces entries. Empty in the document format."""
        return [] if self.has_link_documents else as_interfaces(self.node)

    @cached_property
    def other_links(self) -> list[dict[str, Any]]:
        """The documents for the node's additional links. Empty in the v1alpha1 format."""
        primary = self.topology.interface_of(self.node)
        return [*as_documents(self.node, primary)] if self.has_link_documents else []

    @property
    def addressed_link(self) -> str:
        """The name of the link that holds the node's address. A VLAN is named after its parent."""
        link = self.link
        return "" if link is None else vlan_name(link.name, link.vlan.id) if link.vlan else link.name

    @property
    def vips(self) -> tuple[IPv4Address | IPv6Address, ...]:
        """The VIPs that this node can hold for the Kubernetes API.

        Empty for workers, and while keepalived still holds the VIP on a kubeadm control plane node.
        """
        migration = self.topology.migration
        is_taken = migration is not None and any(old.is_controlplane for old in migration.left)
        return self.topology.network.vips if self.node.is_controlplane and not is_taken else ()

    @property
    def vip(self) -> IPv4Address | IPv6Address | None:
        """The first VIP that this node can hold."""
        return self.topology.network.vip if self.vips else None

    @property
    def vip_kind(self) -> str:
        """The kind of the documents for ``vip_documents``."""
        return (self.topology.platform.traits.vip or LAYER_2).document

    @property
    def vip_documents(self) -> tuple[IPv4Address | IPv6Address, ...]:
        """The VIPs that need their own document, because a machine.network interface has room for only one."""
        return self.vips if self.has_link_documents else self.vips[1:]

    @property
    def node_subnets(self) -> tuple[str, ...]:
        """The subnets that select the node's primary address. Users' copies of earlier built-in patches read them."""
        return self._subnet_filters(self.node.address)

    @property
    def kubelet_subnets(self) -> tuple[str, ...]:
        """The subnets from which the kubelet picks its addresses, in order, for each IP family of the pods."""
        families = {subnet.version for subnet in self.topology.network.pod_subnets}
        addresses = (address for address in self.node.addresses if address.version in families)
        return tuple(subnet for address in addresses for subnet in self._subnet_filters(address))

    def _subnet_filters(self, address: IPv4Address | IPv6Address) -> tuple[str, ...]:
        """Return the subnet filters that match an address: for IPv4, the node networks without floating addresses.

        An IPv6 address is matched exactly, because router advertisements add more addresses in the same network.
        """
        if address.version == 6:
            return (f"{address}/128",)
        network = self.topology.network
        if network.exact_addresses:
            return (f"{address}/32",)
        nodes = (str(subnet) for subnet in network.nodes if subnet.version == 4)
        floating = self.topology.floating_addresses(self.node)
        return (*nodes, *(f"!{other}/32" for other in floating if other.version == 4))

    @cached_property
    def environment(self) -> dict[str, str]:
        """The proxy environment variables for the node. Empty if it has no proxy."""
        proxy = self.site.proxy
        if proxy is None:
            return {}
        variables = {"http_proxy": proxy.http, "https_proxy": proxy.https, "no_proxy": self.no_proxy}
        return {name: value for name, value in variables.items() if value}

    @property
    def no_proxy(self) -> str:
        """The no_proxy value: the cluster's own networks and names, plus ``proxy.noProxy``."""
        network, proxy = self.topology.network, self.site.proxy
        local = ("127.0.0.1", "localhost", *network.nodes, *network.pod_subnets, *network.service_subnets)
        names = (".svc", f".{network.dns_domain}", self.topology.endpoint.host, *(proxy.no_proxy if proxy else ()))
        return ",".join(_unique([*local, *names]))

    @cached_property
    def volumes(self) -> Mapping[str, LocalVolume]:
        """The node's local volumes by name, each with its disk. Empty for control plane nodes."""
        return self.topology.platform.volumes_of(self.node)

    @property
    def ephemeral(self) -> SizedDisk | SlottedDisk | None:
        """The separate disk that the platform creates for /var, or None."""
        return self.topology.platform.ephemeral_of(self.node)

    @property
    def encrypted_volumes(self) -> list[tuple[str, str]]:
        """The document kind and name of each volume to encrypt. Empty if the node has no disk encryption."""
        if self.node.disk_encryption is None:
            return []
        user_volumes = (("UserVolumeConfig", name) for name in self.volumes)
        return [("VolumeConfig", "STATE"), ("VolumeConfig", "EPHEMERAL"), *user_volumes]

    @property
    def disk_keys(self) -> list[dict[str, object]]:
        """The disk encryption keys other than the passphrase, each in its own slot."""
        encryption = self.node.disk_encryption
        if encryption is None:
            return []
        keys: tuple[tuple[str, object], ...] = (
            ("tpm", {} if encryption.tpm else None),
            ("kms", {"endpoint": encryption.kms} if encryption.kms else None),
            ("nodeID", {} if encryption.node_id else None),
        )
        return [{"slot": slot, kind: settings} for slot, (kind, settings) in enumerate(keys) if settings is not None]

    @property
    def ingress(self) -> Ingress:
        """The inbound traffic that the node's firewall must allow."""
        return Ingress(self.topology, self.node, self.cilium)

    @property
    def cert_sans(self) -> tuple[str, ...]:
        """The SANs of the node's Talos API certificate: the addresses that talosctl and talos-stacks use."""
        endpoints = self.topology.remote_access.talos_endpoints if self.node.is_controlplane else ()
        peers = {address for node in self.topology.controlplanes for address in (*node.addresses, node.reached_at)}
        hosts = [endpoint.host for endpoint in endpoints if endpoint.address not in peers]
        return _unique([*self.node.addresses, self.node.reached_at, *self.topology.platform.gateway_addresses, *hosts])

    @property
    def api_server_cert_sans(self) -> tuple[str, ...]:
        """The SANs to add to the API server certificate. Up to contract v1.11, Talos adds the endpoint's host."""
        network, endpoint = self.topology.network, self.topology.endpoint
        api_server, gateways = self.topology.api_server, self.topology.platform.gateway_addresses
        names = _unique([*network.vips, endpoint.host, *api_server.load_balancers, *gateways, *api_server.cert_sans])
        if url := self.topology.remote_access.kubernetes_url:
            names = _unique([*names, url.host])
        if self.node.has_public_address:
            names = _unique([*names, self.node.reached_at])
        return tuple(name for name in names if self.hostname_is_a_document or name != endpoint.host)

    @cached_property
    def api_server_arguments(self) -> dict[str, str]:
        """The kube-apiserver OIDC flags from the stack file."""
        oidc = self.topology.api_server.oidc
        values = oidc.model_dump(exclude_none=True, exclude={"extra_scopes"}) if oidc else {}
        return {f"oidc-{'issuer-url' if key == 'issuer' else key.replace('_', '-')}": values[key] for key in values}

    @property
    def authentication(self) -> dict[str, object]:
        """The OIDC settings as a Kubernetes AuthenticationConfiguration, with the same defaults as the flags."""
        jwt, _ = jwt_authenticators(self.api_server_arguments)
        has_probes = "api-server-probes" not in self.topology.versions.without_defaults
        return {"anonymous": ANONYMOUS_AUTH if has_probes else {"enabled": False}, "jwt": jwt} if jwt else {}

    @property
    def system_disk(self) -> str | None:
        """The system disk's device path if the platform determines it, or None if the stack file selects the disk."""
        return None if self.node.selected_disk else self.topology.platform.system_disk

    @property
    def install_expression(self) -> str:
        """The CEL selector for the install disk. On a cloud, Talos is already on that disk."""
        disk = self.node.selected_disk
        return " && ".join(cel_terms(disk)) if disk else f'disk.dev_path == "{self.topology.platform.system_disk}"'

    def disk_selector(self, disk: Disk) -> dict[str, str]:
        """Return a disk as a machine.install.diskSelector. Its path is omitted, since that is machine.install.disk."""
        return disk.model_dump(by_alias=True, exclude_none=True, exclude={"path", "ambiguous"})

    def disk_expression(self, disk: Disk | SizedDisk) -> str:
        """Return a disk as a CEL selector for a volume. It never matches the system disk."""
        if isinstance(disk, SizedDisk):  # a cloud may reserve a small part of an encrypted volume
            size, unit = disk.size, disk.unit
            return f"disk.size > {size - 1}u * {unit} && disk.size <= {size}u * {unit} && !system_disk"
        if isinstance(disk, SlottedDisk):
            return slot_expression(disk.slot)
        return " && ".join([*cel_terms(disk), "!system_disk"])


def context(topology: Topology, node: Node, cilium: CiliumSettings | None = None) -> dict[str, object]:
    """Return the variables for a node's templates, apart from the functions ``secret`` and ``include``."""
    return {"node": node, "cluster": topology, "facts": NodeFacts(topology, node, cilium=cilium)}


def cel_terms(disk: Disk) -> list[str]:
    """Return the CEL conditions of a disk selector."""
    if disk.match:
        return [disk.match]
    if disk.ambiguous and disk.path:
        return [f"disk.dev_path == {json.dumps(disk.path)}"]
    attributes = disk.model_dump(exclude_none=True, exclude={"path", "type", "ambiguous"})
    terms = [cel_comparison(key, value) for key, value in attributes.items()]
    terms += [f"{json.dumps(disk.path)} in disk.symlinks"] if disk.path else []
    return terms + ([DISK_TYPE_CEL[disk.type]] if disk.type else [])


def _unique(names: Iterable[object]) -> tuple[str, ...]:
    return tuple(dict.fromkeys(str(name) for name in names if name is not None))
