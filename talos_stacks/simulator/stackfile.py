"""Read the physical facts from a stack file and its inventory: names, addresses, disks and ports.

A machine that `discover` has read has exactly those disks and ports. Any other has the disks that its node lists, and
the members of its bond. For it, the lab assumes any other data disk or port that a configuration needs, but never
another install disk.

Validation is the program's job, so invalid content is skipped here.
"""

import itertools
import re
import sys
import uuid
from collections.abc import Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass, field
from functools import lru_cache
from ipaddress import IPv4Address, IPv4Network, IPv6Address, IPv6Network, ip_address, ip_network
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

from talos_stacks.core.ports import KUBERNETES_API_PORT, TALOS_API_PORT
from talos_stacks.core.trees import walk
lazy from talos_stacks.lifecycle.inspection.recorded_machines import Fingerprint, fingerprints
lazy from talos_stacks.machineconfig.schematic import Schematic
lazy from talos_stacks.project.inventory import DISK_FIELDS, InventoryError, Record, read_records
lazy from talos_stacks.topology import stackfile
lazy from talos_stacks.topology.node_ranges import expand_nodes, machine_types, mapping
lazy from talos_stacks.topology.settings import Image
lazy from talos_stacks.topology.talos_platforms import METAL, TALOS_PLATFORMS, platform_of_installer

_PORT_FIELDS = {
    "name": "name",
    "mac": "mac",
    "driver": "driver",
    "bus_path": "busPath",
    "pciid": "pciId",
    "alt_names": "altNames",
}

_FACTORY = "https://factory.talos.dev"
_ETCD_PORTS = (2379, 2380)
FACTORY_ADDRESS = "192.0.2.1"
"""The Image Factory's address in the lab. This and the following addresses are reserved for documentation."""
_CLOUD_ADDRESS = "192.0.2.4"
"""The address of OpenStack's identity service, or of the Proxmox VE API."""
_UNREACHABLE_ADDRESS = "192.0.2.2"
"""The address of all other hostnames. Nothing listens there."""
STORAGE_ADDRESS = "192.0.2.3"
"""The address of the cloud's object storage."""
SCALEWAY_HOST, SCALEWAY_ADDRESS = "api.scaleway.com", "192.0.2.5"
"""The hostname and address of Scaleway's API."""
HTTPS = 443
_REMOTE_ADDRESS = IPv4Address("192.0.2.100")
"""The address of the first hostname in ``remoteAccess``."""


def hardware_for_node(
    node: Mapping[str, Any], platform: Mapping[str, Any], talos: str, architecture: str
) -> dict[str, Any]:
    """Return the hardware description of a node. ``platform`` is the stack's, and ``talos`` is the version to boot.

    An empty ``architecture`` selects the default.
    """
    name = str(node["name"])
    digest = uuid.uuid5(uuid.NAMESPACE_DNS, name)
    bmc = mapping(node.get("bmc"))
    return {
        "uuid": str(digest),
        "name": name,
        "address": str(node["address"]),
        "platform": "metal",
        **({"public_address": public} if (public := _public_address(node)) else {}),
        "mac": "02:" + ":".join(digest.hex[index : index + 2] for index in range(0, 10, 2)),
        "listed_disks": _disks(node),
        "ports": [{"bus_path": member} for member in _bond_members(node, platform)],
        **({"boot_media": False, "dhcp": bmc.get("dhcp") is not False} if bmc else {}),
        **({"talos_version": talos} if talos else {}),
        **({"architecture": architecture} if architecture else {}),
    }


def _public_address(node: Mapping[str, Any]) -> str:
    return str(parse_address(str(node.get("publicAddress"))) or "")


