"""Which of a stack's public addresses and port forwards are deployed."""

import json
from ipaddress import ip_address

from talos_stacks.core import tokens
from talos_stacks.state.deployed import DeployedState
from talos_stacks.state.index import StateIndex
from talos_stacks.state.resource import reveal
from talos_stacks.topology import Node, Topology
from talos_stacks.topology.platforms.openstack.settings import OpenStackSettings
from talos_stacks.topology.platforms.scaleway.settings import ScalewaySettings

_LIFECYCLE_PROVIDER = f"{tokens.PROVIDER_PREFIX}talos-lifecycle"


def with_deployed_exposure(topology: Topology, state: DeployedState, resources: StateIndex) -> Topology:
    """Return the topology without the public addresses and port forwards that the next update would add."""
    platform, nodes = topology.platform, topology.nodes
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
        nodes = tuple(_with_deployed_addresses(node, resources) for node in nodes)
    return topology.model_copy(update={"platform": platform.model_copy(update=changes), "nodes": nodes})


def _has_forwards(platform: OpenStackSettings | ScalewaySettings, resources: StateIndex) -> bool:
    """Most forwards are no resources, but the provider's configuration says that it reaches the nodes through them."""
    mappings = (reveal(item.inputs).get("ways") for item in resources.recorded(_LIFECYCLE_PROVIDER).values())
    hosts = {target.rpartition(":")[0] for text in mappings if text for target in json.loads(text).values()}
    is_mapped = any(str(address) in hosts for address in platform.gateway_addresses)
    return is_mapped or bool(resources.existing("PublicGatewayPatRule"))


def _is_in_certificates(address: str, state: DeployedState) -> bool:
    configs = (node.configuration for node in state.nodes.values() if node.text)
    return any(address in (config.find("machine", "certSANs") or ()) for config in configs)


def _with_deployed_addresses(node: Node, resources: StateIndex) -> Node:
    """A node on a port that the stack has not created keeps its addresses, because no update changes that port."""
    port = resources.existing("Port").get(node.name)
    fixed_ips = port.input("fixedIps") if port else None
    addresses = tuple(ip_address(fixed["ipAddress"]) for fixed in fixed_ips or () if fixed.get("ipAddress"))
    return node.model_copy(update={"addresses": addresses}) if addresses else node
