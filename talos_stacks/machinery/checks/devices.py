"""Validate ``machine.network``: interfaces, bonds, bridges, VLANs, WireGuard and KubeSpan."""

import base64
from collections.abc import Iterator, Mapping

from talos_stacks.findings import Path
from talos_stacks.machinery.checks.problems import Problems, Values, has_port, is_address, is_prefix, is_subnet_filter
from talos_stacks.machinery.releases.talos_features import uses_documents
from talos_stacks.machinery.values import get

_INTERFACES = ("machine", "network", "interfaces")
_LOAD_BALANCING = ("balance-alb", "balance-tlb")
_BOND_CHOICES = {
    "mode": "balance-rr active-backup balance-xor broadcast 802.3ad balance-tlb balance-alb",
    "xmitHashPolicy": "layer2 layer3+4 layer2+3 encap2+3 encap3+4",
    "lacpRate": "slow fast",
    "arpValidate": "none active backup all filter filter-active filter-backup",
    "arpAllTargets": "any all",
    "primaryReselect": "always better failure",
    "failOverMac": "none active follow",
    "adSelect": "stable bandwidth count",
}
_KUBESPAN_MINIMUM_MTU = 1280


def check_network(network: Values, worker: bool, problems: Problems) -> None:
    """Check each interface, and the relations between interfaces."""
    devices = {position: device for position, device in enumerate(network.get("interfaces", ())) if device is not None}
    if len(devices) < len(network.get("interfaces", ())):
        problems.error("machine.network.interfaces", "has an empty entry")
    members = _collect_members(devices, problems)
    for index, device in devices.items():
        title = device.get("interface") or f"interfaces[{index}]"
        device_problems = problems.nested(f"machine.network {title}", (*_INTERFACES, index))
        vips = [path for path, part in _interface_and_vlans(device) if "vip" in part]
        if worker and vips:
            device_problems.error("", "a VIP is allowed only on control plane nodes", *vips[0], "vip", "ip")
        if not device.get("ignore"):
            _check_device(device, members, device_problems)
    kubespan = network.get("kubespan") or {}
    if kubespan.get("enabled") and 0 < kubespan.get("mtu", 0) < _KUBESPAN_MINIMUM_MTU:
        problems.error("machine.network.kubespan.mtu", f"must be at least {_KUBESPAN_MINIMUM_MTU}")


def _interface_and_vlans(device: Values) -> Iterator[tuple[Path, Values]]:
    """Yield an interface and its VLANs, each with its path relative to the interface."""
    yield (), device
    for index, vlan in enumerate(device.get("vlans", ())):
        yield ("vlans", index), vlan or {}


def _collect_members(devices: Mapping[int, Values], problems: Problems) -> dict[str, str]:
    members: dict[str, str] = {}
    for index, device in devices.items():
        path = (*_INTERFACES, index)
        name, bond, bridge = device.get("interface", ""), device.get("bond"), device.get("bridge")
        if bond is not None and bridge is not None:
            problems.error(
                "", f"machine.network {name}: an interface can be a bond or a bridge, not both", *path, "bridge"
            )
        if bond is not None and bond.get("interfaces") and bond.get("deviceSelectors"):
            message = f"machine.network {name}: a bond can have interfaces or deviceSelectors, not both"
            problems.error("", message, *path, "bond", "deviceSelectors")
        for member in (bridge if bridge is not None else bond or {}).get("interfaces", ()):
            if members.get(member, name) != name:
                message = f"machine.network {member} is a member of both {members[member]} and {name}"
                problems.error("", message, *path, "bond" if bridge is None else "bridge", "interfaces")
            members[member] = name
    return members


def _check_device(device: Values, members: dict[str, str], problems: Problems) -> None:
    if bool(device.get("interface")) == ("deviceSelector" in device):
        problems.error("", "set either interface or deviceSelector", "interface")
    if device.get("deviceSelector") == {}:
        problems.error("deviceSelector", "is empty")
    if device.get("bond") is not None:
        check_bond(device["bond"], problems.nested("bond"))
    if device.get("wireguard") is not None:
        _check_wireguard(device["wireguard"], problems.nested("wireguard"))
    for index, vlan in enumerate(device.get("vlans", ())):
        number = (vlan or {}).get("vlanId", 0)
        _check_addresses(vlan or {}, problems.nested(f"vlan {number}", ("vlans", index)))
    if device.get("interface", "") in members and any(device.get(key) for key in ("dhcp", "cidr", "addresses", "vip")):
        problems.error("", "a member of a bond or bridge must not have its own addresses", "addresses")
    _check_addresses(device, problems)
    if "cidr" in device:
        problems.warn("cidr", "is deprecated; use addresses")
    if device.get("vip") is not None and not is_address(device["vip"].get("ip", "")):
        problems.error("vip.ip", "is not a valid IP address", value=device["vip"].get("ip", ""))
    for index, route in enumerate(device.get("routes", ())):
        _check_route(route or {}, problems.nested(f"routes[{index}]"))