def _with_discovered(description: Mapping[str, Any], record: Record, identity: Fingerprint) -> dict[str, Any]:
    """Return a hardware description with the identity and the devices of a discovered machine. Its disks start empty.

    A container reports no devices, so those of its description stay.
    """
    same = [key for key in DISK_FIELDS if key not in ("device", "busPath")]
    disks = [
        {"name": disk["device"], "bus_path": disk["busPath"], **{key: disk[key] for key in same}}
        for disk in record["disks"]
    ]
    ports = [
        {key: link[field] for key, field in _PORT_FIELDS.items()}
        for link in sorted(record["links"], key=lambda link: link["name"] != record.get("interface"))
        if not link["kind"]
    ]
    known = {
        "disks": disks,
        "architecture": record.get("architecture"),
        "memory": (record.get("memory") or 0) >> 20,
        "model": record.get("model"),
        "tpm": record.get("tpm"),
        "uefi": record.get("firmware") == "uefi",
    }
    values = {key: value for key, value in known.items() if value}
    identified = {
        **description,
        "uuid": str(uuid.UUID(identity.uuid or description["uuid"])),
        "serial": identity.serial,
        "ports": ports or description["ports"],  # the first one gets the address
    }
    return {**identified, **values, "listed_disks": None, "assumes": []} if disks and ports else identified


def _with_disks_of(node: Mapping[str, Any], other: Mapping[str, Any]) -> Mapping[str, Any]:
    """Return a node that also has the disks of ``other``, another version of its entry."""
    disks = mapping(node.get("disks"))
    added = {f"added {name}": disk for name, disk in mapping(other.get("disks")).items() if disk not in disks.values()}
    return {**node, "disks": {**disks, **added}} if added else node


def _disks(node: Mapping[str, Any]) -> list[object]:
    """Return the selector of the install disk, and then those of the data disks."""
    named, install = mapping(node.get("disks")), node.get("installDisk")
    system = named.get(install, install) if isinstance(install, str) else install
    return [system, *(disk for disk in named.values() if disk != system)]


def _bond_members(node: Mapping[str, Any], platform: Mapping[str, Any]) -> list[str]:
    link = mapping(node.get("link") or platform.get("link"))
    members = mapping(link.get("bond")).get("members")
    return [str(member) for member in members] if isinstance(members, list) else []


class StackError(Exception):
    """The stack file is missing or unreadable."""


