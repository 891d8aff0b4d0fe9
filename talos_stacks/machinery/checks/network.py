"""Validate the network documents: links, addresses, routing, DNS, hostnames, time sync and the firewall."""

import re
from collections.abc import Callable, Sequence
from ipaddress import ip_address, ip_network
from itertools import chain, combinations

from talos_stacks.machinery.cel.checker import LINK
from talos_stacks.machinery.checks.devices import is_wireguard_key
from talos_stacks.machinery.checks.problems import (
    Problems,
    Values,
    check_match,
    check_not_negative,
    is_address,
    is_prefix,
    is_subnet_filter,
    require_fields,
    require_name,
)
from talos_stacks.machinery.go_formats import parse_go_url
from talos_stacks.machinery.releases.talos_features import allows_only_auto_off, checks_resolvers, has_alias_patterns
from talos_stacks.machinery.values import get

_KUBESPAN_MINIMUM_MTU = 1280
_RESERVED_PRIORITIES = (0, 32500, 32766, 32767)

_LINK_NAME_LENGTH = 15
_RESERVED_TABLES = ("unspec", "default", "main", "local")


def _check_hostname(values: Values, problems: Problems) -> None:
    auto, name = values.get("auto"), values.get("hostname", "")
    if not name and (auto is None or (auto == "off" and not allows_only_auto_off(problems.release))):
        problems.error("", "set auto or hostname", "auto")
    if auto not in (None, "off") and name:
        problems.error("auto", "and hostname are mutually exclusive; set auto: off to use a hostname")
    if auto == "talos-addr":
        problems.error("auto", "must be off or stable")
    if name:
        if len(name) > 253:
            problems.error("hostname", f"has {len(name)} characters, more than 253")
        first = name.split(".")[0]
        if not 1 <= len(first) <= 63:
            problems.error("hostname", "must have 1 to 63 characters before the first dot", value=first)


def check_vip(values: Values, problems: Problems) -> None:
    """Check a Layer2VIPConfig, or the fields that an HCloudVIPConfig shares with it."""
    if not is_address(values.get("name", ""), zone=True):
        problems.error("name", "must be the virtual IP address")
    if not values.get("link"):
        problems.error("link", "is missing; set it to the name of a link")


def _check_hcloud_vip(values: Values, problems: Problems) -> None:
    check_vip(values, problems)
    require_fields("apiToken")(values, problems)


def _check_static_host(values: Values, problems: Problems) -> None:
    if not is_address(values.get("name", ""), zone=True):
        problems.error("name", "must be an IP address")
    if not values.get("hostnames"):
        problems.error("hostnames", "is empty")


def _check_time_sync(values: Values, problems: Problems) -> None:
    check_not_negative(values, problems, "bootTimeout")
    if "ntp" in values and "ptp" in values:
        problems.error("", "both ntp and ptp are set; remove one", "ptp")
    if get(values, "ntp", "useNTS"):
        for server in filter(is_address, get(values, "ntp", "servers") or ()):
            problems.error("ntp.servers:", "is an IP address, but NTS requires hostnames", value=server)


def _check_resolver(values: Values, problems: Problems) -> None:
    if not checks_resolvers(problems.release):
        return
    host = values.get("hostDNS") or {}
    for key in ("forwardKubeDNSToHost", "resolveMemberNames"):
        if host.get(key) and not host.get("enabled"):
            problems.error(f"hostDNS.{key}", "requires hostDNS.enabled")
    servers = values.get("nameservers", ())
    for index, server in enumerate(servers):
        if not server.get("address"):
            problems.error(f"nameservers[{index}].address", "is missing")
        if ("protocol" in server) != bool(server.get("tlsServerName")):
            problems.error(
                f"nameservers[{index}].tlsServerName", "must be set if, and only if, the protocol is DoT or DoH"
            )
    if servers and all("protocol" in server for server in servers):
        problems.warn(
            "nameservers", "are all encrypted, which requires a correct clock; specify NTP servers by IP address"
        )


def check_dhcp(values: Values, problems: Problems) -> None:
    require_name(values, problems)
    with_duid = values.get("clientIdentifier") == "duid"
    if bool(values.get("duidRaw")) != with_duid:
        problems.error("", "duidRaw and clientIdentifier: duid must be set together", "clientIdentifier")


def _check_kubespan_config(values: Values, problems: Problems) -> None:
    if values.get("mtu", _KUBESPAN_MINIMUM_MTU) < _KUBESPAN_MINIMUM_MTU:
        problems.error("mtu", f"must be at least {_KUBESPAN_MINIMUM_MTU}")
    for subnet in (values.get("filters") or {}).get("endpoints", ()):
        if not is_subnet_filter(subnet):
            problems.error("filters.endpoints:", "is not a valid subnet", value=subnet)


