"""OpenStack: its settings, its node and its rules."""

from talos_stacks.topology.platforms.base import PlatformKind
from talos_stacks.topology.platforms.openstack import rules
from talos_stacks.topology.platforms.openstack.node import OpenStackNode
from talos_stacks.topology.platforms.openstack.settings import OpenStackSettings
from talos_stacks.topology.rules.rule import Rule

_PLATFORM = ("platform", "*")
_BALANCERS = ("apiServer", "loadBalancers")

PLATFORM = PlatformKind(
    kind="openstack",
    settings=OpenStackSettings,
    node=OpenStackNode,
    mode="cloud",
    rules=(
        Rule(rules.somebody_asks, reads=(("platform", "applicationCredential"), ("platform", "user"))),
        Rule(rules.adopted_servers_are_whole),
        Rule(rules.servers_share_a_subnet, reads=(("network", "nodes"), ("zones", "*", "network"))),
        Rule(rules.servers_are_reached_over_ipv4),
        Rule(rules.ipv6_has_a_subnet, reads=(("network", "nodes"), _PLATFORM)),
        Rule(rules.made_subnet_has_room, reads=(("network", "nodes"), _PLATFORM)),
        Rule(rules.subnet_has_a_gateway, reads=(("network", "gateway"),)),
        Rule(
            rules.a_made_subnet_of_ipv6_has_a_gateway, reads=(("network", "gateway"), ("network", "nodes"), _PLATFORM)
        ),
        Rule(rules.network_has_a_way_out, reads=(_PLATFORM,)),
        Rule(rules.load_balancer_has_an_address, reads=(_PLATFORM, _BALANCERS, (*_BALANCERS, "*"))),
        Rule(rules.one_load_balancer, reads=(_PLATFORM,)),
        Rule(rules.vip_port_has_the_vip, reads=(_PLATFORM, ("network", "vip"))),
        Rule(rules.old_machines_are_on_a_network_that_exists, reads=(_PLATFORM, ("network", "nodes"))),
        Rule(rules.floating_address_leads_to_the_api, reads=(_PLATFORM, ("network", "vip"))),
        Rule(rules.ports_are_used_once),
        Rule(rules.volumes_are_told_apart),
    ),
    secrets=("openstackSecret",),
    claims=rules.taken,
)
