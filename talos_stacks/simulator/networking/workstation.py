"""The public address that the commands in the external network stand for."""

from ipaddress import IPv4Address, IPv4Network
from typing import Any

from talos_stacks.simulator.stackfile import StackFile
from talos_stacks.topology.node_ranges import mapping

ANY_CLIENT = IPv4Address("198.51.100.7")


def workstation_address(stack: StackFile) -> IPv4Address:
    """Return an address that the stack admits to the Talos API, and if possible to the Kubernetes API as well."""
    firewall = mapping(stack.cluster.get("firewall"))
    talos = _networks(firewall.get("talosApi"))
    kubernetes = _networks(firewall.get("kubernetesApi"))
    candidates = [network[-1] for network in (*talos, *kubernetes)]
    for address in candidates:
        if any(address in network for network in talos) and any(address in network for network in kubernetes):
            return address
    return talos[0][-1] if talos else ANY_CLIENT


def _networks(value: Any) -> list[IPv4Network]:
    texts = value if isinstance(value, list) else [value]
    return [IPv4Network(text, strict=False) for text in texts if text and ":" not in text]
