"""What the lab reads of a stack file: only what a real world would notice, that is names, addresses and disks.

What the file means is the program's business, so anything odd is passed over here and refused there.
"""

import re
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from ipaddress import IPv4Address, IPv4Network, IPv6Address, IPv6Network, ip_address, ip_network
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

from talos_stacks.simulator import bare_metal
from talos_stacks.topology import stackfile
from talos_stacks.topology.node_ranges import in_full, machine_types, mapping

FACTORY = "https://factory.talos.dev"
API_PORT = 6443
TALOS_PORT = 50000
ETCD_PORTS = (2379, 2380)
FACTORY_ADDRESS = "192.0.2.1"
"""Where names of the Image Factory lead inside the namespace: an address kept for documentation."""
CLOUD_ADDRESS = "192.0.2.4"
"""Where the name of the identity service of OpenStack leads."""
NOWHERE_ADDRESS = "192.0.2.2"
"""Where other names lead: nothing listens there."""
STORAGE_ADDRESS = "192.0.2.3"
"""Where the name of a cloud's object storage leads."""
SCALEWAY, SCALEWAY_ADDRESS = "api.scaleway.com", "192.0.2.5"
"""The name of Scaleway's API, and where it leads."""
HTTPS = 443


class StackError(Exception):
    """A stack file the lab can make no world of."""


@dataclass(frozen=True)
class StackFile:
    """The facts of one stack file."""

    name: str
    path: Path
    cluster: Mapping[str, Any] = field(repr=False)
    """The topology as it stands in the file, with an entry for each node."""
    foundation: Mapping[str, Any] = field(default_factory=dict, repr=False)
    """What stands before it, or alone."""

    @property
    def layers(self) -> "tuple[StackFile, ...]":
        """This stack, after the one with the foundation that its cluster stands on, where that is another one."""
        name = str(mapping(self.cluster.get("platform")).get("foundation") or self.name)
        return (self,) if name == self.name else (read(name, self.path.parent), self)

    @property
    def place(self) -> Mapping[str, Any]:
        """What says in which ``project`` and ``zone`` of a cloud everything is."""
        return mapping(self.cluster.get("platform")) if self.cluster else self.foundation

    @property
    def platform(self) -> str:
        """The platform's kind, empty where the file does not say. Foundations are on Scaleway."""
        if self.foundation and not self.cluster:
            return "scaleway"
        return str(self.place.get("kind", ""))

    @property
    def has_door(self) -> bool:
        """Whether its machines are reached through a gateway, by who is not in their network."""
        return bool(mapping(mapping(self.cluster.get("platform")).get("talosApi")).get("open"))

    @property
    def services(self) -> list[tuple[str, int]]:
        """The addresses and ports of what its cloud and the Image Factory offer to everybody."""
        factory = str(_parse(_host(self.factory)) or FACTORY_ADDRESS)
        return [(factory, self.factory_port), (STORAGE_ADDRESS, HTTPS), (SCALEWAY_ADDRESS, HTTPS)]

    @property
    def region(self) -> str:
        """The region of a cloud that has object storage, which boot images come through; empty on other platforms."""
        return str(self.place.get("zone", "")).rpartition("-")[0] if self.platform == "scaleway" else ""

    @property
    def object_storage(self) -> str:
        """The host name of that object storage."""
        return f"s3.{self.region}.scw.cloud" if self.region else ""

    @property
    def factory(self) -> str:
        """The URL of the Image Factory."""
        return str(self.cluster.get("imageFactory") or FACTORY)

    @property
    def identity_service(self) -> str:
        """The URL of OpenStack's identity service; empty for other platforms."""
        return str(mapping(self.cluster.get("platform")).get("authUrl", ""))

    @property
    def cloud_address(self) -> str:
        """Where that service is in the lab."""
        return str(_parse(_host(self.identity_service)) or CLOUD_ADDRESS)

    @property
    def openstack_region(self) -> str:
        """The region of OpenStack."""
        return str(mapping(self.cluster.get("platform")).get("region", ""))

    @property
    def kubernetes(self) -> str:
        """The version of Kubernetes, such as v1.35.4."""
        return str(mapping(self.cluster.get("versions")).get("kubernetes", ""))

    @property
    def nodes(self) -> list[Mapping[str, Any]]:
        """The entries of the node list that have a name and an address: the first one, where there are several."""
        return _machines(self.cluster.get("nodes"))

    @property
    def reservations(self) -> dict[str, str]:
        """The addresses that the DHCP server in front of its machines gives, by MAC address in small letters."""
        return {str(node["mac"]).lower(): str(node["address"]) for node in self.nodes if node.get("mac")}

    @property
    def passphrases(self) -> list[str]:
        """The names of the secrets that open disks of its machines."""
        found = (mapping(node.get("diskEncryption")).get("passphrase") for node in self.nodes)
        return [str(name) for name in found if name]

    @property
    def kubeadm(self) -> list[Mapping[str, Any]]:
        """The machines of the kubeadm cluster that was there before, as ``nodes`` has them; none for most stacks."""
        return _machines(mapping(self.cluster.get("kubeadm")).get("nodes"))

    @property
    def addresses(self) -> list[IPv4Address | IPv6Address]:
        """Every address that something must answer at."""
        hosts = [*self.vips, _host(self.factory), _host(str(self.cluster.get("endpoint", ""))), *self.load_balancers]
        machines = [entry["address"] for entry in self.kubeadm] + [
            address for entry in _named(self.cluster.get("nodes")) for address in _listed(entry["address"])
        ]
        return [address for host in [*machines, *hosts] if (address := _parse(host))]

    @property
    def vips(self) -> list[str]:
        """The addresses that the control planes share."""
        return _listed(mapping(self.cluster.get("network")).get("vip"))

    @property
    def load_balancers(self) -> list[str]:
        """The addresses of the load balancer in front of the Kubernetes API."""
        found = mapping(self.cluster.get("apiServer")).get("loadBalancers")
        parsed = [_parse(str(address)) for address in found] if isinstance(found, list) else []
        return [str(address) for address in parsed if address]

    @property
    def made_load_balancers(self) -> list[str]:
        """Those of them that a run makes at Scaleway: in the network of the machines."""
        if self.platform != "scaleway" or not self.place.get("loadBalancer"):
            return []
        found = map(_network, _listed(mapping(self.cluster.get("network")).get("nodes")))
        networks = [network for network in found if network]
        return [each for each in self.load_balancers if any(ip_address(each) in network for network in networks)]

    @property
    def endpoint_port(self) -> int:
        """The port of the Kubernetes API as everybody reaches it."""
        return _port(str(self.cluster.get("endpoint", ""))) or API_PORT

    @property
    def endpoint_host(self) -> str:
        """The host of the Kubernetes API as everybody reaches it."""
        return _host(str(self.cluster.get("endpoint", ""))) or next(iter([*self.vips, *self.control_planes]), "")

    @property
    def control_planes(self) -> list[str]:
        """The addresses of the control planes, kubeadm's first."""
        types = {"controlplane": "controlplane", **machine_types(self.cluster)}
        known = [*self.kubeadm, *self.nodes]
        found = [str(entry["address"]) for entry in known if types.get(str(entry.get("role"))) == "controlplane"]
        return list(dict.fromkeys(found))

    @property
    def factory_port(self) -> int:
        """The port of the Image Factory."""
        return _port(self.factory) or (80 if self.factory.startswith("http://") else 443)

    @property
    def listeners(self) -> Iterator[tuple[str, int]]:
        """Every address and port that the lab listens at, names of hosts left out."""
        if _parse(_host(self.factory)):
            yield _host(self.factory), self.factory_port
        for entry in self.nodes:
            yield str(entry["address"]), TALOS_PORT
        for address in self.control_planes:
            yield from ((address, port) for port in (API_PORT, *ETCD_PORTS))
        yield from ((vip, API_PORT) for vip in self.vips if _parse(vip))
        yield from ((address, self.endpoint_port) for address in self.load_balancers)

    def hardware(self) -> list[dict[str, Any]]:
        """Return the machines that are there before anything runs: none where the platform makes them."""
        if self.platform != "bare-metal":
            return []
        talos = str(mapping(self.cluster.get("versions")).get("talos", ""))
        platform = mapping(self.cluster.get("platform"))
        return [bare_metal.machine(entry, platform, talos, self._architecture(entry)) for entry in self.nodes]

    def _architecture(self, node: Mapping[str, Any]) -> str:
        """That of the image which a node boots, or else the stack's; empty where neither says it."""
        image = mapping(mapping(self.cluster.get("images")).get(str(node.get("image", "default"))))
        return str(image.get("architecture") or self.cluster.get("architecture") or "")

    def names(self) -> dict[str, list[str]]:
        """Return where each host name in the file leads, the Image Factory's public name included."""
        front = self.load_balancers or self.vips or self.control_planes
        known = {_host(FACTORY): [FACTORY_ADDRESS], _host(self.factory): [FACTORY_ADDRESS]}
        known[_host(self.identity_service)] = [CLOUD_ADDRESS]
        known[_host(str(self.cluster.get("endpoint", "")))] = front
        if self.region:
            known |= {self.object_storage: [STORAGE_ADDRESS], SCALEWAY: [SCALEWAY_ADDRESS]}
        for host in _hosts(self.cluster):
            known.setdefault(host, [NOWHERE_ADDRESS])
        return {host: where for host, where in known.items() if host and where and not _parse(host)}


