"""Ports of the gateway that lead to machines for as long as the stack file says so: docs/adr/0047."""

from collections.abc import Iterable, Mapping, Sequence
from typing import Any

import pulumi
from pulumiverse_scaleway import network as vpc

from talos_stacks.topology import Topology
from talos_stacks.topology import port_forwards as door

from ...changes.talos_upgrade import few_of
from .network import Network
from .provider import place_of

_RULE = "PublicGatewayPatRule"
_PLACE = "platform.talosApi.open"


def leave_open(topology: Topology, network: Network, addresses: Iterable[object], opts: pulumi.ResourceOptions) -> None:
    """Open the ports that lead to these addresses, if they are to stay open."""
    if topology.platform.door is not True:
        return
    assert network.gateway  # noqa: S101 - it is made, or the rules of the platform want its id
    wanted = {str(address) for address in addresses}
    for opening in door.openings(topology):
        if str(opening.address) in wanted:
            vpc.PublicGatewayPatRule(
                f"{opening.address}-{opening.port}",
                gateway_id=network.gateway,
                private_ip=str(opening.address),
                private_port=opening.port,
                public_port=opening.public_port,
                protocol="tcp",
                zone=place_of(topology).zone,
                opts=opts,
            )


def warn(topology: Topology, state: Sequence[Mapping[str, Any]]) -> None:
    """Say that anybody reaches the machines, since when, and which of them would take a configuration from anybody."""
    if not topology.platform.door:
        return
    if topology.platform.door is True:
        rules = [each["outputs"] for each in state if each["type"].endswith(f":{_RULE}") and each.get("outputs")]
        since = f"since {min(str(rule.get('createdAt')) for rule in rules)}" if rules else "from this run on"
        pulumi.log.warn(
            f"{_PLACE}: the APIs of all machines are open to the whole Internet {since}; write false or during-up when"
            " that is not needed any more"
        )
    if waiting := new_machines(topology, state):
        pulumi.log.warn(
            f"{_PLACE}: {few_of(waiting)}: until a new machine has its configuration, it takes one from anybody who"
            " finds its port"
        )


def new_machines(topology: Topology, state: Sequence[Mapping[str, Any]]) -> list[str]:
    """Return the names of the nodes that have no configuration yet."""
    configured = {each["urn"].rpartition("::")[2] for each in state if each["type"].endswith(":ConfigurationApply")}
    return [node.name for node in topology.nodes if node.name not in configured]
