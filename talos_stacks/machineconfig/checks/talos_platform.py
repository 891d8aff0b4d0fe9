"""Check a node's config against what the network of its Talos platform can do."""

from collections.abc import Iterator

from talos_stacks.findings import NOTHING, Finding
from talos_stacks.machineconfig.addresses import parse_network
from talos_stacks.machineconfig.final_config import FinalConfig
from talos_stacks.topology.addresses import PRIVATE_RANGES, overlap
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
            is_own = vip in map(str, final.topology.network.vips)
            yield (
                Finding.at(("network", "vip"), NOTHING, message, hint)
                if is_own
                else final.finding(message, hint, value=vip)
            )


def check_address_is_on_link(final: FinalConfig) -> Iterator[Finding]:
    """Reject a public IPv4 address for the kubelet, on a platform that translates it to a private one."""
    topology = final.topology
    if not topology.platform.traits.has_nat:
        return
    listed = map(parse_network, final.find("machine", "kubelet", "nodeIP", "validSubnets") or ())
    subnets = [subnet for subnet in listed if subnet and subnet.version == 4]
    if subnets and not any(overlap(subnet, private) for subnet in subnets for private in PRIVATE_RANGES):
        platform = topology.platform.talos_platform
        message = f"{subnets[0]} is public, and on {platform} a public address is on none of the machine's links"
        hint = "use the machine's private address, and set network.nodes to its network"
        yield Finding.at((*topology.place_of(final.node), "address"), NOTHING, message, hint)
