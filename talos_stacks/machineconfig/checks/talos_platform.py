"""Check a node's config against what the network of its Talos platform can do."""

from collections.abc import Iterator

from talos_stacks.findings import NOTHING, Finding
from talos_stacks.machineconfig.addresses import parse_network
from talos_stacks.machineconfig.final_config import FinalConfig
from talos_stacks.machineconfig.link_settings import INTERFACES
from talos_stacks.machinery.values import get
from talos_stacks.topology.addresses import PRIVATE_RANGES, overlap
from talos_stacks.topology.talos_platforms import LAYER_2, VipKind


def check_vip_can_move(final: FinalConfig) -> Iterator[Finding]:
    """Reject a VIP that Talos announces with ARP, on a platform whose network ignores that."""
    platform = final.topology.platform
    kind = platform.traits.vip
    if kind is LAYER_2:
        return
    working = set(_vips_of_kind(final, kind)) if kind else set()
    for vip in final.configuration.vips:
        if vip not in working:
            message = f"the VIP {vip} cannot work on {platform.talos_platform}, whose network moves no address by ARP"
            hint = "remove it, and set endpoint to a load balancer"
            if kind:
                hint = f"use network.vip without customLinks, or give it `{kind.field}` or a {kind.document}"
            is_own = vip in map(str, final.topology.network.vips)
            yield (
                Finding.at(("network", "vip"), NOTHING, message, hint)
                if is_own
                else final.finding(message, hint, value=vip)
            )


def _vips_of_kind(final: FinalConfig, kind: VipKind) -> Iterator[str]:
    yield from (document.name for document in final.configuration.of_kind(kind.document))
    for interface in final.configuration.find(*INTERFACES) or ():
        for link in (interface, *(get(interface, "vlans") or ())):
            if get(link, "vip", kind.field):
                yield str(get(link, "vip", "ip"))


def check_address_is_on_link(final: FinalConfig) -> Iterator[Finding]:
    """Reject a public IPv4 address for the kubelet, on a platform that translates it to a private one."""
    topology, platform = final.topology, final.topology.platform
    listed = final.find("machine", "kubelet", "nodeIP", "validSubnets") if platform.traits.has_nat else ()
    for subnet in map(parse_network, listed or ()):
        if subnet and subnet.version == 4 and not any(overlap(subnet, private) for private in PRIVATE_RANGES):
            name = platform.talos_platform
            message = f"{subnet} is public, and on {name} a public address is on none of the machine's links"
            hint = "make it the node's publicAddress, and use the private network in `address` and network.nodes"
            path = (*topology.place_of(final.node), "address") if final.node.address in subnet else ("network", "nodes")
            yield Finding.at(path, NOTHING, message, hint)
