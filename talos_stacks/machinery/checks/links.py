"""Validate the network link documents."""

import re
from collections.abc import Callable
from ipaddress import ip_address

from talos_stacks.machinery.cel.checker import LINK
from talos_stacks.machinery.checks.devices import is_wireguard_key
from talos_stacks.machinery.checks.problems import Problems, Values, check_match, check_not_negative, require_name
from talos_stacks.machinery.releases.talos_features import has_alias_patterns
from talos_stacks.machinery.values import get

_LINK_NAME_LENGTH = 15
_RESERVED_TABLES = ("unspec", "default", "main", "local")


def check_link(values: Values, problems: Problems) -> None:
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


def check_bond_config(values: Values, problems: Problems) -> None:
    """Check a BondConfig."""
    if not values.get("links"):
        problems.error("links", "is empty")
    if "bondMode" not in values:
        problems.error("bondMode", "is missing")
    elif values["bondMode"] == "802.3ad":
        for key in ("miimon", "updelay", "downdelay"):
            if key not in values:
                problems.warn(key, "is not set for an 802.3ad bond")
    check_link(values, problems)


def check_vlan(values: Values, problems: Problems) -> None:
    """Check a VLANConfig."""
    if not 1 <= values.get("vlanID", 0) <= 4094:
        problems.error("vlanID", "must be from 1 to 4094")
    if not values.get("parent"):
        problems.error("parent", "is missing; set it to the parent link")
    check_link(values, problems)


def check_vrf(values: Values, problems: Problems) -> None:
    """Check a VRFConfig."""
    if (table := values.get("table", "unspec")) in _RESERVED_TABLES:
        problems.error("table", f"{table} is reserved")
    check_link(values, problems)


def check_wireguard(values: Values, problems: Problems) -> None:
    """Check a WireguardConfig."""
    if not is_wireguard_key(values.get("privateKey", "")):
        problems.error("privateKey", "must be 32 bytes encoded in base64")
    if not 0 <= values.get("listenPort", 0) <= 65535:
        problems.error("listenPort", "must be from 0 to 65535")
    for index, peer in enumerate(values.get("peers", ())):
        for key in ("publicKey", "presharedKey"):
            if (peer.get(key) or key == "publicKey") and not is_wireguard_key(peer.get(key, "")):
                problems.error(f"peers[{index}].{key}", "must be 32 bytes encoded in base64")
        check_not_negative(peer, problems.nested(f"peers[{index}]"), "persistentKeepaliveInterval")
    check_link(values, problems)


def check_veth(values: Values, problems: Problems) -> None:
    """Check both ends of a VethConfig."""
    for end, end_problems in ((values, problems), (values.get("peer") or {}, problems.nested("peer"))):
        check_link(end, end_problems)
        if (name := end.get("name", "")) and not _is_link_name(name):
            end_problems.error("name", "must have at most 15 bytes and no space, colon, slash or control character")


def _is_link_name(name: str) -> bool:
    is_short = len(name.encode(errors="surrogateescape")) <= _LINK_NAME_LENGTH
    return is_short and name not in (".", "..") and name.isprintable() and not re.search("[ /:]", name)


def check_alias(values: Values, problems: Problems) -> None:
    """Check a LinkAliasConfig."""
    name = values.get("name", "")
    prefix, percent, suffix = name.partition("%")
    if not name:
        problems.error("name", "is missing")
    elif has_alias_patterns(problems.release) and percent and (suffix != "d" or not prefix):
        problems.error("", "a name pattern must be a prefix followed by %d", "name")
    check_match(get(values, "selector", "match"), "selector.match", LINK, problems)


CHECKS: dict[str, Callable[[Values, Problems], None]] = {
    "LinkConfig": check_link,
    "DummyLinkConfig": check_link,
    "BridgeConfig": check_link,
    "BondConfig": check_bond_config,
    "VLANConfig": check_vlan,
    "VRFConfig": check_vrf,
    "WireguardConfig": check_wireguard,
    "VethConfig": check_veth,
    "LinkAliasConfig": check_alias,
    "EthernetConfig": require_name,
}
