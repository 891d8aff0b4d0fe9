"""A machine whose addresses, routes, volumes and etcd peer URLs follow its config."""

import time
from dataclasses import dataclass, field
from datetime import UTC, datetime
from functools import cache, partial
from ipaddress import ip_address, ip_network
from urllib.parse import urlsplit

from talos_stacks.clients.talos import Code, TalosError
from talos_stacks.clients.talos.gen import resources_pb2 as specs
from talos_stacks.clients.talos.models import Stage
from talos_stacks.machineconfig.disk_settings import volume_settings
from talos_stacks.machineconfig.link_settings import link_settings
from talos_stacks.machinery.sections import parse_shared
from tests.memory_cluster.calls import Call
from tests.memory_cluster.connection import HANDLERS
from tests.memory_cluster.errors import LostConnectionError
from tests.memory_cluster.machine import Disk, Machine
from tests.memory_cluster.resources import RESOURCES

NETWORK = "192.0.2"
GATEWAY = f"{NETWORK}.1"
"""The only router. A route through any other address leads nowhere."""
VIP = f"{NETWORK}.5"
_ETHERNET = 1
_SYSTEM_DISK = 100 << 30
_ADVERTISING_SECONDS = 8.0
"""How long Talos takes to tell etcd of new addresses. A trial settles sooner."""
_KUBELET_SECONDS = 1.0
_parse = cache(parse_shared)


@dataclass(eq=False, slots=True)
class Server(Machine):
    """Its port is eth0. Without a static address, it keeps the one that it has, as with DHCP."""

    disks: list[Disk] = field(
        default_factory=lambda: [
            Disk("sda", "SYSTEM", "gpt", True, _SYSTEM_DISK),
            Disk("sdb", "DATA", "", size=4 << 30),
        ]
    )
    ephemeral_size: int = _SYSTEM_DISK
    """It fills the system disk at each boot."""
    fails_volumes: bool = False
    """Its user volumes fail from the next config or boot on."""
    kubelet_start: float = 0.0
    """Each config restarts the kubelet."""
    peer_addresses: list[str] = field(default_factory=list)
    """Where the other members look for its etcd. That is busy, so a member that boots elsewhere cannot catch up."""

    @property
    def settings(self):
        return _parse(self.config)

    @property
    def _links(self):
        return _links_in(self.config)

    @property
    def _routes(self):
        return [route for link in self._links for route in link.routes]

    def has_route_to(self, other):
        dead = (ip_network(destination) for destination, gateway in self._routes if destination and gateway != GATEWAY)
        return not any(ip_address(other.address) in network for network in dead)

    def admits(self, other, port):
        """Return whether its firewall, if it has one, lets another machine connect."""
        rules = [rule.values for rule in self.settings.of_kind("NetworkRuleConfig")]
        sources = [item["subnet"] for rule in rules if _has_port(rule, port) for item in rule["ingress"]]
        return not rules or any(ip_address(other.address) in ip_network(source) for source in sources)

    @property
    def reaches_api_server(self):
        endpoint = urlsplit(self.settings.endpoint).hostname
        servers = [other for other in self.cluster.machines.values() if other.is_control_plane]
        return self.is_control_plane or any(
            endpoint in (VIP, server.address) and self.has_route_to(server) and server.has_route_to(self)
            for server in servers
        )

    def activate(self, config):
        Machine.activate(self, config)
        self.kubelet_start = time.time() + _KUBELET_SECONDS
        self._configure_network()
        self._configure_volumes()
        if self.stage is Stage.RUNNING and self.member:
            self.cluster.clock.later(_ADVERTISING_SECONDS, self._advertise)

    def start_boot(self, *, at_once=False):
        self.ephemeral_size = self.disks[0].size
        Machine.start_boot(self, at_once=at_once)
        if self.member:
            self.set_peer_addresses(self.peer_addresses)

    def join_etcd(self):
        Machine.join_etcd(self)
        self.set_peer_addresses([self.address])

    def set_peer_addresses(self, addresses):
        self.peer_addresses = addresses
        self.is_partitioned = self.address not in addresses and len(self.cluster.etcd.members) > 1
        self.cluster.clock.later(_ADVERTISING_SECONDS, self._advertise)

    def _advertise(self):
        """Talos updates the peer URLs through the node's own member."""
        if self.etcd_leader:
            subnets = [
                ip_network(it) for it in self.settings.find("cluster", "etcd", "advertisedSubnets") if it[0] != "!"
            ]
            own = {self.address, *(str(address.ip) for link in self._links for address in link.addresses)}
            advertised = [address for address in own if any(ip_address(address) in subnet for subnet in subnets)]
            self.peer_addresses = sorted(advertised) or self.peer_addresses

    def _configure_network(self):
        addresses = [(link.name, address) for link in self._links for address in link.addresses]
        self.address = next((str(address.ip) for link, address in addresses if link != "lo"), self.address)
        self.is_reachable = all(gateway == GATEWAY for destination, gateway in self._routes if not destination)
        self.resources["LinkStatuses"] = {"eth0": specs.LinkStatusSpec(type=_ETHERNET), "lo": specs.LinkStatusSpec()}
        self.resources["AddressStatuses"] = {
            str(address): specs.AddressStatusSpec(link_name=link, address=_prefix(address.ip, address.network))
            for link, address in addresses
        }
        self.resources["RouteStatuses"] = {str(route): _route_status(*route) for route in self._routes}
        self.resources["Nodenames"] = {
            name: type(spec)(
                nodename=self.settings.hostname,
                skip_node_registration=bool(self.settings.find("machine", "kubelet", "skipNodeRegistration")),
            )
            for name, spec in RESOURCES["Nodenames"](self).items()
        }
        if node := self.cluster.kubernetes.nodes.get(self.name):
            node["status"]["addresses"][0]["address"] = self.address

    def _configure_volumes(self):
        volumes = self.resources["VolumeStatuses"] = RESOURCES["VolumeStatuses"](self)
        volumes["EPHEMERAL"].MergeFrom(specs.VolumeStatusSpec(location="/dev/sda1", size=self.ephemeral_size))
        for volume in volume_settings(self.settings):
            if not volume.is_system:
                status = {"phase": "FAILED"} if self.fails_volumes else {"phase": "READY", "location": "/dev/sdb1"}
                volumes[volume.id] = specs.VolumeStatusSpec(**status)