def _check_addresses(part: Values, problems: Problems) -> None:
    if part.get("addresses") and part.get("cidr"):
        problems.error("", "both cidr and addresses are set; use only addresses", "cidr")
    for address in (*filter(None, [part.get("cidr")]), *part.get("addresses", ())):
        if not (is_prefix(address) if "/" in address else is_address(address)):
            problems.error("", "is not a valid IP address", value=address)


def _check_route(route: Values, problems: Problems) -> None:
    network, gateway = route.get("network", ""), route.get("gateway", "")
    if network and not is_prefix(network):
        problems.error("network", "is not a valid subnet", value=network)
    if gateway and not is_address(gateway):
        problems.error("gateway", "is not a valid IP address", value=gateway)
    if not network and not gateway:
        problems.error("", "neither network nor gateway is set")
    if (source := route.get("source", "")) and not is_address(source):
        problems.error("source", "is not a valid IP address", value=source)


def check_bond(bond: Values, problems: Problems) -> None:
    """Check the options of a bond against its mode."""
    for key, choices in _BOND_CHOICES.items():
        if bond.get(key, "") not in ("", *choices.split()):
            problems.error(key, f"must be one of {', '.join(choices.split())}", value=bond[key])
    mode = bond.get("mode") or "balance-rr"
    interval = bond.get("miimon", 0)
    for key in ("updelay", "downdelay"):
        if bond.get(key, 0) and (not interval or bond[key] % interval):
            problems.error(key, "must be a multiple of miimon")
    unsupported = {
        "arpIPTarget": True,
        "adActorSystem": True,
        "lacpRate": mode != "802.3ad",
        "adActorSysPrio": mode != "802.3ad",
        "adUserPortKey": mode != "802.3ad",
        "arpValidate": mode in ("802.3ad", *_LOAD_BALANCING),
        "arpInterval": mode in ("802.3ad", *_LOAD_BALANCING),
        "primary": mode not in ("active-backup", *_LOAD_BALANCING),
        "tlbDynamicLb": mode not in _LOAD_BALANCING,
        "packetsPerSlave": mode != "balance-rr" and bond.get("packetsPerSlave", 0) > 1,
    }
    for key, is_unsupported in unsupported.items():
        if is_unsupported and bond.get(key):
            problems.error(key, f"cannot be set in mode {mode}")


def is_wireguard_key(text: str) -> bool:
    """Return whether a string is 32 bytes encoded in base64."""
    try:
        return len(base64.b64decode(text, validate=True)) == 32
    except ValueError:
        return False


def _check_wireguard(wireguard: Values, problems: Problems) -> None:
    if not is_wireguard_key(wireguard.get("privateKey", "")):
        problems.error("privateKey", "must be 32 bytes encoded in base64")
    for index, peer in enumerate(wireguard.get("peers", ())):
        location = f"peers[{index}]"
        if not is_wireguard_key((peer or {}).get("publicKey", "")):
            problems.error(f"{location}.publicKey", "must be 32 bytes encoded in base64")
        if (endpoint := (peer or {}).get("endpoint", "")) and not has_port(endpoint):
            problems.error(f"{location}.endpoint", "must have the form host:port", value=endpoint)
        for prefix in (peer or {}).get("allowedIPs", ()):
            if not is_prefix(prefix):
                problems.error(f"{location}.allowedIPs:", "is not a valid subnet", value=prefix)


def check_kubespan(machine: Values, cluster: Values, problems: Problems) -> None:
    """Check the KubeSpan filters, and that the cluster settings which KubeSpan requires are present."""
    kubespan = get(machine, "network", "kubespan") or {}
    if not kubespan.get("enabled"):
        return
    if not uses_documents(problems.release):  # otherwise, check_cross_document looks for these in other documents
        for key in ("discovery.enabled", "id", "secret"):
            if not get(cluster, *key.split(".")):
                problems.error("machine.network.kubespan", f"requires cluster.{key}")
    for key, is_valid in (("endpoints", is_subnet_filter), ("excludeAdvertisedNetworks", is_prefix)):
        for subnet in get(kubespan, "filters", key) or ():
            if not is_valid(subnet):
                problems.error(f"machine.network.kubespan.filters.{key}:", "is not a valid subnet", value=subnet)
