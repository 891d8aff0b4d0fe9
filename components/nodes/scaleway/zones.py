"""Find the zone of each Instance that this update imports, and report Instances outside their node's zone."""

from collections.abc import Iterator, Sequence
from functools import partial

import pulumi

from talos_stacks.clients.scaleway import Client
from talos_stacks.clients.scaleway.instances import get_server
from talos_stacks.deployed.state import AppliedConfig
from talos_stacks.deployed.zones import keeps_label
from talos_stacks.findings import Finding
from talos_stacks.pulumi_state import Resource, StateIndex, tokens
from talos_stacks.topology import Topology

from .deployed import Deployed
from .instances import query
from .provider import instance_of, settings_of

_MANUAL = "docs/reference/scaleway.md#move-a-node-to-another-zone"


async def locate_adopted(topology: Topology, deployed: Deployed, key: pulumi.Output[str]) -> dict[str, str]:
    """Return the zone of each Instance to import that Scaleway reports, by node name. Its ID does not tell the zone."""
    settings = settings_of(topology)
    found = {}
    for node in map(instance_of, topology.nodes):
        if node.adopt is None or node.name in deployed.servers:
            continue
        candidates = list(dict.fromkeys((settings.zone_of(node), *settings.zones)))
        if zone := await query(key, f"zone of {node.name}", partial(_find_zone, node.adopt.id, candidates)):
            found[node.name] = zone
    return found


async def _find_zone(server_id: str, zones: Sequence[str], client: Client) -> str | None:
    for zone in zones:
        if await get_server(client, zone, server_id):
            return zone
    return None


def check_zones(topology: Topology, deployed: Deployed, state: Sequence[Resource]) -> Iterator[Finding]:
    """Yield a warning for each node whose Instance or volumes are in another Scaleway zone than its `zone`."""
    applies = StateIndex(state).recorded(tokens.CONFIGURATION_APPLY)
    for node in topology.nodes:
        actual = deployed.locality_of(topology, node).zone
        if node.zone in settings_of(topology).zones and node.zone != actual and not node.retire:
            applied = AppliedConfig.of(applies[node.name]) if node.name in applies else None
            label = f"its label names {actual} too"
            if keeps_label(node, applied):
                label = f"its label wrongly names {node.zone} until you set this key to {actual}"
            message = (
                f"is not applied: {node.name} stays in {actual} and fails with that zone, because Scaleway cannot move"
                f" an Instance or a volume; {label}"
            )
            hint = (
                f"to move it, add a node in {node.zone}, copy its data, and set `retire: true` on {node.name}, which"
                f" erases it and all its volumes ({_MANUAL})"
            )
            yield Finding.at((*topology.place_of(node), "zone"), node.zone, message, hint)
