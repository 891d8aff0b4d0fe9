"""Find the Instances that this update imports in their zones, and report Instances outside their node's zone."""

from collections.abc import Collection, Iterator, Sequence
from functools import partial

import pulumi

from talos_stacks.clients.scaleway import Client, ScalewayInstance, get_server
from talos_stacks.core import tokens
from talos_stacks.findings import Finding
from talos_stacks.state import Resource, StateIndex
from talos_stacks.state.deployed import AppliedConfig
from talos_stacks.state.kept_settings import keeps_label
from talos_stacks.topology import Topology

from .deployed import Deployed
from .instances import query
from .provider import SECRET_KEY, instance_of, settings_of

_MANUAL = "docs/reference/scaleway.md#move-a-node-to-another-zone"


async def locate_adopted(topology: Topology, deployed: Deployed, key: pulumi.Output[str]) -> dict[str, str]:
    """Return the zone of each Instance to import that Scaleway reports, by node name. Its ID does not tell the zone."""
    names = [node.name for node in topology.nodes if node.name not in deployed.servers]
    return {name: zone for name, (zone, _) in (await _find_adopted(topology, names, key, "zone")).items()}


async def read_boot_images(topology: Topology, config: pulumi.Config, names: Collection[str]) -> dict[str, str]:
    """Return the name of the image that Scaleway reports for each of these imported Instances, by node name."""
    found = await _find_adopted(topology, names, config.require_secret(SECRET_KEY), "boot image")
    return {name: server.image for name, (_, server) in found.items() if server.image}


async def _find_adopted(
    topology: Topology, names: Collection[str], key: pulumi.Output[str], subject: str
) -> dict[str, tuple[str, ScalewayInstance]]:
    settings = settings_of(topology)
    found = {}
    for node in map(instance_of, topology.nodes):
        if node.adopt is None or node.name not in names:
            continue
        candidates = list(dict.fromkeys((settings.zone_of(node), *settings.zones)))
        if result := await query(key, f"{subject} of {node.name}", partial(_find_server, node.adopt.id, candidates)):
            found[node.name] = result
    return found


async def _find_server(server_id: str, zones: Sequence[str], client: Client) -> tuple[str, ScalewayInstance] | None:
    for zone in zones:
        if server := await get_server(client, zone, server_id):
            return zone, server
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
