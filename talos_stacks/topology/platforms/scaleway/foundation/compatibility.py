"""Check that a cluster's settings match its foundation."""

from collections.abc import Iterator

from talos_stacks.findings import Finding
from talos_stacks.topology.platforms.scaleway.foundation.outputs import Outputs
from talos_stacks.topology.platforms.scaleway.foundation.settings import Foundation, bucket_name
from talos_stacks.topology.platforms.scaleway.rules import addresses_to_reserve
from talos_stacks.topology.platforms.scaleway.settings import ScalewaySettings, region_of
from talos_stacks.topology.topology import Topology


def foundation_mismatches(topology: Topology, foundation: Foundation | Outputs) -> Iterator[Finding]:
    """Yield the cluster settings that contradict its foundation's stack file or outputs."""
    settings = topology.platform
    assert isinstance(settings, ScalewaySettings)  # noqa: S101 - only Scaleway has foundations
    if settings.project != foundation.project:
        message = f"differs from the foundation's project {foundation.project}"
        yield Finding.at(("platform", "project"), settings.project, message, "use the foundation's project")
    if settings.region != foundation.region:
        message = f"is not in the foundation's region {foundation.region}"
        yield Finding.at(("platform", "zone"), settings.zone, message, "use a zone in that region")
    if foundation.gateway and settings.gateway.address != foundation.gateway.address:
        message = f"differs from the foundation's gateway address {foundation.gateway.address}"
        yield Finding.at(("platform", "gateway", "address"), settings.gateway.address, message, "use that address")
    yield from _check_forward_zone(settings, foundation)
    (nodes,) = topology.network.nodes
    path = ("platform", "foundation")
    if not foundation.network:
        message, hint = "has no private network for the nodes", "add foundation.network to its stack file"
        yield Finding.at(path, settings.foundation, message, hint)
    elif not foundation.gateway:
        message = "has no gateway, so the nodes cannot reach any registry"
        hint = "add foundation.gateway to its stack file, with an id if the gateway already exists"
        yield Finding.at(path, settings.foundation, message, hint)
    if foundation.network and nodes != foundation.network.subnet:
        message = f"differs from the foundation's private network {foundation.network.subnet}"
        yield Finding.at(("network", "nodes"), nodes, message, "use that network")
    if (bucket := settings.bucket_of(topology.name)) in _bucket_names(foundation):
        message = "is the name of one of the foundation's buckets, and the cluster empties its bucket when destroyed"
        yield Finding.at(("platform", "imageBucket"), bucket, message, "set another name")
    yield from _address_conflicts(topology, foundation)


def _check_forward_zone(settings: ScalewaySettings, foundation: Foundation | Outputs) -> Iterator[Finding]:
    """Reject port forwards on a gateway in another zone. Its rules are zonal, and are created in ``platform.zone``."""
    if not (settings.port_forward_mode and foundation.gateway):
        return
    zone = foundation.zone if isinstance(foundation, Foundation) else foundation.gateway.id.partition("/")[0]
    if zone != settings.zone and region_of(zone) == settings.region:
        message = f"is not {zone}, the zone of the foundation's gateway, so no port can be forwarded"
        hint = f"use {zone}, and give the nodes `zone: {settings.zone}`; or set platform.talosApi.open to false"
        yield Finding.at(("platform", "zone"), settings.zone, message, hint)


def _bucket_names(foundation: Foundation | Outputs) -> set[str]:
    if isinstance(foundation, Outputs):
        return set(foundation.buckets.values())
    return {bucket_name(foundation, key) for key in foundation.buckets}


def _address_conflicts(topology: Topology, foundation: Foundation | Outputs) -> Iterator[Finding]:
    """Report addresses that the foundation already uses. Scaleway would do so only after creating everything else."""
    in_use = {foundation.gateway.inside: "gateway"} if foundation.gateway else {}
    in_use |= {foundation.database.address: "database"} if foundation.database else {}
    for path, address in addresses_to_reserve(topology):
        if address in in_use:
            yield Finding.at(path, address, f"is used by the foundation's {in_use[address]}", "use a free address")