@dataclass(frozen=True)
class StackFile:
    """The parts of a stack file that the simulator needs."""

    name: str
    path: Path
    cluster: Mapping[str, Any] = field(repr=False)
    """The raw topology, with node ranges expanded."""
    foundation: Mapping[str, Any] = field(default_factory=dict, repr=False)
    """The raw foundation, which a stack may have with or without a cluster."""

    @property
    def deploy_order(self) -> tuple[StackFile, ...]:
        """The stacks to deploy, in order: the foundation's stack if it is a separate one, then this stack."""
        name = str(mapping(self.cluster.get("platform")).get("foundation") or self.name)
        return (self,) if name == self.name else (read(name, self.path.parent), self)

    @property
    def location(self) -> Mapping[str, Any]:
        """The section that has the cloud's ``project`` and ``zone``."""
        return mapping(self.cluster.get("platform")) if self.cluster else self.foundation

    @property
    def leaves_topology_to_program(self) -> bool:
        """Whether the stack has neither a cluster nor a foundation. Its lab starts without machines."""
        return not self.cluster and not self.foundation

    @property
    def platform(self) -> str:
        """The platform kind, or "" if there is none. Foundations are always on Scaleway."""
        if self.foundation and not self.cluster:
            return "scaleway"
        return str(self.location.get("kind", ""))

    @property
    def is_imported(self) -> bool:
        """Whether the stack describes a Talos cluster that another tool has created."""
        has_import = self.cluster.get("imported") or mapping(self.cluster.get("secrets")).get("importFrom")
        return bool(has_import) and not self.kubeadm

    @property
    def uses_port_forwards(self) -> bool:
        """Whether clients outside the private network reach the nodes through gateway port forwards."""
        return bool(mapping(mapping(self.cluster.get("platform")).get("talosApi")).get("open"))

    @property
    def public_addresses(self) -> list[str]:
        return [*filter(None, map(_public_address, self.nodes))]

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
    def region(self) -> str:
        """The Scaleway region, whose object storage is used to import boot images. Empty on other platforms."""
        return str(self.location.get("zone", "")).rpartition("-")[0] if self.platform == "scaleway" else ""

    @property
    def object_storage(self) -> str:
        """The hostname of the region's object storage. Empty on other platforms."""
        return f"s3.{self.region}.scw.cloud" if self.region else ""

    @property
    def factory(self) -> str:
        return str(self.cluster.get("imageFactory") or _FACTORY)

    @property
    def identity_service(self) -> str:
        """The URL of OpenStack's identity service; empty for other platforms."""
        return str(mapping(self.cluster.get("platform")).get("authUrl", ""))

    @property
    def cloud_api(self) -> str:
        """The URL of OpenStack's identity service or of the Proxmox VE API; empty for other platforms."""
        return str(self.location.get("endpoint", "")) if self.platform == "proxmox" else self.identity_service

    @property
    def cloud_address(self) -> str:
        """The address of that API in the lab."""
        return str(parse_address(_host(self.cloud_api)) or _CLOUD_ADDRESS)

    @property
    def cloud_port(self) -> int:
        return _port(self.cloud_api) or HTTPS

    @property
    def openstack_region(self) -> str:
        return str(mapping(self.cluster.get("platform")).get("region", ""))

    @property
    def kubernetes(self) -> str:
        """The Kubernetes version, such as v1.35.4."""
        return str(mapping(self.cluster.get("versions")).get("kubernetes", ""))

    @property
    def nodes(self) -> list[Mapping[str, Any]]:
        """The nodes that have a name and an address. A dual-stack node has only its first address here."""
        return _machines(self.cluster.get("nodes"))

    @property
    def reservations(self) -> dict[str, str]:
        """The DHCP reservations: addresses by lowercase MAC address."""
        return {str(node["mac"]).lower(): str(node["address"]) for node in self.nodes if node.get("mac")}

    @property
    def bmcs(self) -> dict[str, Mapping[str, Any]]:
        """The raw BMCs by node name, also those of nodes that are otherwise invalid."""
        nodes = self.cluster.get("nodes")
        entries = map(mapping, nodes if isinstance(nodes, list) else ())
        return {str(entry.get("name")): bmc for entry in entries if (bmc := mapping(entry.get("bmc")))}

    @property
    def passphrases(self) -> list[str]:
        """The names of the secrets that hold disk encryption passphrases."""
        names = (mapping(node.get("diskEncryption")).get("passphrase") for node in self.nodes)
        return [str(name) for name in names if name]

    @property
    def kubeadm(self) -> list[Mapping[str, Any]]:
        """The nodes of the kubeadm cluster to migrate from, in the format of ``nodes``. Empty for most stacks."""
        return _machines(mapping(self.cluster.get("kubeadm")).get("nodes"))

    @property
    def addresses(self) -> list[IPv4Address | IPv6Address]:
        hosts = [*self.vips, _host(self.factory), _host(str(self.cluster.get("endpoint", ""))), *self.load_balancers]
        hosts += [*self.public_addresses, *(address for address, _ in self.remote_forwards())]
        machines = [entry["address"] for entry in self.kubeadm] + [
            address for entry in _valid_nodes(self.cluster.get("nodes")) for address in _as_list(entry["address"])
        ]
        return [address for host in [*machines, *hosts] if (address := parse_address(host))]

    @property
    def vips(self) -> list[str]:
        return _as_list(mapping(self.cluster.get("network")).get("vip"))

    @property
    def load_balancers(self) -> list[str]:
        configured = mapping(self.cluster.get("apiServer")).get("loadBalancers")
        parsed = [parse_address(str(address)) for address in configured] if isinstance(configured, list) else []
        if self.kubeadm and not parsed and not self.vips and self.endpoint_host not in self.control_planes:
            parsed = [parse_address(self.endpoint_host)]  # The kubeadm cluster already has an endpoint that works.
        return [str(address) for address in parsed if address]

    @property
    def managed_load_balancers(self) -> list[str]:
        """The load balancer addresses that the stack creates itself on Scaleway: those in the node network."""
        if self.platform != "scaleway" or not self.location.get("loadBalancer"):
            return []
        parsed = map(_network, _as_list(mapping(self.cluster.get("network")).get("nodes")))
        networks = [network for network in parsed if network]
        return [
            address for address in self.load_balancers if any(ip_address(address) in network for network in networks)
        ]

    @property
    def endpoint_port(self) -> int:
        return _port(str(self.cluster.get("endpoint", ""))) or KUBERNETES_API_PORT

    @property
    def endpoint_host(self) -> str:
        return _host(str(self.cluster.get("endpoint", ""))) or next(iter([*self.vips, *self.control_planes]), "")

    @property
    def control_planes(self) -> list[str]:
        """The addresses of the control plane nodes, with the kubeadm nodes first."""
        types = {"controlplane": "controlplane", **machine_types(self.cluster)}
        nodes = [*self.kubeadm, *self.nodes]
        addresses = [str(entry["address"]) for entry in nodes if types.get(str(entry.get("role"))) == "controlplane"]
        return list(dict.fromkeys(addresses))

    @property
    def factory_port(self) -> int:
        return _port(self.factory) or (80 if self.factory.startswith("http://") else HTTPS)

    @property
    def listeners(self) -> Iterator[tuple[str, int]]:
        """Every address and port that the lab listens on, except services that are configured by hostname."""
        if parse_address(_host(self.factory)):
            yield _host(self.factory), self.factory_port
        for entry in self.nodes:
            yield str(entry["address"]), TALOS_API_PORT
        yield from ((address, TALOS_API_PORT) for address in self.public_addresses)
        for address in self.control_planes:
            yield from ((address, port) for port in (KUBERNETES_API_PORT, *_ETCD_PORTS))
        yield from ((vip, KUBERNETES_API_PORT) for vip in self.vips if parse_address(vip))
        yield from ((address, self.endpoint_port) for address in self.load_balancers)

    def hardware(self, upcoming: StackFile | None = None) -> list[dict[str, Any]]:
        """Return the bare-metal machines, which exist before any update. Other platforms create their own.

        The machines also have the data disks that ``upcoming``, a later version of the stack, adds to them.
        Raises StackError if the inventory is invalid.
        """
        if self.platform != "bare-metal":
            return []
        talos = str(mapping(self.cluster.get("versions")).get("talos", ""))
        platform = mapping(self.cluster.get("platform"))
        later = {node["address"]: node for node in (upcoming.nodes if upcoming else ())}
        later |= {node["name"]: node for node in later.values()}  # a node keeps its name or its address
        nodes = (_with_disks_of(node, later.get(node["name"]) or later.get(node["address"], {})) for node in self.nodes)
        described = (
            hardware_for_node(node, platform, talos, self._architecture(node))
            | self._booted_platform(node)
            | ({"secure_boot": True} if self._image(node).get("secureBoot") else {})
            for node in nodes
        )
        known = self._inventory()
        identities = fingerprints(known)
        return [
            _with_discovered(machine, known[name], identities[name]) if name in known else machine
            for machine in described
            for name in [machine["name"]]
        ]

    def command(self, *arguments: str) -> list[str]:
        """Return the command line that runs a command of this installation's talos-stacks on the stack."""
        selection = ["--project", str(self.path.parent), "--stack", self.name]
        return [sys.executable, "-P", "-m", "talos_stacks.cli", *arguments, *selection]

    def _inventory(self) -> dict[str, Record]:
        names = {str(parse_address(node["address"])): str(node["name"]) for node in self.nodes}
        try:
            return read_records(self.path.parent, self.name, names)
        except InventoryError as error:
            raise StackError(str(error)) from None

    def _booted_platform(self, node: Mapping[str, Any]) -> dict[str, Any]:
        """A machine runs the platform of its installer. It has booted an ISO if its node has a disk to install to."""
        image = self._image(node)
        named = platform_of_installer(str(image.get("installerName") or image.get("installer")))
        platform = named or str(mapping(self.cluster.get("platform")).get("talosPlatform"))
        if platform not in TALOS_PLATFORMS or platform == METAL:
            return {}
        booted = {"platform": platform, "from_iso": "installDisk" in node}
        with suppress(ValueError):  # The manual has the user boot the stack's own image, which has its schematic.
            booted["schematic"] = Schematic.of(Image.model_validate(image)).id
        return booted

    def _architecture(self, node: Mapping[str, Any]) -> str:
        return str(self._image(node).get("architecture") or self.cluster.get("architecture") or "")

    def _image(self, node: Mapping[str, Any]) -> Mapping[str, Any]:
        return mapping(mapping(self.cluster.get("images")).get(str(node.get("image", "default"))))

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
        access = mapping(self.cluster.get("remoteAccess"))
        talos = (f"[{it}]" if ":" in it and parse_address(it) else it for it in _as_list(access.get("talosEndpoints")))
        urls = [(f"https://{endpoint}", TALOS_API_PORT) for endpoint in talos]
        urls.append((str(access.get("kubernetesUrl") or ""), KUBERNETES_API_PORT))
        return [(_host(url), _port(url) or target, target) for url, target in urls if _host(url)]

    def host_addresses(self) -> dict[str, list[str]]:
        """Return the lab addresses of each hostname in the stack file, and of the public Image Factory."""
        endpoint_addresses = self.load_balancers or self.vips or self.control_planes
        hosts = {_host(_FACTORY): [FACTORY_ADDRESS], _host(self.factory): [FACTORY_ADDRESS]}
        hosts[_host(self.cloud_api)] = [_CLOUD_ADDRESS]
        hosts[_host(str(self.cluster.get("endpoint", "")))] = endpoint_addresses
        if self.region:
            hosts |= {self.object_storage: [STORAGE_ADDRESS], SCALEWAY_HOST: [SCALEWAY_ADDRESS]}
        for index, (host, _, _) in enumerate(self._remote_servers()):
            hosts.setdefault(host, ["127.0.0.1" if host == "localhost" else str(_REMOTE_ADDRESS + index)])
        for host in _hosts(self.cluster):
            hosts.setdefault(host, [_UNREACHABLE_ADDRESS])
        return {host: addresses for host, addresses in hosts.items() if host and addresses and not parse_address(host)}


