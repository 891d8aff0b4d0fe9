"""What a stack file describes: a foundation, a cluster, or both."""

import os
from types import ModuleType
from typing import Any

import pulumi

from talos_stacks.topology.state_check import ONLY_STATE, RESULT_PREFIX

from .cluster import Cluster
from .nodes.base import Ground
from .plan import Plan, described, prepare, refuse


async def assemble(config: pulumi.Config) -> dict[str, Any]:
    """Make what is there, and return the outputs of the stack. What is absent makes nothing."""
    has_foundation, has_cluster = (described(config, key) is not None for key in ("foundation", "cluster"))
    wanted, faults = _foundations().settings_in(config) if has_foundation else (None, [])
    plan = prepare(config, faults) if has_cluster or not has_foundation else None
    if faults:
        raise refuse(faults)
    if os.environ.get(ONLY_STATE):
        raise await _check_state(plan)
    stands_on = plan.topology.platform.stands_on if plan else None
    told = await _foundations().look_at(plan.topology, wanted) if plan and stands_on else None
    outputs: dict[str, Any] = {}
    ground = Ground(told.network.id, told.gateway and told.gateway.id) if told and told.network else None
    if wanted:
        foundation = _foundations().Foundation(wanted.name, wanted)
        outputs["foundation"] = foundation.outputs
        ground = ground or (foundation.ground if stands_on else None)
    return outputs | (await _cluster(plan, ground) if plan else {})


async def _check_state(plan: Plan | None) -> pulumi.RunError:
    """Run the state migrations and nothing else. Return the error that ends the run with the result."""
    changes = await Cluster(plan, None).unplannable_changes() if plan else []
    return pulumi.RunError(RESULT_PREFIX + " and ".join(changes) if changes else "no state migration is due")


async def _cluster(plan: Plan, ground: Ground | None) -> dict[str, Any]:
    cluster = Cluster(plan, ground)
    await cluster.bring_up()
    return {
        "endpoint": plan.topology.endpoint.url,
        "nodes": cluster.nodes,
        "kubeconfig": cluster.kubeconfig,
        "talosconfig": cluster.talosconfig,
    }


def _foundations() -> ModuleType:
    """Import what makes them when it is asked for: the SDK of a platform is large."""
    from . import foundation

    return foundation
