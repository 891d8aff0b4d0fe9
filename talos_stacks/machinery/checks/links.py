"""Validate the link documents, with their addresses and routes."""

import re
from collections.abc import Callable, Iterator
from ipaddress import ip_address, ip_network

from talos_stacks.machinery.cel.checker import LINK
from talos_stacks.machinery.checks.devices import is_wireguard_key
from talos_stacks.machinery.checks.problems import (
    Problems,
    Values,
    check_match,
    check_not_negative,
    is_prefix,
    is_subnet,
    require_fields,
    require_name,
    size_of,
)
from talos_stacks.machinery.configuration import Configuration
from talos_stacks.machinery.releases.talos_features import has_alias_patterns, has_bond_primary, warns_about_routes
from talos_stacks.machinery.values import get

_LINK_NAME_LENGTH = 15
LINK_NAME_RULE = f"must have at most {_LINK_NAME_LENGTH} bytes and no space, colon, slash or control character"
_RESERVED_TABLES = ("unspec", "default", "main", "local")
_PRIMARY_MODES = ("active-backup", "balance-tlb", "balance-alb")
_DEFAULT_METRIC = 1024


def _check_link(values: Values, problems: Problems) -> None:
    """Check the fields that all link documents share: name, addresses and routes."""
    require_name(values, problems)
    for index, address in enumerate(values.get("addresses", ())):
        prefix = address.get("address", "")
        if not prefix or ip_address(prefix.split("/")[0]).is_unspecified:
            problems.error(f"addresses[{index}].address", "must be an IP address with a prefix length")
        if address.get("scope", "global") not in (("global",) if ":" in prefix else ("global", "link", "host")):
            problems.error(f"addresses[{index}].scope", "must be global or, for IPv4, link or host")
    for index, route in enumerate(values.get("routes", ())):
        _check_destination(route.get("destination", ""), f"routes[{index}].destination", problems)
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
    _check_primary(values, problems)
    _check_link(values, problems)


def _check_primary(values: Values, problems: Problems) -> None:
    can_have_primary = values.get("bondMode") in _PRIMARY_MODES and has_bond_primary(problems.release)
    if "primary" not in values:
        if "primaryReselect" in values and can_have_primary:
            problems.warn("primaryReselect", "has no effect without primary")
    elif not values["primary"] or values["primary"] not in values.get("links", ()):
        problems.error("primary", "must be one of the bond's links", value=values["primary"])
    elif not can_have_primary:
        problems.error("primary", f"requires one of the modes {', '.join(_PRIMARY_MODES)}")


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
        if (name := end.get("name", "")) and not is_link_name(name):
            end_problems.error("name", LINK_NAME_RULE)


def is_link_name(name: str) -> bool:
    is_short = 0 < size_of(name) <= _LINK_NAME_LENGTH
    return is_short and name not in (".", "..") and name.isprintable() and not re.search("[ /:]", name)


def _check_alias(values: Values, problems: Problems) -> None:
    name = values.get("name", "")
    prefix, percent, suffix = name.partition("%")
    if not name:
        problems.error("name", "is missing")
    elif has_alias_patterns(problems.release) and percent and (suffix != "d" or not prefix):
        problems.error("", "a name pattern must be a prefix followed by %d", "name")
    check_match(get(values, "selector", "match"), "selector.match", LINK, problems)


def _check_macvlan(values: Values, problems: Problems) -> None:
    require_fields("parent")(values, problems)
    if values.get("mode") == "source":
        problems.error("mode", "is not supported", value="source")
    _check_link(values, problems)


def _check_vxlan(values: Values, problems: Problems) -> None:
    require_fields("parent")(values, problems)
    if not 0 < values.get("id", 0) < 2**24:
        problems.error("id", f"must be from 1 to {2**24 - 1}")
    if "local" in values and "group" in values:
        problems.error("group", "and local are mutually exclusive")
    for key in ("local", "group"):
        if key in values and ip_address(values[key]).is_unspecified:
            problems.error(key, "must not be the unspecified address; omit it instead")
    if values.get("port") == 0:
        problems.error("port", "must not be 0")
    _check_link(values, problems)


def _check_ethernet(values: Values, problems: Problems) -> None:
    require_name(values, problems)
    if values.get("flowControl") == {}:
        problems.error("flowControl", "must set at least one of rx, tx, autoneg")
    if match := get(values, "selector", "match"):
        check_match(match, "selector.match", LINK, problems)


def _check_ingress(values: Values, problems: Problems) -> None:
    require_name(values, problems)
    if values.get("destinationAddresses") == []:
        problems.warn("destinationAddresses", "is empty, so the link drops all traffic")
    for prefix in values.get("destinationAddresses", ()):
        if not is_subnet(prefix):
            problems.error("destinationAddresses:", "is not a valid subnet: its host bits must be 0", value=prefix)


def _check_blackhole(values: Values, problems: Problems) -> None:
    if is_prefix(values.get("name", "")):
        _check_destination(values["name"], "name", problems)
    else:
        problems.error("name", "must be a subnet")


def _check_destination(prefix: str, location: str, problems: Problems) -> None:
    if prefix and not is_subnet(prefix) and warns_about_routes(problems.release):
        problems.warn(location, "has host bits, which the route ignores", value=prefix)


def check_repeated_routes(configuration: Configuration, problems: Problems) -> None:
    """Warn about routes that the kernel cannot tell apart, because it installs only one of them."""
    seen = set()
    for title, location, route in _routes(configuration):
        subnet = ip_network(route.get("destination", "0.0.0.0/0"), strict=False)
        is_ipv6 = subnet.version == 6 or ":" in route.get("gateway", "")
        table, metric = route.get("table", "main"), route.get("metric", _DEFAULT_METRIC)
        identity = (table, is_ipv6, subnet if subnet.prefixlen else None, metric)
        if identity in seen:
            message = "has the destination, table and metric of another route, so only one of them is installed"
            problems.for_document(title).warn(location, message)
        seen.add(identity)


def _routes(configuration: Configuration) -> Iterator[tuple[str, str, Values]]:
    """Yield the document title, the location and the values of each route."""
    for document in configuration.documents:
        values = document.values
        if document.kind == "BlackholeRouteConfig" and is_prefix(document.name):
            yield document.title, "name", {**values, "destination": document.name}
        elif document.kind in CHECKS:
            for key, routes in (("routes", values.get("routes")), ("peer.routes", get(values, "peer", "routes"))):
                yield from ((document.title, f"{key}[{index}]", route) for index, route in enumerate(routes or ()))


CHECKS: dict[str, Callable[[Values, Problems], None]] = {
    "BlackholeRouteConfig": _check_blackhole,
    "BondConfig": _check_bond_config,
    "BridgeConfig": _check_link,
    "DummyLinkConfig": _check_link,
    "EthernetConfig": _check_ethernet,
    "LinkAliasConfig": _check_alias,
    "LinkConfig": _check_link,
    "MacVLANConfig": _check_macvlan,
    "NetworkLinkIngressConfig": _check_ingress,
    "VLANConfig": _check_vlan,
    "VRFConfig": _check_vrf,
    "VXLANConfig": _check_vxlan,
    "VethConfig": _check_veth,
    "WireguardConfig": _check_wireguard,
}
