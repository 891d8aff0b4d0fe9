"""What a template sees: the node, the cluster, and facts, which are what follows from both for this one machine."""

import json
from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from functools import cached_property
from ipaddress import IPv4Address, IPv6Address
from typing import Any

from talos_stacks.machineconfig.ingress import Ingress
from talos_stacks.machineconfig.links import documents, interfaces, options_of, ports_of
from talos_stacks.machineconfig.schematic import Schematic, installer
from talos_stacks.machinery.base_in_documents import ANONYMOUS
from talos_stacks.topology import Contract, Disk, Link, LocalVolume, Node, Site, SizedDisk, Topology
from talos_stacks.topology.ip_families import is_beside
from talos_stacks.topology.link import vlan_name

HOSTNAME_DOCUMENT = Contract(1, 12)
"""From this contract on the host name is a document of its own, and there is more than one document."""
DOCUMENTS = Contract(1, 14)
"""From this contract on nearly everything is a document of its own, and not a field of machine or cluster."""

_OF_TYPE = {
    "hdd": "disk.rotational",
    "ssd": "!disk.rotational",
    "nvme": 'disk.transport == "nvme"',
    "sd": 'disk.transport == "mmc"',
}
"""A disk's type in CEL."""

_EVERYWHERE = {4: "0.0.0.0/0", 6: "::/0"}
"""The destination of a default route, by the family."""


