"""The addresses that Talos advertises for etcd. Source: controllers/etcd/spec.go of Talos v1.13.9."""

from ipaddress import ip_address, ip_network

from talos_stacks.simulator.machine import links
from talos_stacks.simulator.machine.context import BootContext


def advertised_addresses(session: BootContext) -> list[str]:
    """Return the primary address and those of the loopback link, if ``advertisedSubnets`` selects them."""
    subnets = session.settings.component("etcd").get("advertisedSubnets")
    if not subnets:
        return [session.address]
    candidates = dict.fromkeys((session.address, *links.loopback_addresses(session.settings.documents)))
    selected: list[str] = []
    for subnet in subnets:
        network = ip_network(subnet.removeprefix("!"), strict=False)
        matching = [address for address in candidates if ip_address(address) in network]
        if subnet.startswith("!"):
            selected = [address for address in selected if address not in matching]
        else:
            selected += [address for address in matching if address not in selected]
    return selected


def has_address(session: BootContext, address: str) -> bool:
    """Return whether any link of the machine has an address."""
    return address in (*session.addresses, *links.loopback_addresses(session.settings.documents))
