"""Check before an update that Scaleway can make its changes to the Instances.

Scaleway is queried only if an Instance is created or changed, or if an existing gateway must forward ports.
If it does not respond, the update continues with a warning.
"""

from collections.abc import Collection, Iterable, Iterator, Mapping
from functools import partial

import pulumi

from talos_stacks.clients.scaleway import Client, Gateway, ScalewayInstance, list_servers
from talos_stacks.findings import Finding, Severity
from talos_stacks.platforms.scaleway.checks import check_type, read_offers
from talos_stacks.platforms.scaleway.network_users import CLUSTER_TAG, stack_from_tags
from talos_stacks.topology import ScalewayNode, Topology
from talos_stacks.topology.platforms.scaleway.settings import volume_entries

from ..base import PlatformArgs
from .changes import check_network, check_root_volume, is_created
from .deployed import Deployed
from .instances import is_resized, query
from .provider import SECRET_KEY, Locality, instance_of, locality_of, settings_of


async def require_possible(args: PlatformArgs, deployed: Deployed) -> None:
    """Raise ``pulumi.RunError`` with all errors that need Scaleway's API or the foundation's outputs to be found."""
    topology, network, key = args.topology, args.foundation_network, args.config.require_secret(SECRET_KEY)
    network_id = await pulumi.Output.from_input(network.network).future() if network and deployed.nics else None
    errors = topology.unknown.certain(check_network(topology, deployed, network_id))
    by_locality: dict[Locality, list[ScalewayNode]] = {}
    for node in topology.nodes:
        by_locality.setdefault(deployed.locality_of(topology, node), []).append(instance_of(node))
    for locality, nodes in by_locality.items():
        created = [node for node in nodes if node.name in args.replaced or is_created(topology, node, deployed)]
        resized = [node for node in nodes if is_resized(node, deployed)]
        errors += [error for node in created for error in check_root_volume(topology, node)]
        errors += await _check_offers(topology, [*created, *resized], deployed, locality.zone, key)
    errors += await _check_instances(topology, deployed, {locality_of(topology), *by_locality}, key)
    errors += await _check_gateway(topology, key)
    if errors:
        raise _error("Scaleway cannot make these changes; no Instance was changed", errors)


async def _check_gateway(topology: Topology, key: pulumi.Output[str]) -> list[Finding]:
    """Check that the zone has the gateway of an existing network. A missing one looks like one yet to be created."""
    settings = settings_of(topology)
    if not (settings.port_forward_mode and settings.private_network) or topology.unknown.is_in(
        settings.gateway.address
    ):
        return []
    address = str(settings.gateway.address)
    if await query(key, "gateway", lambda client: Gateway(client, settings.zone, address).exists()) is not False:
        return []
    message = f"belongs to no gateway in {settings.zone}, so no port can be forwarded"
    hint = "correct it or platform.zone (`scw vpc-gw gateway list`), or set platform.talosApi.open to false"
    return [Finding.at(("platform", "gateway", "address"), address, message, hint)]


async def _check_offers(
    topology: Topology, started: Collection[ScalewayNode], deployed: Deployed, zone: str, key: pulumi.Output[str]
) -> list[Finding]:
    """Check the types of the Instances that start in one zone."""
    offers = await query(key, "Instance types", partial(read_offers, zone)) if started else None
    if offers is None:
        return []
    errors = []
    for node in started:
        stays = is_resized(node, deployed) and not is_created(topology, node, deployed)
        resized_from = deployed.servers[node.name].get("type", "") if stays else ""
        # A new Instance that does not start costs the cluster nothing.
        shortage = Severity.ERROR if node.name in deployed.servers else Severity.WARNING
        for finding in check_type(topology, node, offers, resized_from=resized_from, shortage=shortage):
            if finding.severity is Severity.WARNING:
                pulumi.log.warn(str(finding))
            else:
                errors.append(finding)
    return errors


async def _check_instances(
    topology: Topology, deployed: Deployed, localities: Collection[Locality], key: pulumi.Output[str]
) -> list[Finding]:
    """Compare the new nodes with the project's Instances in the cluster's zones."""
    new = [instance_of(node) for node in topology.nodes if node.name not in deployed.servers]
    if not new:
        return []
    servers = await query(key, "existing Instances", partial(_servers, localities)) or {}
    return [error for node in new for error in _check_new_node(topology, node, deployed, servers)]


async def _servers(localities: Collection[Locality], client: Client) -> dict[str, ScalewayInstance]:
    servers = {}
    for locality in sorted(localities, key=lambda locality: locality.zone):
        for server in await list_servers(client, locality.zone, locality.project):
            servers[locality.zoned(server.id)] = server
    return servers


def _error(summary: str, errors: Iterable[Finding]) -> pulumi.RunError:
    return pulumi.RunError("\n  ".join([f"{summary}:", *dict.fromkeys(map(str, errors))]))


def _check_new_node(
    topology: Topology, node: ScalewayNode, deployed: Deployed, servers: Mapping[str, ScalewayInstance]
) -> Iterator[Finding]:
    location = topology.place_of(node)
    adopted = servers.get(deployed.locality_of(topology, node).zoned(node.adopt.id)) if node.adopt else None
    for _, key_path, volume in volume_entries(node):
        if adopted and volume.adopt not in adopted.volumes:
            hint = "use one of its volumes, or add the volume after the import"
            yield Finding.at((*location, *key_path, "adopt"), volume.adopt, f"is not attached to {node.name}", hint)
    for server in servers.values():
        if server.name == node.name and server is not adopted and not _is_own_node(topology, server):
            message = (
                f"is also the name of Instance {server.id} in this project, and Scaleway's cloud controller manager"
                " does not initialize a Node whose name two Instances have"
            )
            hint = "rename the node"
            if _has_own_tags(topology, server):
                hint += ", or delete that Instance with its disks if an interrupted update left it behind"
            finding = Finding.at((*location, "name"), node.name, message, hint)
            if "scaleway" in topology.manifests.folders:
                yield finding
            else:
                pulumi.log.warn(str(finding))


def _is_own_node(topology: Topology, server: ScalewayInstance) -> bool:
    """Return whether an Instance is a node of this cluster, judging by its tags and its private NIC."""
    return bool(server.private_nics) and _has_own_tags(topology, server)


def _has_own_tags(topology: Topology, server: ScalewayInstance) -> bool:
    is_ours = CLUSTER_TAG not in server.tags or stack_from_tags(server.tags) == pulumi.get_stack()
    return {"talos", topology.name} <= {*server.tags} and is_ours
