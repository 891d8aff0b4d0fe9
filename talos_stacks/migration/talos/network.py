"""Derive a stack file's ``network`` section from the machine configs."""

from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import replace
from ipaddress import IPv4Address, IPv4Network, IPv6Network, ip_address, ip_network
from typing import Any

from talos_stacks.machineconfig.link_settings import LinkSettings
from talos_stacks.machinery import Configuration
from talos_stacks.machinery.releases.talos_features import LAST_V1ALPHA1_CONTRACT, uses_documents
from talos_stacks.machinery.releases.versions import Contract
from talos_stacks.machinery.values import get
from talos_stacks.migration.talos.machine import Machine
from talos_stacks.migration.yaml_writer import Blank
from talos_stacks.topology.addresses import overlap, unroutable_range
from talos_stacks.topology.network import DEFAULT_SUBNETS

_ASSUMED_PREFIX = 24
_RESERVED_BY_CLOUD = 2
"""The number of addresses at each end of a subnet that a cloud may keep for itself."""


def network_of(
    machines: Sequence[Machine], cluster: Mapping[str, Any], contract: Contract = LAST_V1ALPHA1_CONTRACT
) -> dict[str, Any]:
    """Return the ``network`` section. ``cluster`` is the ``cluster`` section of a control plane node's config."""
    network = cluster.get("network") or {}
    cni = (network.get("cni") or {}).get("name", "flannel")
    inside = {key: [ip_network(subnet, strict=False) for subnet in network.get(key) or ()] for key in DEFAULT_SUBNETS}
    defaults = [ip_network(DEFAULT_SUBNETS[key][4]) for key in inside if not inside[key]]
    reserved = [*defaults, *(subnet for subnets in inside.values() for subnet in subnets)]
    subnets = _node_subnets(machines, reserved)
    servers = [_servers(machine.configuration, contract) for machine in machines]
    vips = {machine.vip for machine in machines if machine.is_control_plane}
    settings = {
        "nodes": _subnet_blank(machines) or [*map(str, subnets)],
        "interface": _shared_interface(machines),
        "gateway": _gateway(machines, subnets) or _gateway_of_vms(machines),
        "vip": vips.pop() if len(vips) == 1 else None,
        "cni": cni if cni == "flannel" else "none",
        "kubeProxy": not (cluster.get("proxy") or {}).get("disabled"),
        **{key: [*map(str, subnets)] for key, subnets in inside.items()},
        "dnsDomain": network.get("dnsDomain"),
        "discovery": bool((cluster.get("discovery") or {}).get("enabled")),
        **{key: value for key, value in servers[0].items() if all(other[key] == value for other in servers)},
    }
    return {key: value for key, value in settings.items() if value not in (None, [], "")}


def _node_subnets(machines: Sequence[Machine], reserved: Sequence[IPv4Network | IPv6Network]) -> list[IPv4Network]:
    """Return subnets that do not overlap. One that is only assumed gives way to one that is known."""
    known = {subnet for machine in machines if (subnet := machine.known_subnet)}
    assumed = {
        _assume_subnet(machine, reserved)
        for machine in machines
        if not any(machine.address in subnet for subnet in known)
    }
    subnets = known | assumed
    return sorted(one for one in subnets if not any(one != other and one.subnet_of(other) for other in subnets))


def _assume_subnet(machine: Machine, reserved: Sequence[IPv4Network | IPv6Network]) -> IPv4Network:
    """Return the subnet of a node that uses DHCP: the kubelet's if that is plausible, or else a /24 with its VIP."""
    address = int(machine.address or 0)
    prefixes = (_subnet_around([machine], margin=1).prefixlen, *range(_ASSUMED_PREFIX, 33))
    around = [IPv4Network((address, prefix), strict=False) for prefix in prefixes]
    candidates = [machine.network, *around] if machine.network and machine.network.num_addresses > 2 else around
    usable = (one for one in candidates if not unroutable_range(one) and not any(overlap(one, x) for x in reserved))
    return next(usable, around[0])


def _subnet_around(machines: Sequence[Machine], margin: int) -> IPv4Network:
    """Return a /24, or a wider subnet if the nodes and their VIP need it to stay ``margin`` addresses from its ends."""
    addresses = [int(IPv4Address(one)) for machine in machines for one in (machine.address, machine.vip) if one]
    first, last = max(min(addresses) - margin, 0), min(max(addresses) + margin, 2**32 - 1)
    return IPv4Network((first, min(_ASSUMED_PREFIX, 32 - (first ^ last).bit_length())), strict=False)


def _subnet_blank(machines: Sequence[Machine]) -> Blank | None:
    """Return a blank for the one subnet of a cloud's VMs, if their addresses show that it is not a /24."""
    around = _subnet_around(machines, margin=_RESERVED_BY_CLOUD)
    is_stated = any(one.known_subnet or (one.network and around.subnet_of(one.network)) for one in machines)
    if is_stated or around.prefixlen == _ASSUMED_PREFIX:
        return None
    blank = machines[0].virtual.subnet if machines[0].virtual else None
    return replace(blank, placeholder=[str(around)]) if isinstance(blank, Blank) else None


def _shared_interface(machines: Sequence[Machine]) -> str | None:
    """Return the name of the port that holds the static address on every node, which suits a new node too."""
    links = [machine.primary_link if machine.static_address else LinkSettings("") for machine in machines]
    names = {link.name if link.is_port else "" for link in links}
    return names.pop() if len(names) == 1 else None


def _gateway(machines: Sequence[Machine], subnets: Iterable[IPv4Network]) -> str | None:
    """Return the most common default gateway that all nodes with a static address in its subnet use."""
    static = [machine for machine in machines if machine.static_address]
    for gateway, _ in Counter(gateway for machine in static for gateway in machine.gateways).most_common():
        for subnet in (subnet for subnet in subnets if ip_address(gateway) in subnet):
            if all(gateway in machine.gateways for machine in static if machine.address in subnet):
                return gateway
    return None


def _gateway_of_vms(machines: Sequence[Machine]) -> str | None:
    """Return the most common gateway of the adopted VMs."""
    gateways = Counter(machine.virtual.gateway for machine in machines if machine.virtual and machine.virtual.gateway)
    return str(gateways.most_common(1)[0][0]) if gateways else None


def _servers(config: Configuration, contract: Contract) -> dict[str, Any]:
    """Return the DNS and NTP servers that are in the form that the built-in patches write for the contract."""
    if not uses_documents(contract):
        return {
            "nameservers": get(config.v1alpha1, "machine", "network", "nameservers"),
            "timeServers": get(config.v1alpha1, "machine", "time", "servers"),
        }
    documents = {document.kind: document.values for document in config.documents}
    return {
        "nameservers": [server.get("address") for server in get(documents, "ResolverConfig", "nameservers") or ()],
        "timeServers": get(documents, "TimeSyncConfig", "ntp", "servers"),
    }
