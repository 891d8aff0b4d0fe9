"""Explain, for the commands that show a status, why no control plane node runs etcd."""

import asyncio

from talos_stacks.engine.cluster.context import ClusterContext
from talos_stacks.lifecycle.health.members import EtcdCluster
from talos_stacks.lifecycle.snapshots.total_loss import find_missing_machines, find_total_loss


async def describe_total_loss(context: ClusterContext, observed: EtcdCluster) -> str:
    """Return the restore that a cluster needs if it is known to have lost all etcd data, and else an empty string."""
    state, topology = context.state, context.topology
    if state is None:
        return ""
    missing = find_missing_machines(state, topology)
    if any(view.up is not False and view.name not in missing for view in observed.views):
        return ""  # This saves a second timeout for a node that does not respond.
    loss = await find_total_loss(state, topology, context.credentials)
    return await asyncio.to_thread(loss.describe, topology, context.stack.folder) if loss else ""