def _check_network_rule(values: Values, problems: Problems) -> None:
    """Check a NetworkRuleConfig. Like Talos, report only the first problem."""
    ports = (values.get("portSelector") or {}).get("ports", [])
    if not values.get("name"):
        problems.error("name", "is missing")
    elif not ports:
        problems.error("portSelector.ports", "is empty")
    elif problem := _port_range_problem(ports):
        problems.error("portSelector.ports:", problem)
    elif any(not entry.get("subnet") for entry in values.get("ingress", ())):
        problems.error("ingress:", "an entry has no subnet")


def _port_range_problem(ports: list[int | str]) -> str:
    ranges = sorted(_parse_port_range(port) for port in ports)
    for index, (low, high) in enumerate(ranges):
        if low > high:
            return f"{low}-{high} starts after it ends"
        if index and low <= ranges[index - 1][1]:
            return f"{low}-{high} overlaps {ranges[index - 1][0]}-{ranges[index - 1][1]}"
    return ""


def _parse_port_range(port: int | str) -> tuple[int, int]:
    low, _, high = str(port).partition("-")
    return int(low), int(high or low)


def _check_blackhole(values: Values, problems: Problems) -> None:
    if not is_prefix(values.get("name", "")):
        problems.error("name", "must be a subnet")


def _check_routing_rule(values: Values, problems: Problems) -> None:
    name = values.get("name", "")
    if not (name.isdecimal() and int(name) < 2**32):
        problems.error("name", "must be the rule's numeric priority")
    elif int(name) in _RESERVED_PRIORITIES:
        reserved = ", ".join(map(str, _RESERVED_PRIORITIES))
        problems.error("", f"the priority must be from 1 to 32765 and not one of {reserved}", "name")
    if not values.get("table") and values.get("action", "unspec") in ("unspec", "unicast"):
        problems.error("", "set a table, or an action other than unicast")
    if values.get("fwMask") and not values.get("fwMark"):
        problems.error("fwMask", "requires fwMark")


def _check_tcp_probe(values: Values, problems: Problems) -> None:
    _check_probe(values, "endpoint", problems)


def _check_http_probe(values: Values, problems: Problems) -> None:
    _check_probe(values, "url", problems)
    url = parse_go_url(values.get("url", ""))
    if url.text and (url.scheme not in ("http", "https") or not url.hostname):
        problems.error("url", "must be an http or https URL with a host")


def _check_probe(values: Values, target: str, problems: Problems) -> None:
    require_fields("name", target)(values, problems)
    check_not_negative(values, problems, "timeout", "interval", "failureThreshold")


def _check_link(values: Values, problems: Problems) -> None:
    """Check the fields that all link documents share: name, addresses and routes."""
    require_name(values, problems)
    for index, address in enumerate(values.get("addresses", ())):
        prefix = address.get("address", "")
        if not prefix or ip_address(prefix.split("/")[0]).is_unspecified:
            problems.error(f"addresses[{index}].address", "must be an IP address with a prefix length")
    for index, route in enumerate(values.get("routes", ())):
        for key in ("destination", "gateway", "source"):
            if (text := route.get(key, "")) and ip_address(text.split("/")[0]).is_unspecified:
                problems.error(f"routes[{index}].{key}", "must not be the unspecified address; omit it instead")


def _check_bond_config(values: Values, problems: Problems) -> None:
    if not values.get("links"):
        problems.error("links", "is empty")
    if "bondMode" not in values:
        problems.error("bondMode", "is missing")
    elif values["bondMode"] == "802.3ad":
        for key in ("miimon", "updelay", "downdelay"):
            if key not in values:
                problems.warn(key, "is not set for an 802.3ad bond")
    _check_link(values, problems)


def _check_vlan(values: Values, problems: Problems) -> None:
    if not 1 <= values.get("vlanID", 0) <= 4094:
        problems.error("vlanID", "must be from 1 to 4094")
    if not values.get("parent"):
        problems.error("parent", "is missing; set it to the parent link")
    _check_link(values, problems)


def _check_vrf(values: Values, problems: Problems) -> None:
    if (table := values.get("table", "unspec")) in _RESERVED_TABLES:
        problems.error("table", f"{table} is reserved")
    _check_link(values, problems)


def _check_wireguard(values: Values, problems: Problems) -> None:
    if not is_wireguard_key(values.get("privateKey", "")):
        problems.error("privateKey", "must be 32 bytes encoded in base64")
    if not 0 <= values.get("listenPort", 0) <= 65535:
        problems.error("listenPort", "must be from 0 to 65535")
    for index, peer in enumerate(values.get("peers", ())):
        for key in ("publicKey", "presharedKey"):
            if (peer.get(key) or key == "publicKey") and not is_wireguard_key(peer.get(key, "")):
                problems.error(f"peers[{index}].{key}", "must be 32 bytes encoded in base64")
        check_not_negative(peer, problems.nested(f"peers[{index}]"), "persistentKeepaliveInterval")
    _check_link(values, problems)


