"""Decide whether the operator and other machines reach a machine, given its network configuration and firewall.


Nothing describes a site's switches and routers, or where its operator is. The lab therefore learns them from the last
configuration that worked: its VLAN carries the machine's subnet, its gateways route, and its firewall admits the
operator. Source for leases: operator_config.go and RunDefaultDHCPOperators in Talos v1.12.11 and v1.14.0-rc.1.
"""

from collections.abc import Iterator
from functools import cached_property
from ipaddress import IPv4Network, IPv6Network, ip_address, ip_interface, ip_network

from talos_stacks.core.ports import TALOS_API_PORT
from talos_stacks.simulator.machine import links
from talos_stacks.simulator.machine.documents import Document, bare_address, section
from talos_stacks.simulator.machine.hardware import Hardware
from talos_stacks.simulator.machine.links import KernelNetwork
from talos_stacks.simulator.machine.settings import Settings
from talos_stacks.simulator.machine.views import NodeView

_REMOTE = {4: "198.51.100.200", 6: "2001:db8:ffff::200"}
"""The address of an operator whom no firewall rule locates."""
_FLANNEL_PORT = 4789
_ON_LINK, _LEASED, _BLACKHOLE = "on-link", "leased", "blackhole"
"""The next hops that are not an address."""


def can_connect(source: NodeView, target: NodeView, port: int) -> bool:
    """Return whether the target's firewall accepts the source. The loopback and KubeSpan links are trusted."""
    if source is target or (_has_kubespan(source.settings) and _has_kubespan(target.settings)):
        return True
    return accepts(target.settings, source.address, port)


def can_tunnel(source: NodeView, target: NodeView, flannel: Document) -> bool:
    """Return whether the target's firewall accepts the source's VXLAN packets. ``flannel`` has Flannel's settings.

    Without an ``--iface`` flag, Flannel uses the link with the default route (LookupExtIface in its pkg/ipmatch).
    """
    if source is target or (_has_kubespan(source.settings) and _has_kubespan(target.settings)):
        return True
    has_flag = any(str(argument).lstrip("-").startswith("iface") for argument in flannel.get("extraArgs") or ())
    address = source.hardware.public_address if source.hardware.has_public_link and not has_flag else source.address
    is_vxlan = flannel.get("backendType", "vxlan") == "vxlan"
    return not is_vxlan or accepts(target.settings, address, flannel.get("backendPort") or _FLANNEL_PORT, "udp")


def accepts(settings: Settings, address: str, port: int, protocol: str = "tcp") -> bool:
    """Return whether a configuration's firewall accepts a connection from an address.

    Source: buildIngressChain in Talos v1.13.9, internal/app/machined/pkg/controllers/network/nftables_chain_config.go.
    """
    rules = _rules(settings, port, protocol)
    matches = (_lists(rule, "subnet", address) and not _lists(rule, "except", address) for rule in rules)
    blocks = any(action.get("ingress") == "block" for action in settings.kind("NetworkDefaultActionConfig"))
    return any(matches) if blocks else all(matches)


def _subnets(settings: Settings, port: int) -> list[IPv4Network | IPv6Network]:
    """Return the subnets that the rules for a port name."""
    entries = (entry for rule in _rules(settings, port) for entry in rule.get("ingress") or ())
    return [ip_network(entry["subnet"], strict=False) for entry in entries if entry.get("subnet")]


def _rules(settings: Settings, port: int, protocol: str = "tcp") -> Iterator[Document]:
    return (rule for rule in settings.kind("NetworkRuleConfig") if _covers(rule, port, protocol))


def _covers(rule: Document, port: int, protocol: str) -> bool:
    selector = section(rule.get("portSelector"))
    ranges = (str(ports).split("-") for ports in selector.get("ports") or ())
    return selector.get("protocol") == protocol and any(int(ends[0]) <= port <= int(ends[-1]) for ends in ranges)


