"""Check that the patches of a node with ``customLinks`` follow the stack file's network keys."""

from collections.abc import Iterator

from talos_stacks.findings import Finding
from talos_stacks.machineconfig.final_config import FinalConfig
from talos_stacks.machineconfig.link_settings import link_settings
from talos_stacks.machineconfig.templates.context import NodeFacts


def check_custom_links(final: FinalConfig) -> Iterator[Finding]:
    """Reject a node with customLinks whose patches lack the stack file's interface, gateway or VIP.

    Only a node with a static address needs the gateway.
    """
    node, facts = final.node, NodeFacts(final.topology, final.node)
    if not node.custom_links:
        return
    links = list(link_settings(final.configuration))
    static = {address.version for link in links for address in link.addresses if address.ip in node.addresses}
    gateways = [gateway for gateway in facts.gateways if gateway.version in static]
    interface = node.interface or final.topology.network.interface
    for label, variable, expected, actual in (
        ("interface", "link_name", [interface] if interface else [], [link.name for link in links]),
        ("gateway", "gateway", gateways, [gateway for link in links for gateway in link.gateways]),
        ("VIP", "vip", facts.vips, [link.vip for link in links]),
    ):
        for value in map(str, expected):
            if value not in actual:
                message = f"the node has customLinks, but no patch configures the {label} {value}"
                hint = f"use {{{{ facts.{variable} | flow }}}} in the patch for its links, or remove customLinks"
                yield final.finding(message, hint, value=value)
