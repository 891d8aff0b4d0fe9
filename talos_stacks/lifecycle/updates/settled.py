"""Observe, without changing anything, all that the end of an update without steps would act on or report."""

import asyncio

from talos_stacks.clients.talos import Credentials
from talos_stacks.lifecycle.health.polling import QUICK_PROBE
from talos_stacks.lifecycle.health.unmet import Unknown
from talos_stacks.lifecycle.node.annotations import COMMAND
from talos_stacks.lifecycle.node.open_records import read_open_records
from talos_stacks.lifecycle.rollout.effects import EffectCheck
from talos_stacks.lifecycle.rollout.health import resolved
from talos_stacks.lifecycle.rollout.outcome import OutcomeCheck
from talos_stacks.state.deployed import DeployedState
from talos_stacks.topology import Topology


async def is_settled(state: DeployedState, topology: Topology, credentials: Credentials) -> bool:
    """Return whether the nodes run their configs without a fault, and no entry is open. Unknown counts as no."""
    if topology.migration or state.begun.targets or state.begun.is_unfinished:
        return False
    unverified, inspections, records = await asyncio.gather(
        OutcomeCheck(topology, credentials, QUICK_PROBE).describe_unverified(),
        EffectCheck(topology, topology.members, resolved(credentials), QUICK_PROBE).inspect_all(topology.nodes),
        read_open_records(topology.nodes, topology.members, credentials),
    )
    if unverified or any(inspection.all_faults or inspection.unknown for inspection in inspections.values()):
        return False
    if isinstance(records, Unknown) or records.records or records.rollouts or records.workloads:
        return False
    return not any(COMMAND in node.annotations for node in records.nodes.values())  # An update removes an expired one.