@dataclass(frozen=True)
class NodeFacts:
    """`facts` in a template. Everything here is computed; nothing can be set."""

    topology: Topology
    node: Node

    @cached_property
    def installer(self) -> str:
        """The installer image with the node's schematic, for this cluster's Talos version."""
        topology, image = self.topology, self.topology.image_of(self.node)
        return installer(
            topology.image_factory,
            topology.platform.image_platform,
            Schematic.of(image).id,
            topology.talos_of(self.node),
            secure_boot=image.secure_boot,
        )

    @property
    def hostname_is_a_document(self) -> bool:
        """Whether the host name goes to HostnameConfig and not to machine.network."""
        return self.topology.versions.contract >= HOSTNAME_DOCUMENT

    @property
    def in_documents(self) -> bool:
        """Whether patches write documents, such as KubeletConfig, where older contracts have fields."""
        return self.topology.versions.contract >= DOCUMENTS

    @property
    def site(self) -> Site:
        """The settings of the place it is in: the zone's, and what that leaves out as the network has it."""
        return self.topology.site_of(self.node)

    @cached_property
    def link(self) -> Link | None:
        """The bond, VLAN or single port that holds the node's address; None where the platform alone addresses it."""
        name = self.topology.interface_of(self.node)
        return self.topology.link_of(self.node) or (Link(name=name) if name else None)

    @property
    def address_with_prefix(self) -> str:
        """The first: `192.168.1.121/24`."""
        return self.topology.with_prefix(self.node.address)

    @property
    def addresses(self) -> tuple[str, ...]:
        """The same of each family: `192.168.1.121/24`, `fd00::121/64`."""
        return tuple(map(self.topology.with_prefix, self.node.addresses))

    @property
    def leases(self) -> bool:
        """Whether it asks a DHCP server for its address, which is reserved for it there."""
        return self.topology.platform.leases

    @property
    def gateways(self) -> tuple[IPv4Address | IPv6Address, ...]:
        """The default routes, as far as they can be reached from the node's own networks."""
        networks = [network for address in self.node.addresses if (network := self.topology.home_of(address))]
        return tuple(each for each in self.site.gateways if any(is_beside(each, network) for network in networks))

    @property
    def gateway(self) -> IPv4Address | None:
        """That of IPv4."""
        return next((each for each in self.gateways if isinstance(each, IPv4Address)), None)

    @property
    def addressing(self) -> dict[str, object]:
        """Address, routes and VIP as an interface or a VLAN of it has them, without what a DHCP server gives."""
        vip: dict[str, object] = {"vip": {"ip": self.vip}} if self.vip and not self.in_documents else {}
        if self.leases:
            return vip
        if self.in_documents:
            default = {"routes": [{"gateway": each} for each in self.gateways]} if self.gateways else {}
            return {"addresses": [{"address": each} for each in self.addresses], **default}
        routes = [{"network": _EVERYWHERE[each.version], "gateway": each} for each in self.gateways]
        return {"addresses": self.addresses, **({"routes": routes} if routes else {}), **vip}

    @property
    def bond_options(self) -> dict[str, object]:
        """The options of the node's bond, by Talos's names; the ports are apart where they are no links."""
        bond = self.link.bond if self.link else None
        return options_of(bond, self.ports if self.in_documents else None) if bond else {}

    @property
    def ports(self) -> list[dict[str, str]]:
        """The ports of the node's bond: a name for each, and what selects it, in CEL."""
        bond = self.link.bond if self.link else None
        return ports_of(bond) if bond else []

    @property
    def other_interfaces(self) -> list[dict[str, Any]]:
        """The node's other links, where they are fields."""
        return [] if self.in_documents else interfaces(self.node)

    @property
    def other_links(self) -> list[dict[str, Any]]:
        """The documents of the node's other links, where they have some."""
        own = self.topology.interface_of(self.node)
        return [*documents(self.node, own)] if self.in_documents else []

    @property
    def addressed_link(self) -> str:
        """The name of the link that has the node's address: a VLAN is named after the one that it is on."""
        link = self.link
        return "" if link is None else vlan_name(link.name, link.vlan.id) if link.vlan else link.name

    @property
    def vips(self) -> tuple[IPv4Address | IPv6Address, ...]:
        """The addresses that this node can hold for the Kubernetes API; none on workers.

        None also as long as keepalived holds one on control planes of kubeadm's.
        """
        move = self.topology.move
        is_taken = move is not None and any(old.is_controlplane for old in move.left)
        return self.topology.network.vips if self.node.is_controlplane and not is_taken else ()

    @property
    def vip(self) -> IPv4Address | IPv6Address | None:
        """The first of them."""
        return self.topology.network.vip if self.vips else None

    @property
    def vip_documents(self) -> tuple[IPv4Address | IPv6Address, ...]:
        """Those with a document of their own: an interface in machine.network has a place for one."""
        return self.vips if self.in_documents else self.vips[1:]

    @property
    def node_subnets(self) -> tuple[str, ...]:
        """Where etcd chooses the node's first address."""
        return self._around(self.node.address)

    @property
    def kubelet_subnets(self) -> tuple[str, ...]:
        """Where kubelet chooses its addresses, in their order: one of each family that pods have."""
        families = {subnet.version for subnet in self.topology.network.pod_subnets}
        own = (each for each in self.node.addresses if each.version in families)
        return tuple(subnet for address in own for subnet in self._around(address))

    def _around(self, address: IPv4Address | IPv6Address) -> tuple[str, ...]:
        """Return the node networks of IPv4, never the VIP.

        An address of IPv6 is named whole: routers give a machine more of them in the same network.
        """
        if address.version == 6:
            return (f"{address}/128",)
        network = self.topology.network
        nodes = (str(each) for each in network.nodes if each.version == 4)
        return (*nodes, *(f"!{vip}/32" for vip in network.vips if vip.version == 4))

    @property
    def environment(self) -> dict[str, str]:
        """The proxy of the node's site as variables; nothing where there is none."""
        proxy = self.site.proxy
        if proxy is None:
            return {}
        variables = {"http_proxy": proxy.http, "https_proxy": proxy.https, "no_proxy": self.no_proxy}
        return {name: value for name, value in variables.items() if value}

    @property
    def no_proxy(self) -> str:
        """What is reached directly: the cluster's own networks and names, and what the site adds."""
        network, proxy = self.topology.network, self.site.proxy
        own = ("127.0.0.1", "localhost", *network.nodes, *network.pod_subnets, *network.service_subnets)
        names = (".svc", f".{network.dns_domain}", self.topology.endpoint.host, *(proxy.no_proxy if proxy else ()))
        return ",".join(_once([*own, *names]))

    @property
    def volumes(self) -> Mapping[str, LocalVolume]:
        """The local volumes by name, each with its disk; none on control planes."""
        return self.topology.platform.volumes_of(self.node)

    @property
    def ephemeral(self) -> SizedDisk | None:
        """The disk that the platform makes for /var, if it does."""
        return self.topology.platform.ephemeral_of(self.node)

    @property
    def encrypted_volumes(self) -> list[tuple[str, str]]:
        """What is encrypted, each with the kind of its document; nothing where the node's disks are not."""
        if self.node.disk_encryption is None:
            return []
        own = (("UserVolumeConfig", name) for name in self.volumes)
        return [("VolumeConfig", "STATE"), ("VolumeConfig", "EPHEMERAL"), *own]

    @property
    def disk_keys(self) -> list[dict[str, object]]:
        """What opens them, but for a passphrase, each in a slot of its own."""
        said = self.node.disk_encryption
        if said is None:
            return []
        found: tuple[tuple[str, object], ...] = (
            ("tpm", {} if said.tpm else None),
            ("kms", {"endpoint": said.kms} if said.kms else None),
            ("nodeID", {} if said.node_id else None),
        )
        return [{"slot": slot, kind: how} for slot, (kind, how) in enumerate(found) if how is not None]

    @property
    def ingress(self) -> Ingress:
        """Who may reach which port of it, for the firewall."""
        return Ingress(self.topology, self.node)

    @property
    def cert_sans(self) -> tuple[str, ...]:
        """The names in the machine's certificate: the addresses that talosctl and this program use."""
        return tuple(map(str, (*self.node.addresses, *self.topology.platform.entrances)))

    @property
    def api_server_cert_sans(self) -> tuple[str, ...]:
        """The names in the API server's certificate. Up to contract v1.11 the endpoint's host is there already."""
        network, endpoint = self.topology.network, self.topology.endpoint
        api_server, entrances = self.topology.api_server, self.topology.platform.entrances
        names = _once([*network.vips, endpoint.host, *api_server.load_balancers, *entrances, *api_server.cert_sans])
        return tuple(name for name in names if self.hostname_is_a_document or name != endpoint.host)

    @cached_property
    def api_server_arguments(self) -> dict[str, str]:
        """The OIDC flags of kube-apiserver that the topology sets."""
        oidc = self.topology.api_server.oidc
        given = oidc.model_dump(exclude_none=True) if oidc else {}
        return {f"oidc-{'issuer-url' if key == 'issuer' else key.replace('_', '-')}": given[key] for key in given}

    @property
    def authentication(self) -> dict[str, object]:
        """The same as an AuthenticationConfiguration of Kubernetes, with the defaults that the flags have."""
        oidc = self.topology.api_server.oidc
        if oidc is None:
            return {}
        name = oidc.username_claim or "sub"
        prefix = oidc.username_prefix or ("-" if name == "email" else f"{oidc.issuer}#")
        mappings = {"username": {"claim": name, "prefix": "" if prefix == "-" else prefix}}
        if oidc.groups_claim:
            mappings["groups"] = {"claim": oidc.groups_claim, "prefix": oidc.groups_prefix or ""}
        issuer = {"url": oidc.issuer, "audiences": [oidc.client_id]}
        return {"anonymous": ANONYMOUS, "jwt": [{"issuer": issuer, "claimMappings": mappings}]}

    @property
    def system_disk(self) -> str | None:
        """The disk that Talos is on by name, where the platform decides it; None where the stack file selects one."""
        return None if self.node.selected_disk else self.topology.platform.system_disk

    @property
    def install_expression(self) -> str:
        """The disk that Talos is installed on, in CEL; on a cloud it is there already."""
        disk = self.node.selected_disk
        return " && ".join(_terms(disk)) if disk else f'disk.dev_path == "{self.topology.platform.system_disk}"'

    def disk_selector(self, disk: Disk) -> dict[str, str]:
        """A disk as machine.install.diskSelector has it: without the link, which belongs to machine.install.disk."""
        return disk.model_dump(by_alias=True, exclude_none=True, exclude={"path"})

    def disk_expression(self, disk: Disk | SizedDisk) -> str:
        """A disk as a volume's diskSelector has it, in CEL; never the disk that Talos is on."""
        if isinstance(disk, SizedDisk):  # a cloud may keep a little of an encrypted volume for itself
            size, unit = disk.size, disk.unit
            return f"disk.size > {size - 1}u * {unit} && disk.size <= {size}u * {unit} && !system_disk"
        return " && ".join([*_terms(disk), "!system_disk"])


def context(topology: Topology, node: Node) -> dict[str, object]:
    """The names that every template of a node knows, besides `secret` and `include`."""
    return {"node": node, "cluster": topology, "facts": NodeFacts(topology, node)}


def _terms(disk: Disk) -> list[str]:
    known = disk.model_dump(exclude_none=True, exclude={"path", "type"})
    terms = [f"disk.{key} == {json.dumps(value)}" for key, value in known.items()]
    terms += [f"{json.dumps(disk.path)} in disk.symlinks"] if disk.path else []
    return terms + ([_OF_TYPE[disk.type]] if disk.type else [])


def _once(names: Iterable[object]) -> tuple[str, ...]:
    return tuple(dict.fromkeys(str(name) for name in names if name is not None))