def _lists(rule: Document, key: str, address: str) -> bool:
    networks = (entry[key] for entry in rule.get("ingress") or () if entry.get(key))
    return any(ip_address(address) in ip_network(network, strict=False) for network in networks)


def _has_kubespan(settings: Settings) -> bool:
    return bool(section(section(settings.machine.get("network")).get("kubespan")).get("enabled"))


def primary_address(hardware: Hardware, settings: Settings) -> str:
    """Return the hardware's address, unless the configuration replaces it.

    A static address does that if it is in the same subnet, or on the uplink of a machine without a DHCP client.
    """
    own = hardware.address
    if own in settings.addresses or not settings.addresses:
        return own
    declared = [*links.declared(settings.documents)]
    static = [(link, ip_interface(address)) for link in declared for address in link.addresses]
    candidates = [address for _, address in static if ip_address(own) in address.network]
    if hardware.platform in ("metal", "nocloud") and not any(link.dhcp for link in declared):
        same_family = [(link, address) for link, address in static if address.version == ip_address(own).version]
        candidates += [address for link, address in same_family if _is_uplink(link, address.network, hardware)]
    return next((str(address.ip) for address in candidates if str(address.ip) in settings.addresses), own)


def _is_uplink(link: links.Link, subnet: IPv4Network | IPv6Network, hardware: Hardware) -> bool:
    """Return whether a link has a default gateway in this subnet, or else is the first port and has none."""
    gateways = [ip_address(hop) for to, hop in link.routes if hop and to in ("", "0.0.0.0/0", "::/0")]
    if not gateways:
        return link.name == hardware.ports[0].name
    return any(gateway in subnet or gateway.is_link_local for gateway in gateways)


