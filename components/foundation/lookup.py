"""The foundation that a stack file describes, and the one that a cluster stands on: its own, or another stack's."""

import os

import pulumi

from talos_stacks.findings import Finding
from talos_stacks.topology import Topology, TopologyError
from talos_stacks.topology.platforms.scaleway.foundation import (
    OUTPUT,
    SECRETS,
    Foundation,
    Outputs,
    load_foundation,
    misplaced,
    read_outputs,
)

from ..nodes.base import Ground
from ..nodes.scaleway.provider import Place, shell
from ..plan import contradictions, described, missing_secrets, refuse
from ..registry import current_program


def settings_in(config: pulumi.Config) -> tuple[Foundation | None, list[str]]:
    """Return the foundation that is wanted, where nothing is wrong with it, and everything that is."""
    try:
        found = load_foundation(described(config, "foundation"))
    except TopologyError as error:
        return None, list(error.lines)
    place = Place(found.project, found.region, found.zone)
    lacks = missing_secrets(config, dict.fromkeys(SECRETS, "platform scaleway"))
    return found, [*lacks, *contradictions(shell(place), os.environ)]


async def look_at(topology: Topology, own: Foundation | None) -> Outputs | None:
    """Look whether a cluster fits its foundation, before anything is made. ``own`` is what this stack file wants.

    Returns what another stack tells of its foundation, None where it is this stack's. Raises ``pulumi.RunError`` with
    everything that does not fit.
    """
    stack = str(topology.platform.stands_on)
    told = await _told_by(stack) if stack != pulumi.get_stack() else None
    ground = told or own
    if ground is None:
        cure = "write talos-stacks:foundation too, or name another stack"
        missing = Finding.at(("platform", "foundation"), stack, "is this stack, which has no foundation", cure)
        raise refuse([str(missing)])
    if found := list(misplaced(topology, ground)):
        raise refuse(map(str, found))
    return told


async def find_network(topology: Topology) -> Ground | None:
    """Return the network of the foundation that a cluster names: another stack's, or the one this program created."""
    settings, network = current_program().foundation or (None, None)
    outputs = await look_at(topology, settings)
    if outputs and outputs.network:
        return Ground(outputs.network.id, outputs.gateway and outputs.gateway.id)
    return network


async def _told_by(stack: str) -> Outputs:
    whole = f"{pulumi.get_organization()}/{pulumi.get_project()}/{stack}"
    raw = await pulumi.StackReference(stack, whole).get_output(OUTPUT).future()
    try:
        return read_outputs(raw, stack)
    except TopologyError as error:
        raise refuse(error.lines) from None
