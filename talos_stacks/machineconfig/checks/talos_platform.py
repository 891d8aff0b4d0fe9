"""Check a node's config against what the network of its Talos platform can do."""

from collections.abc import Iterator

from talos_stacks.findings import Finding
from talos_stacks.machineconfig.final_config import FinalConfig
from talos_stacks.topology.addresses import PRIVATE_RANGES
from talos_stacks.topology.talos_platforms import LAYER_2


def check_vip_can_move(final: FinalConfig) -> Iterator[Finding]:
    """Reject a VIP that Talos announces with ARP, on a platform whose network ignores that."""
    platform = final.topology.platform
    kind = platform.traits.vip
    if kind is LAYER_2:
        return
    layer_2 = {document.name for document in final.configuration.of_kind(LAYER_2.document)}
    for vip in final.configuration.vips:
        if kind is None or vip in layer_2:
            message = f"the VIP {vip} cannot work on {platform.talos_platform}, whose network moves no address by ARP"
            hint = "set network.vip instead" if kind else "remove it, and set endpoint to a load balancer"
            if vip in map(str, final.topology.network.vips):
                yield Finding.at(("network", "vip"), vip, message.removeprefix(f"the VIP {vip} "), hint)
            else:
                yield final.finding(message, hint, value=vip)


def check_address_is_on_link(final: FinalConfig) -> Iterator[Finding]:
    """Reject a public IPv4 address as a node's address, on a platform that translates it to a private one."""
    topology = final.topology
    for address in final.node.addresses if topology.platform.traits.has_nat else ():
        if address.version == 4 and not any(address in network for network in PRIVATE_RANGES):
            message = f"is public, so on {topology.platform.talos_platform} it is on none of the machine's links"
            hint = "use the machine's private address, and set network.nodes to its network"
            yield Finding.at((*topology.place_of(final.node), "address"), address, message, hint)