class Wiring:
    """How a configuration attaches a machine to its network."""

    def __init__(self, hardware: Hardware, settings: Settings) -> None:
        self._hardware, self._settings = hardware, settings
        self._address = ip_address(primary_address(hardware, settings))
        self._kernel = KernelNetwork(settings.documents, hardware.ports)
        self._declared = [*links.declared(settings.documents)]

    def in_same_subnet(self, earlier: Wiring | None) -> Wiring | None:
        """Return an earlier wiring, unless the machine has left its subnet. The lab knows nothing about a new one."""
        return earlier if earlier and self._address in earlier._subnet else None

    def outage(self, working: Wiring | None) -> str:
        """Return why no packet gets from the operator to the machine and back, or an empty string."""
        reason = self._link_problem(working)
        if reason or working is None or not working._vlans:
            return reason
        problems = [self._route_problem(operator, working) for operator in working._remote_operators]
        return problems[0] if all(problems) else ""

    def can_send_to(self, address: str, first: Wiring) -> bool:
        """Return whether a packet gets to an address. The site has the routers of the ``first`` configuration."""
        hop = self._next_hop(address)
        if hop == _BLACKHOLE or self._link_problem(first):
            return False
        if hop in (_ON_LINK, _LEASED, first._next_hop(address)):
            return True
        routers = {gateway for _, gateway in first._kernel.routes()}
        if not self.outage(first):
            routers.add(self._next_hop(_REMOTE[ip_address(address).version]))
        return bool(hop) and hop in routers

    def _link_problem(self, working: Wiring | None) -> str:
        if reason := self._kernel.unreachable_reason(str(self._address)):
            return reason
        if not self._vlans:
            return f"no link that is up has {self._address} or a DHCP client"
        if working and working._vlans and self._vlans.isdisjoint(working._vlans):
            return f"its address is {_describe(self._vlans)}, but its network is {_describe(working._vlans)}"
        return ""

    def blocks_operator(self, working: Wiring | None) -> bool:
        """Return whether the firewall drops new connections to the Talos API from wherever the operator may be."""
        if working is None:
            return False
        remote = working._admitted([*working._sources, *self._sources]) if working._sources else []
        operators = remote or [str(self._address)]
        return bool(working._admitted(operators)) and not self._admitted(operators)

    @cached_property
    def _vlans(self) -> set[int]:
        """The VLANs in which the machine has its address or asks for it. 0 is the untagged network."""
        own = str(self._address)
        carriers = [link for link in self._declared if own in map(bare_address, link.addresses)]
        carriers = carriers or [link for link in self._declared if link.dhcp]
        down = {doc["name"] for doc in self._settings.documents if doc.get("up") is False}
        vlans = {vlan for link in carriers if link.name not in down for vlan in self._vlans_of(link)}
        return vlans | ({0} if self._has_default_lease and own not in self._settings.addresses else set())

    def _vlans_of(self, link: links.Link) -> Iterator[int]:
        if link.vlan:
            yield link.vlan
            return
        statuses = self._kernel.links
        for status in (statuses[name] for name in self._kernel.resolve(link.name)):
            members = [member for member in statuses.values() if member.master_index == status.index]
            yield from (member.vlan.vid for member in members or [status])

    @cached_property
    def _has_default_lease(self) -> bool:
        """Whether the platform, or the DHCP client of a port that nothing configures, provides the address."""
        if self._hardware.preinstalled:
            return True
        if any(links.declared([document for document in self._settings.documents if "kind" in document])):
            return False
        used = (reference for link in self._declared for reference in (link.name, *link.members) if reference)
        return all(self._hardware.ports[0].name not in self._kernel.resolve(reference) for reference in used)

    def _route_problem(self, operator: str, working: Wiring) -> str:
        before, now = working._next_hop(operator), self._next_hop(operator)
        if now == _BLACKHOLE:
            return "a blackhole route drops its replies"
        if not now:
            return "it has no route to the operator" if before else ""
        is_router = now in (before, _LEASED) or now in (gateway for _, gateway in working._kernel.routes())
        return "" if is_router or before in ("", _LEASED) else f"no router answers for its route via {now}"

    def _next_hop(self, operator: str) -> str:
        """Return the next hop of the most specific route to an address. Empty if there is none."""
        target = ip_address(operator)
        everything = "0.0.0.0/0" if target.version == 4 else "::/0"
        connected = (own.network for link, own in self._kernel.addresses(str(self._address)) if link != "lo")
        routes = [
            *((str(network), _ON_LINK) for network in connected),
            *((doc["name"], _BLACKHOLE) for doc in self._settings.kind("BlackholeRouteConfig")),
            *(
                (destination or everything, gateway or _ON_LINK)
                for destination, gateway in self._kernel.routes()
                if destination or (":" in gateway) == (target.version == 6)
            ),
            *([(everything, _LEASED)] if str(self._address) not in self._settings.addresses else []),
        ]
        networks = ((ip_network(destination, strict=False), hop) for destination, hop in routes)
        matches = [(network.prefixlen, hop) for network, hop in networks if target in network]
        return max(matches, key=lambda match: match[0], default=(0, ""))[1]

    @cached_property
    def _remote_operators(self) -> list[str]:
        return self._admitted(self._sources) or [_REMOTE[self._address.version]]

    @cached_property
    def _sources(self) -> list[str]:
        """An address of each network outside the machine's subnet that a rule for the Talos API names."""
        subnet, named = self._subnet, _subnets(self._settings, TALOS_API_PORT)
        return [str(net[-1]) for net in named if net.version == subnet.version and net[-1] not in subnet]

    @cached_property
    def _subnet(self) -> IPv4Network | IPv6Network:
        return next(own for _, own in self._kernel.addresses(str(self._address)) if own.ip == self._address).network

    def _admitted(self, addresses: list[str]) -> list[str]:
        return [address for address in addresses if accepts(self._settings, address, TALOS_API_PORT)]


def _describe(vlans: set[int]) -> str:
    return " or ".join(f"in VLAN {vlan}" if vlan else "untagged" for vlan in sorted(vlans))