def _machines(found: Any) -> list[Mapping[str, Any]]:
    return [{**entry, "address": _listed(entry["address"])[0]} for entry in _named(found)]


def _named(found: Any) -> list[Mapping[str, Any]]:
    """The entries with a name and an address."""
    entries = [entry for entry in found if isinstance(entry, Mapping)] if isinstance(found, list) else []
    return [entry for entry in entries if entry.get("name") and any(map(_parse, _listed(entry.get("address"))[:1]))]


def _listed(value: Any) -> list[str]:
    """One address, or one for each family of IP, as a list."""
    return [str(each) for each in (value if isinstance(value, list) else [value]) if each]


def path_of(name: str, folder: Path) -> Path:
    """Return the path of ``Pulumi.<name>.yaml`` in ``folder``; raises StackError where there is none."""
    try:
        return stackfile.path_of(name, folder)
    except stackfile.NoStackError as error:
        raise StackError(str(error)) from error


def read(name: str, folder: Path) -> StackFile:
    """Read ``Pulumi.<name>.yaml`` in ``folder``; raises StackError where there is none or it is no stack file."""
    path = path_of(name, folder)
    try:
        config = stackfile.read(name, folder).config
        cluster = mapping(in_full(config.get("cluster")).cluster)
        return StackFile(name, path, cluster, mapping(config.get("foundation")))
    except stackfile.StackFileError as error:
        raise StackError(str(error)) from error


def _hosts(value: Any) -> Iterator[str]:
    if isinstance(value, Mapping):
        for item in value.values():
            yield from _hosts(item)
    elif isinstance(value, list):
        for item in value:
            yield from _hosts(item)
    elif isinstance(value, str) and re.match(r"https?://", value):
        yield _host(value)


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


def _parse(text: str) -> IPv4Address | IPv6Address | None:
    try:
        return ip_address(text)
    except ValueError:
        return None


def _network(text: str) -> IPv4Network | IPv6Network | None:
    try:
        return ip_network(text)
    except ValueError:
        return None
