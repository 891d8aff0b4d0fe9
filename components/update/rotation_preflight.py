"""Check the nodes before a rotation stores its new secret, after which no other change can overtake it."""

from collections.abc import Collection

import pulumi

from talos_stacks.deployed.state import DeployedState
from talos_stacks.findings import join_names
from talos_stacks.health.polling import WaitOptions
from talos_stacks.lifecycle.errors import OperationError
from talos_stacks.lifecycle.node.spec import NodeRef
from talos_stacks.lifecycle.node.task_inputs import health_checks_of
from talos_stacks.lifecycle.rotation.spec import KINDS
from talos_stacks.machine_identity import Roster
from talos_stacks.topology import Topology

from ..rollout.context import log_progress

_LONGEST_WAIT = 60.0
"""Seconds for each check. Nothing has begun, so the user loses nothing by running the update again."""


async def require_rotatable_nodes(
    topology: Topology, state: DeployedState, replaced: Collection[str], roster: Roster
) -> None:
    """Raise ``pulumi.RunError`` if a node would stop a rotation that has not begun. A preview contacts no node."""
    counts = {kind: state.started_rotations.get(kind, 0) for kind in KINDS}
    kinds = [kind for kind in KINDS if getattr(topology.secrets.rotations, kind) > counts[kind]]
    if not kinds or not state.talos_cas or pulumi.runtime.is_dry_run():
        return
    from talos_stacks.lifecycle.rotation.preflight import RotationPreflight  # not needed in a preview

    preflight = RotationPreflight(
        talos_cas=tuple(state.talos_cas),
        control_planes=[NodeRef(name, node.address) for name, node in state.nodes.items() if node.is_controlplane],
        workers=[NodeRef(name, node.address) for name, node in state.nodes.items() if not node.is_controlplane],
        leaving=state.nodes.keys() - {node.name for node in topology.nodes if node.name not in replaced},
        roster=roster.for_updates(),
        check=health_checks_of(topology).workloads,
    )
    try:
        await preflight.run(
            kinds, WaitOptions(timeout=min(topology.rollout.timeout, _LONGEST_WAIT), report=log_progress)
        )
    except OperationError as error:
        secrets = join_names([f"the {KINDS[kind]}" for kind in kinds])
        counters = join_names([f"secrets.rotations.{kind} to {counts[kind]}" for kind in kinds])
        raise pulumi.RunError(
            f"{error}\nnothing was changed: the rotation of {secrets} needs every node, and cannot be undone. Repair,"
            f" replace or retire the node; to hold it or to change its config first, set {counters}"
        ) from None
