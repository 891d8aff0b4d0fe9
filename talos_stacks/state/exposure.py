"""Which of a stack's public addresses and port forwards are deployed."""

import json
from collections.abc import Mapping
from ipaddress import ip_address

from talos_stacks.core import tokens
from talos_stacks.machineconfig.addresses import parse_address
from talos_stacks.state.deployed import DeployedState
from talos_stacks.state.index import StateIndex
from talos_stacks.state.resource import reveal
from talos_stacks.topology import Node, Topology
from talos_stacks.topology.platforms.bare_metal.settings import BareMetalNode
from talos_stacks.topology.platforms.openstack.settings import OpenStackSettings
from talos_stacks.topology.platforms.scaleway.settings import ScalewaySettings

_LIFECYCLE_PROVIDER = f"{tokens.PROVIDER_PREFIX}talos-lifecycle"


def with_deployed_exposure(topology: Topology, state: DeployedState, resources: StateIndex) -> Topology:
    """Return the topology without the floating IPs and port forwards that the next update would add."""
    platform = topology.platform
    if not isinstance(platform, (OpenStackSettings, ScalewaySettings)):
        return topology
    changes: dict[str, object] = {}
    if not _has_forwards(platform, resources):
        changes["talos_api"] = platform.talos_api.model_copy(update={"open": False})
    if isinstance(platform, OpenStackSettings):
        if not resources.existing("FloatingIpAssociate"):
            changes["floating_address"] = None
        if not resources.existing("LoadBalancer"):
            changes["load_balancer"] = False
        if platform.gateway and not _is_in_certificates(str(platform.gateway.address), state):
            changes["gateway"] = None
    return topology.model_copy(update={"platform": platform.model_copy(update=changes)})


def _has_forwards(platform: OpenStackSettings | ScalewaySettings, resources: StateIndex) -> bool:
    """Most forwards are no resources, but the provider's configuration says that it reaches the nodes through them."""
    mappings = (reveal(item.inputs).get("ways") for item in resources.recorded(_LIFECYCLE_PROVIDER).values())
    hosts = {target.rpartition(":")[0] for text in mappings if text for target in json.loads(text).values()}
    is_mapped = any(str(address) in hosts for address in platform.gateway_addresses)
    return is_mapped or bool(resources.existing("PublicGatewayPatRule"))


def _is_in_certificates(address: str, state: DeployedState) -> bool:
    configs = (node.configuration for node in state.nodes.values() if node.text)
    return any(address in (config.find("machine", "certSANs") or ()) for config in configs)


def with_deployed_addresses(node: Node, state: DeployedState, public: Mapping[str, str]) -> Node:
    """Return a deployed node with the addresses that it has. ``public`` is the result of `stored_public_addresses`."""
    address = state.addresses[node.name]
    primary, others = ip_address(address), node.addresses[1:]
    # The built-in patch lists the node's addresses in their order. An imported config may lack it.
    names = [parse_address(name) for name in state.nodes[node.name].configuration.find("machine", "certSANs") or ()]
    if primary in names:
        following = names[names.index(primary) + 1 :][:1]
        others = tuple(other for other in following if other and other.version != primary.version)
    changes: dict[str, object] = {"addresses": (primary, *others)}
    if isinstance(node, BareMetalNode):
        reached_at = public.get(address)
        changes["public_address"] = ip_address(reached_at) if reached_at else None
    return node.model_copy(update=changes)