def connect_servers(cluster, monkeypatch):
    """Let the Leases and the member list of a cluster of servers depend on their networks.

    This host has a route to etcd's own port, unless a test fails the call `MemberUpdate`.
    """
    renew_lease = cluster.kubernetes.renew_lease

    def renew_if_connected(name):
        if name not in cluster.kubernetes.objects["leases"] or cluster[name].reaches_api_server:
            renew_lease(name)

    cluster.kubernetes.renew_lease = renew_if_connected
    cluster.handlers |= {"EtcdMemberList": _list_members, "ServiceList": _list_services}
    monkeypatch.setattr("talos_stacks.clients.talos.etcd_direct.set_peer_urls", partial(_set_peer_urls, cluster))


def _list_services(machine, request):
    response = HANDLERS["ServiceList"](machine, request)
    for service in response["services"]:
        if service["id"] == "kubelet":
            start = {"state": "Starting", "ts": datetime.fromtimestamp(machine.kubelet_start, UTC)}
            service["events"]["events"].insert(0, start)
    return response


async def _list_members(machine, request):
    response = await HANDLERS["EtcdMemberList"](machine, request)
    for member in response["members"]:
        addresses = _server_of(machine.cluster, member["id"]).peer_addresses
        member["peer_urls"] = [f"https://{address}:2380" for address in addresses]
    return response


async def _set_peer_urls(cluster, server, _, member_id, urls):
    update = partial(_server_of(cluster, member_id).set_peer_addresses, [urlsplit(url).hostname for url in urls])
    try:
        await cluster.serve(Call("MemberUpdate", server.name, server.name, urls, is_change=True), update)
    except LostConnectionError:
        raise TalosError(server.name, Code.UNAVAILABLE, "this host has no connection to etcd") from None


def _server_of(cluster, member_id):
    return next(server for server in cluster.machines.values() if server.member and server.member.id == member_id)


@cache
def _links_in(config):
    return list(link_settings(_parse(config)))


def _has_port(rule, port):
    ranges = (str(ports).split("-") for ports in rule["portSelector"]["ports"])
    return any(int(ends[0]) <= port <= int(ends[-1]) for ends in ranges)


def _prefix(address, network):
    return {"ip": address.packed, "prefix_length": network.prefixlen}


def _route_status(destination, gateway):
    network = ip_network(destination or "0.0.0.0/0")
    return specs.RouteStatusSpec(
        destination=_prefix(network.network_address, network), gateway={"ip": ip_address(gateway).packed}
    )