def _machines(nodes: Any) -> list[Mapping[str, Any]]:
    return [{**entry, "address": _as_list(entry["address"])[0]} for entry in _valid_nodes(nodes)]


def _valid_nodes(nodes: Any) -> list[Mapping[str, Any]]:
    """Return the entries that have a name and a valid address."""
    entries = [entry for entry in nodes if isinstance(entry, Mapping)] if isinstance(nodes, list) else []
    return [
        entry for entry in entries if entry.get("name") and any(map(parse_address, _as_list(entry.get("address"))[:1]))
    ]


def _as_list(value: Any) -> list[str]:
    return [str(item) for item in (value if isinstance(value, list) else [value]) if item]


def path_of(name: str, folder: Path) -> Path:
    """Return the path of ``Pulumi.<name>.yaml`` in ``folder``. Raises StackError if it does not exist."""
    try:
        return stackfile.path_of(name, folder)
    except stackfile.NoStackError as error:
        raise StackError(str(error)) from error


def read(name: str, folder: Path) -> StackFile:
    """Read ``Pulumi.<name>.yaml`` in ``folder``. Raises StackError if it is missing or invalid."""
    path = path_of(name, folder)
    try:
        config = stackfile.read(name, folder).config
        cluster = mapping(expand_nodes(config.get("cluster")).cluster)
        return StackFile(name, path, cluster, mapping(config.get("foundation")))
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


@lru_cache(maxsize=1024)
def parse_address(text: str) -> IPv4Address | IPv6Address | None:
    try:
        return ip_address(text)
    except ValueError:
        return None


def _network(text: str) -> IPv4Network | IPv6Network | None:
    try:
        return ip_network(text)
    except ValueError:
        return None
