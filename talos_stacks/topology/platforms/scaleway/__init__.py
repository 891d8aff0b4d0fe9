"""Scaleway: its settings, its node and its rules."""

from talos_stacks.topology import port_forwards as door
from talos_stacks.topology.platforms.base import PlatformKind
from talos_stacks.topology.platforms.scaleway import rules
from talos_stacks.topology.platforms.scaleway.node import ScalewayNode
from talos_stacks.topology.platforms.scaleway.settings import ScalewaySettings
from talos_stacks.topology.rules.rule import Rule

_PLATFORM = ("platform", "*")
_BALANCERS = ("apiServer", "loadBalancers")
_NODES = ("network", "nodes")

PLATFORM = PlatformKind(
    kind="scaleway",
    settings=ScalewaySettings,
    node=ScalewayNode,
    mode="cloud",
    rules=(
        Rule(rules.no_machine_holds_a_vip, reads=(("network", "vip"),)),
        Rule(rules.adopted_instances_are_whole, reads=(_PLATFORM,)),
        Rule(rules.machines_share_a_network, reads=(_NODES, ("zones", "*", "network"))),
        Rule(rules.network_has_one_way_out, reads=(_PLATFORM,)),
        Rule(rules.network_has_one_source, reads=(_PLATFORM,)),
        Rule(rules.gateway_with_open_ports_is_known, reads=(_PLATFORM,)),
        Rule(door.every_address_has_a_port, reads=(_PLATFORM, _NODES, (*_BALANCERS, "*"))),
        Rule(door.old_machines_have_no_port, reads=(_PLATFORM,)),
        Rule(rules.gateway_has_an_address_inside, reads=(_PLATFORM, ("network", "gateway"))),
        Rule(rules.private_load_balancer_has_an_address, reads=(_PLATFORM, _BALANCERS, (*_BALANCERS, "*"))),
        Rule(rules.addresses_can_be_reserved, reads=(_NODES, ("network", "gateway"), (*_BALANCERS, "*"))),
        Rule(rules.images_are_not_signed, reads=(("images", "*"),)),
        Rule(rules.block_volumes_are_told_apart),
    ),
    secrets=("scalewayAccessKey", "scalewaySecretKey"),
    cluster_secrets=("scalewayClusterAccessKey", "scalewayClusterSecretKey"),
    claims=rules.taken,
)
