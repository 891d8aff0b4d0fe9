"""Whether a cluster fits the foundation that it stands on."""

from collections.abc import Iterator

from talos_stacks.findings import Finding
from talos_stacks.topology.platforms.scaleway.foundation.outputs import Outputs
from talos_stacks.topology.platforms.scaleway.foundation.settings import Foundation
from talos_stacks.topology.platforms.scaleway.rules import reserved
from talos_stacks.topology.platforms.scaleway.settings import ScalewaySettings
from talos_stacks.topology.topology import Topology


def misplaced(topology: Topology, ground: Foundation | Outputs) -> Iterator[Finding]:
    """Yield what a stack file says otherwise than its foundation, as that is written or as it is."""
    settings = topology.platform
    assert isinstance(settings, ScalewaySettings)  # noqa: S101 - no other platform has a foundation
    if settings.project != ground.project:
        message = f"is not the project of the foundation, which is {ground.project}"
        yield Finding.at(("platform", "project"), settings.project, message, "write that one")
    if settings.region != ground.region:
        message = f"is not in the region of the foundation, which is {ground.region}"
        yield Finding.at(("platform", "zone"), settings.zone, message, "write a zone there")
    if ground.gateway and settings.gateway.address != ground.gateway.address:
        message = f"is not the address of the foundation's gateway, which is {ground.gateway.address}"
        yield Finding.at(("platform", "gateway", "address"), settings.gateway.address, message, "write that one")
    (nodes,) = topology.network.nodes
    foundation = ("platform", "foundation")
    if not ground.network:
        message, cure = "has no private network for machines", "give its stack file foundation.network"
        yield Finding.at(foundation, settings.foundation, message, cure)
    elif not ground.gateway:
        message = "has no gateway, and without one machines reach no registry"
        cure = "give its stack file foundation.gateway, with its id if there is one already"
        yield Finding.at(foundation, settings.foundation, message, cure)
    if ground.network and nodes != ground.network.subnet:
        message = f"is not the private network of the foundation, which is {ground.network.subnet}"
        yield Finding.at(("network", "nodes"), nodes, message, "write that one")
    yield from _taken(topology, ground)


def _taken(topology: Topology, ground: Foundation | Outputs) -> Iterator[Finding]:
    """Scaleway would say it only when everything else is made."""
    inside = {ground.gateway.inside: "gateway"} if ground.gateway else {}
    inside |= {ground.database.address: "database"} if ground.database else {}
    for path, address in reserved(topology):
        if address in inside:
            yield Finding.at(path, address, f"is that of the foundation's {inside[address]}", "write one that is free")
