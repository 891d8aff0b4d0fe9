"""Warn if the stack's firewall would block the host that runs Pulumi."""

from talos_stacks.lifecycle.node.direct_route import source_address
from talos_stacks.topology import Topology


def check_firewall_lockout(topology: Topology) -> list[str]:
    """Return a warning for each source address of this host that may not reach the Talos API.

    This is not an error, because behind NAT the nodes see a different address.
    """
    if topology.firewall is None:
        return []
    if topology.platform.port_forward_mode:  # The nodes see this host's public address, which it may not know.
        return []
    allowed = (*topology.network.nodes, *topology.firewall.talos_api)
    if any(map(topology.unknown.is_in, (*allowed, *topology.talosconfig_endpoints))):
        return []
    sources = {source: node for node in topology.controlplanes if (source := source_address(node.address)) is not None}
    return [
        f"firewall.talosApi: does not include {source}, this host's address toward {node.name}: once the firewall is"
        " active, this host cannot change any node; add its network, unless the nodes see a different (NAT) address"
        for source, node in sources.items()
        if not any(source in network for network in allowed)
    ]