def _check_veth(values: Values, problems: Problems) -> None:
    for end, end_problems in ((values, problems), (values.get("peer") or {}, problems.nested("peer"))):
        _check_link(end, end_problems)
        if (name := end.get("name", "")) and not _is_link_name(name):
            end_problems.error("name", "must have at most 15 bytes and no space, colon, slash or control character")


def _is_link_name(name: str) -> bool:
    is_short = len(name.encode(errors="surrogateescape")) <= _LINK_NAME_LENGTH
    return is_short and name not in (".", "..") and name.isprintable() and not re.search("[ /:]", name)


def _check_alias(values: Values, problems: Problems) -> None:
    name = values.get("name", "")
    prefix, percent, suffix = name.partition("%")
    if not name:
        problems.error("name", "is missing")
    elif has_alias_patterns(problems.release) and percent and (suffix != "d" or not prefix):
        problems.error("", "a name pattern must be a prefix followed by %d", "name")
    check_match(get(values, "selector", "match"), "selector.match", LINK, problems)


def _check_bgp(values: Values, problems: Problems) -> None:
    require_fields("name", "localASN")(values, problems)
    if ":" in values.get("routerID", ""):
        problems.error("routerID", "must be an IPv4 address")
    neighbors = values.get("neighbors", ())
    if not neighbors:
        problems.warn("neighbors", "is empty")
    peers = [neighbor.get("address") or neighbor.get("link", "") for neighbor in neighbors]
    for index, neighbor in enumerate(neighbors):
        neighbor_problems = problems.nested(f"neighbors[{index}]")
        if bool(neighbor.get("address")) == bool(neighbor.get("link")):
            neighbor_problems.error("", "set either address or link")
        elif peers[index] in peers[:index]:
            neighbor_problems.error("", "is defined twice", value=peers[index])
        check_not_negative(neighbor, neighbor_problems, "holdTime")
        _check_bfd(neighbor.get("bfd"), bool(values.get("vrf")), neighbor_problems)
    _check_imports(values.get("importRoutes", ()), values.get("name", ""), problems)


def _check_bfd(bfd: Values | None, in_vrf: bool, problems: Problems) -> None:
    if bfd is None:
        return
    if in_vrf:
        problems.error("bfd", "cannot be used in a VRF")
    check_not_negative(bfd, problems.nested("bfd"), "transmitInterval", "receiveInterval")


def _check_imports(routes: Sequence[Values], name: str, problems: Problems) -> None:
    sources = [route.get("bgpInstance", "") for route in routes]
    for index, route in enumerate(routes):
        if sources[index] in ("", name, *sources[:index]):
            problems.error(
                f"importRoutes[{index}].bgpInstance", "must name another instance, and each instance only once"
            )
        if not route.get("prefixes"):
            problems.error(f"importRoutes[{index}].prefixes", "is empty")
    prefixes = list(chain.from_iterable(route.get("prefixes", ()) for route in routes))
    for prefix in prefixes:
        if not _is_subnet(prefix):
            problems.error("importRoutes:", "is not a valid subnet: its host bits must be 0", value=prefix)
    for one, other in combinations(filter(_is_subnet, prefixes), 2):
        left, right = ip_network(one), ip_network(other)
        if left.version == right.version and left.overlaps(right):
            problems.error("importRoutes:", f"overlaps {one}", value=other)


def _is_subnet(prefix: str) -> bool:
    try:
        return bool(ip_network(prefix))
    except ValueError:
        return False


CHECKS: dict[str, Callable[[Values, Problems], None]] = {
    "HostnameConfig": _check_hostname,
    "Layer2VIPConfig": check_vip,
    "HCloudVIPConfig": _check_hcloud_vip,
    "StaticHostConfig": _check_static_host,
    "TimeSyncConfig": _check_time_sync,
    "ResolverConfig": _check_resolver,
    "DHCPv4Config": check_dhcp,
    "DHCPv6Config": check_dhcp,
    "KubeSpanConfig": _check_kubespan_config,
    "NetworkRuleConfig": _check_network_rule,
    "BlackholeRouteConfig": _check_blackhole,
    "RoutingRuleConfig": _check_routing_rule,
    "TCPProbeConfig": _check_tcp_probe,
    "HTTPProbeConfig": _check_http_probe,
    "LinkConfig": _check_link,
    "DummyLinkConfig": _check_link,
    "BridgeConfig": _check_link,
    "BondConfig": _check_bond_config,
    "VLANConfig": _check_vlan,
    "VRFConfig": _check_vrf,
    "WireguardConfig": _check_wireguard,
    "VethConfig": _check_veth,
    "LinkAliasConfig": _check_alias,
    "EthernetConfig": require_name,
    "BGPInstanceConfig": _check_bgp,
}
