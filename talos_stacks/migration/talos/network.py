"""Derive a stack file's ``network`` section from the machine configs."""

from collections.abc import Iterable, Mapping, Sequence
from ipaddress import IPv4Network, ip_address, ip_network
from typing import Any

from talos_stacks.migration.talos.machine import Machine

_DEFAULT_DESTINATIONS = ("0.0.0.0/0", "", None)
"""The ways to write the destination of a default route."""


def network_of(machines: Sequence[Machine], cluster: Mapping[str, Any]) -> dict[str, Any]:
    """Return the ``network`` section. ``cluster`` is the ``cluster`` section of a control plane node's config."""
    network = cluster.get("network") or {}
    cni = (network.get("cni") or {}).get("name", "flannel")
    settings = {
        "nodes": sorted({str(_subnet_of(machine)) for machine in machines}),
        "cni": cni if cni == "flannel" else "none",
        "kubeProxy": not (cluster.get("proxy") or {}).get("disabled"),
        "podSubnets": _normalize_subnets(network.get("podSubnets")),
        "serviceSubnets": _normalize_subnets(network.get("serviceSubnets")),
        "dnsDomain": network.get("dnsDomain"),
        "discovery": bool((cluster.get("discovery") or {}).get("enabled")),
        "nameservers": _shared_list(machines, "machine", "network", "nameservers", addresses=True),
        "timeServers": _shared_list(machines, "machine", "time", "servers"),
        **_links(machines),
    }
    return {key: value for key, value in settings.items() if value not in (None, [], "")}


def _normalize_subnets(subnets: Iterable[str] | None) -> list[str]:
    """Clear the host bits of each subnet. Talos accepts subnets that have them set."""
    return [str(ip_network(subnet, strict=False)) for subnet in subnets or ()]


def _subnet_of(machine: Machine) -> IPv4Network:
    """Return a node's subnet. Assume a /24 if the config has no prefix length."""
    return machine.network or IPv4Network((int(machine.address or 0), 24), strict=False)


def _shared_list(machines: Iterable[Machine], *path: str, addresses: bool = False) -> Any:
    """Return a list that is equal on all nodes and valid in a stack file, or else None."""
    first, *others = (machine.configuration.find(*path) for machine in machines)
    if not first or any(other != first for other in others) or (addresses and not all(map(_is_address, first))):
        return None
    return first


def _is_address(text: str) -> bool:
    try:
        return bool(ip_address(text))
    except ValueError:
        return False


def _links(machines: Sequence[Machine]) -> dict[str, Any]:
    """Return the interface, gateway and VIP if every node has a static address on an interface of the same name."""
    links = [_link(machine) for machine in machines]
    if None in links:
        return {}
    (names, gateways) = ({link[key] for link in links if link} for key in ("interface", "gateway"))
    if len(names) > 1 or len(gateways) > 1:
        return {}
    vip = next((machine.vip for machine in machines if machine.is_control_plane and machine.vip), None)
    return {"interface": names.pop(), "gateway": gateways.pop(), "vip": vip}


def _link(machine: Machine) -> dict[str, Any] | None:
    devices = machine.configuration.find("machine", "network", "interfaces") or ()
    matching = [link for link in devices if f"{machine.address}/" in "".join(map(str, link.get("addresses") or ()))]
    if len(matching) != 1 or not matching[0].get("interface") or matching[0].get("dhcp"):
        return None
    (device,) = matching
    routes = [
        route.get("gateway") for route in device.get("routes") or () if route.get("network") in _DEFAULT_DESTINATIONS
    ]
    return {"interface": device["interface"], "gateway": next(iter(routes), None)}
