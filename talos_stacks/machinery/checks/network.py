"""Validate the network documents other than links: routing, DNS, hostnames, time sync and the firewall."""

from collections.abc import Callable, Sequence
from ipaddress import ip_network
from itertools import chain, combinations

from talos_stacks.machinery.checks.problems import (
    Problems,
    Values,
    check_not_negative,
    has_blank,
    is_address,
    is_subnet,
    is_subnet_filter,
    nanoseconds_of,
    ptp_device_problem,
    require_fields,
    require_name,
    size_of,
)
from talos_stacks.machinery.go_formats import parse_go_url
from talos_stacks.machinery.releases import talos_features
from talos_stacks.machinery.values import get

_KUBESPAN_MINIMUM_MTU = 1280
_RESERVED_PRIORITIES = (0, 32500, 32766, 32767)
_LOG_LEVELS = ("debug", "info", "warn", "error")
_HOLD_SECONDS = range(3, 65536)
_BGP_PASSWORD_LENGTH = 80


def _check_hostname(values: Values, problems: Problems) -> None:
    auto, name = values.get("auto"), values.get("hostname", "")
    if not name and (auto is None or (auto == "off" and not talos_features.allows_only_auto_off(problems.release))):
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
        _check_blanks([name], "hostname", problems)


def _check_blanks(names: Sequence[str], location: str, problems: Problems) -> None:
    if talos_features.warns_about_blank_characters(problems.release):
        for name in filter(has_blank, names):
            problems.warn(location, "has a space or a control character, so it will not resolve", value=name)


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
    _check_blanks(values.get("hostnames", ()), "hostnames:", problems)


def _check_time_sync(values: Values, problems: Problems) -> None:
    check_not_negative(values, problems, "bootTimeout")
    if "ntp" in values and "ptp" in values:
        problems.error("", "both ntp and ptp are set; remove one", "ptp")
    if get(values, "ntp", "useNTS"):
        for server in filter(is_address, get(values, "ntp", "servers") or ()):
            problems.error("ntp.servers:", "is an IP address, but NTS requires hostnames", value=server)
    if not talos_features.checks_ptp_devices(problems.release):
        return
    for server in get(values, "ntp", "servers") or ():
        if server.startswith("/dev/"):
            problems.error("ntp.servers:", "is a device; move it to ptp.devices", value=server)
    for device in get(values, "ptp", "devices") or ():
        if problem := ptp_device_problem(device):
            problems.error("ptp.devices:", problem, value=device)


def _check_resolver(values: Values, problems: Problems) -> None:
    _check_blanks(get(values, "searchDomains", "domains") or (), "searchDomains.domains:", problems)
    if not talos_features.checks_resolvers(problems.release):
        return
    host = values.get("hostDNS") or {}
    for key in ("forwardKubeDNSToHost", "resolveMemberNames", "logLevel"):
        if host.get(key) and not host.get("enabled"):
            problems.error(f"hostDNS.{key}", "requires hostDNS.enabled")
    if host.get("logLevel", "info") not in _LOG_LEVELS:
        problems.error("hostDNS.logLevel", f"must be one of {', '.join(_LOG_LEVELS)}", value=host["logLevel"])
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
    for key in ("endpoints", "peerEndpoints"):
        for subnet in get(values, "filters", key) or ():
            if not is_subnet_filter(subnet):
                problems.error(f"filters.{key}:", "is not a valid subnet", value=subnet)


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
        _check_session(neighbor, neighbor_problems)
        _check_bfd(neighbor.get("bfd"), bool(values.get("vrf")), neighbor_problems)
    if len({neighbor.get("authPassword") for neighbor in neighbors if "link" in neighbor}) > 1:
        problems.warn("neighbors", "on links differ in authPassword, which fails if they share a link-local address")
    _check_imports(values.get("importRoutes", ()), values.get("name", ""), problems)


def _check_session(neighbor: Values, problems: Problems) -> None:
    seconds, rest = divmod(nanoseconds_of(neighbor.get("holdTime", "")), 10**9)
    if "holdTime" not in neighbor or not talos_features.checks_bgp_hold_time(problems.release):
        check_not_negative(neighbor, problems, "holdTime")
    elif rest or seconds not in _HOLD_SECONDS:
        problems.error("holdTime", f"must be whole seconds, from {_HOLD_SECONDS[0]} to {_HOLD_SECONDS[-1]}")
    if size_of(neighbor.get("authPassword", "")) > _BGP_PASSWORD_LENGTH:
        problems.error("authPassword", f"must have at most {_BGP_PASSWORD_LENGTH} bytes")
    if not 2 <= neighbor.get("ebgpMultiHop", 2) <= 255:
        problems.error("ebgpMultiHop", "must be from 2 to 255")
    restart = neighbor.get("gracefulRestart") or {}
    if "notification" in restart and not restart.get("enabled"):
        problems.error("gracefulRestart.notification", "requires gracefulRestart.enabled")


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
        if not is_subnet(prefix):
            problems.error("importRoutes:", "is not a valid subnet: its host bits must be 0", value=prefix)
    for one, other in combinations(filter(is_subnet, prefixes), 2):
        left, right = ip_network(one), ip_network(other)
        if left.version == right.version and left.overlaps(right):
            problems.error("importRoutes:", f"overlaps {one}", value=other)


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
    "RoutingRuleConfig": _check_routing_rule,
    "TCPProbeConfig": _check_tcp_probe,
    "HTTPProbeConfig": _check_http_probe,
    "BGPInstanceConfig": _check_bgp,
}
