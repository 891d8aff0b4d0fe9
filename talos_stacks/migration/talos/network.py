"""The networks of a cluster that runs, as a stack file has them."""

from collections.abc import Iterable, Mapping, Sequence
from ipaddress import IPv4Network, ip_address, ip_network
from typing import Any

from talos_stacks.migration.talos.machine import Machine

_EVERYWHERE = ("0.0.0.0/0", "", None)
"""Where a default route leads to."""


def network_of(machines: Sequence[Machine], cluster: Mapping[str, Any]) -> dict[str, Any]:
    """Return ``network``; ``cluster`` is that part of a control plane's configuration."""
    network = cluster.get("network") or {}
    cni = (network.get("cni") or {}).get("name", "flannel")
    given = {
        "nodes": sorted({str(_around(machine)) for machine in machines}),
        "cni": cni if cni == "flannel" else "none",
        "kubeProxy": not (cluster.get("proxy") or {}).get("disabled"),
        "podSubnets": _from_their_start(network.get("podSubnets")),
        "serviceSubnets": _from_their_start(network.get("serviceSubnets")),
        "dnsDomain": network.get("dnsDomain"),
        "discovery": bool((cluster.get("discovery") or {}).get("enabled")),
        "nameservers": _same(machines, "machine", "network", "nameservers", addresses=True),
        "timeServers": _same(machines, "machine", "time", "servers"),
        **_links(machines),
    }
    return {key: value for key, value in given.items() if value not in (None, [], "")}


def _from_their_start(subnets: Iterable[str] | None) -> list[str]:
    """Return subnets by their first addresses: Talos takes any that is in them."""
    return [str(ip_network(each, strict=False)) for each in subnets or ()]


def _around(machine: Machine) -> IPv4Network:
    """Return the subnet of a machine; where nothing says how large that is, 256 addresses."""
    return machine.network or IPv4Network((int(machine.address or 0), 24), strict=False)


def _same(machines: Iterable[Machine], *path: str, addresses: bool = False) -> Any:
    """Return a list that all machines have, and that has a key in a stack file."""
    first, *others = (machine.configuration.find(*path) for machine in machines)
    if not first or any(each != first for each in others) or (addresses and not all(map(_is_address, first))):
        return None
    return first


def _is_address(text: str) -> bool:
    try:
        return bool(ip_address(text))
    except ValueError:
        return False


def _links(machines: Sequence[Machine]) -> dict[str, Any]:
    """Return interface, gateway and VIP where every machine has its address plainly on one interface of that name."""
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
    own = [each for each in devices if f"{machine.address}/" in "".join(map(str, each.get("addresses") or ()))]
    if len(own) != 1 or not own[0].get("interface") or own[0].get("dhcp"):
        return None
    (device,) = own
    routes = [each.get("gateway") for each in device.get("routes") or () if each.get("network") in _EVERYWHERE]
    return {"interface": device["interface"], "gateway": next(iter(routes), None)}
