"""The rule for the links of a node that is added to an imported cluster."""

from collections.abc import Iterator

from talos_stacks.findings import NOTHING, Finding
from talos_stacks.machineconfig.checks.takeover import peers_of
from talos_stacks.machineconfig.link_settings import link_settings
from talos_stacks.topology import Node

from .change import StackChange


def check_static_address(change: StackChange) -> Iterator[Finding]:
    """Warn when a new node of an imported stack has customLinks, but not the static address that its peers have.

    Their links may be in their own patch folders. Only the state tells a new node from one that was imported with DHCP.
    """
    topology, deployed = change.topology, change.state.nodes
    if not topology.is_imported or change.state.is_import_unfinished:
        return
    for node in topology.nodes:
        if node.name in deployed or not node.custom_links or _has_static_address(change, node):
            continue
        peers = [peer for peer in peers_of(topology, node) if peer.name in deployed]
        if peers and all(_has_static_address(change, peer) for peer in peers):
            yield Finding.at(
                topology.place_of(node),
                NOTHING,
                f"no patch gives {node.name} the address {node.address}, so it depends on DHCP, unlike {peers[0].name}",
                f"copy the links of {peers[0].name} to patches/node/{node.name}/, or remove customLinks",
            )


def _has_static_address(change: StackChange, node: Node) -> bool:
    config = change.render(node)
    links = link_settings(config.configuration) if config else ()
    return any(address.ip == node.address for link in links for address in link.addresses)
