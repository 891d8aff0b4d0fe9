"""Convert an entry of machine.network.interfaces to the documents for links. Covers Talos 1.10 to 1.14."""

import hashlib
from collections.abc import Iterator, Mapping
from ipaddress import ip_interface
from typing import Any

from talos_stacks.findings import Path
from talos_stacks.machineconfig.contracts.moves import (
    NotMechanicalError,
    Put,
    as_list,
    as_map,
    as_public,
    as_text,
    copies,
    is_true,
)
from talos_stacks.machineconfig.disk_settings import cel_comparison
from talos_stacks.machineconfig.link_settings import KIND_BY_INTERFACE_KEY
from talos_stacks.topology.link import vlan_name

ALIAS_KIND = "LinkAliasConfig"
DEFAULT_DESTINATIONS = ("0.0.0.0/0", "::/0")
_COMMON = "addresses cidr routes mtu dhcp dhcpOptions vip"
_BOND = """interfaces=links mode=bondMode miimon updelay downdelay useCarrier xmitHashPolicy arpInterval arpValidate
    arpAllTargets lacpRate failOverMac adSelect adActorSysPrio adUserPortKey primaryReselect resendIgmp=resendIGMP
    minLinks lpInterval packetsPerSlave numPeerNotif tlbDynamicLb=tlbLogicalLb allSlavesActive
    peerNotifyDelay=peerNotifDelay"""
_ATTRIBUTES = {
    "hardwareAddr": "mac(link.hardware_addr)",
    "permanentAddr": "mac(link.permanent_addr)",
    "busPath": "link.bus_path",
    "driver": "link.driver",
    "pciID": "link.pciid",
}


def convert_interface(value: Any, _: Path) -> Iterator[Put]:
    """Yield the documents for one interface, with its ports, VLANs, DHCP client and VIP."""
    device = as_map(value, f"interface deviceSelector vlans {' '.join(KIND_BY_INTERFACE_KEY)} {_COMMON}")
    as_public({key: item for key, item in device.items() if key != "wireguard"})
    if "deviceSelector" in device:
        alias = _alias(device["deviceSelector"])
        yield alias
    name = alias.name if "deviceSelector" in device else as_text(device.get("interface"))
    kind = next((kind for key, kind in KIND_BY_INTERFACE_KEY.items() if device.get(key)), "LinkConfig")
    yield Put(kind, (), {}, name)
    if bond := device.get("bond"):
        yield from _bond(bond, name)
    if bridge := device.get("bridge"):
        yield from copies(kind, bridge, "interfaces=links stp", name=name, below=("bridge",))
    if wireguard := device.get("wireguard"):
        yield from copies(kind, wireguard, "privateKey listenPort firewallMark peers", name=name, below=("wireguard",))
    yield from _settings(device, kind, name)
    for entry in as_list(device.get("vlans")):
        vlan = as_map(entry, f"vlanId {_COMMON}")
        if not (number := as_text(vlan.get("vlanId"))).isdecimal():
            raise NotMechanicalError
        own_name = vlan_name(name, int(number))
        yield Put("VLANConfig", (), {"parent": name, "vlanID": int(number)}, own_name)
        yield from _settings(vlan, "VLANConfig", own_name)


def is_unique_selector(selector: Any) -> bool:
    """Return whether a device selector matches at most one link. An alias names only one."""
    values = (selector.get(key) for key in ("hardwareAddr", "permanentAddr", "busPath"))
    return isinstance(selector, Mapping) and any(isinstance(value, str) and "*" not in value for value in values)


def _alias(value: Any) -> Put:
    selector = as_map(value, f"physical {' '.join(_ATTRIBUTES)}")
    if not is_true(selector.get("physical", True)):  # an alias matches only physical links
        raise NotMechanicalError
    texts = {key: as_text(selector[key]) for key in _ATTRIBUTES if selector.get(key)}
    terms = [
        cel_comparison("", text.lower() if key.endswith("Addr") else text).replace("disk.", _ATTRIBUTES[key], 1)
        for key, text in texts.items()
    ]
    match = " && ".join(terms) or "true"
    return Put(ALIAS_KIND, ("selector", "match"), match, f"port-{hashlib.sha256(match.encode()).hexdigest()[:4]}")


def _bond(bond: Any, name: str) -> Iterator[Put]:
    yield from copies("BondConfig", bond, _BOND, name=name, skip="deviceSelectors", below=("bond",))
    if aliases := [_alias(selector) for selector in as_list(bond.get("deviceSelectors"))]:
        yield from aliases
        yield Put("BondConfig", ("links",), [alias.name for alias in aliases], name)


def _settings(link: Mapping[str, Any], kind: str, name: str) -> Iterator[Put]:
    if link.get("mtu"):
        yield Put(kind, ("mtu",), link["mtu"], name)
    if addresses := [*as_list(link.get("addresses")), *filter(None, [link.get("cidr")])]:
        yield Put(kind, ("addresses",), [{"address": _prefix(address)} for address in addresses], name)
    if routes := as_list(link.get("routes")):
        yield Put(kind, ("routes",), [*map(_route, routes)], name)
    if is_true(link.get("dhcp")):
        options = as_map(link.get("dhcpOptions"), "routeMetric ipv4 ipv6")
        metric = {"routeMetric": options["routeMetric"]} if options.get("routeMetric") else {}
        for version, default in (("4", True), ("6", False)):
            if is_true(options.get(f"ipv{version}", default)):
                # The documents send the MAC address as a client identifier by default, and the field sends none.
                yield Put(f"DHCPv{version}Config", (), {"clientIdentifier": "none", **metric}, name)
    if link.get("vip"):
        yield Put("Layer2VIPConfig", ("link",), name, as_text(as_map(link["vip"], "ip").get("ip")))


def _route(value: Any) -> dict[str, Any]:
    route = {key: item for key, item in as_map(value, "network gateway source metric mtu").items() if item}
    network = route.pop("network", "")
    is_default = not network or (network in DEFAULT_DESTINATIONS and "gateway" in route)
    return route if is_default else {"destination": _prefix(network), **route}


def _prefix(value: Any) -> str:
    """Return an address with its prefix length, which only the field may omit."""
    try:
        return ip_interface(as_text(value)).with_prefixlen
    except ValueError:  # a template's expression
        return as_text(value)
