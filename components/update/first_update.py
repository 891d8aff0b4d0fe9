"""Find what the nodes have lost since a first update failed. A reboot can cause that, and the state cannot know it."""

import asyncio
import shlex
from dataclasses import replace

import pulumi

from talos_stacks.clients.talos.pool import ClientPool
from talos_stacks.core import tokens
from talos_stacks.engine.invocation import is_replacement_requested, replace_targets
from talos_stacks.lifecycle.health import etcd
from talos_stacks.lifecycle.health.conditions import in_maintenance
from talos_stacks.lifecycle.health.polling import NODE_PROBE
from talos_stacks.lifecycle.updates.admin_credentials import admin_candidates
from talos_stacks.state import StateIndex
from talos_stacks.state.deployed import DeployedState
from talos_stacks.topology import Node, Topology


async def resume_first_update(state: DeployedState, resources: StateIndex, topology: Topology) -> DeployedState:
    """Return the state with the bootstrap and the configs that are lost. Raises ``pulumi.RunError``.

    Once an update has finished, or for a cluster that ran before the stack did, this contacts no node.
    """
    if state.kubeconfig or not state.talos_cas or state.is_import(topology) or topology.migration:
        return state
    if any(topology.unknown.invented.is_in(node.address) for node in topology.controlplanes):
        return state
    state = await _without_lost_bootstrap(state, resources, topology)

    async def has_lost_config(client_pool: ClientPool, node: Node) -> bool:
        """A machine keeps its config only in memory until it is installed. A VM is installed from the start."""
        return not node.is_vm and node.name in state.configured and await in_maintenance(client_pool, node)

    async with NODE_PROBE.client_pool(admin_candidates(state)[0]) as client_pool:
        results = await asyncio.gather(*(has_lost_config(client_pool, node) for node in topology.nodes))
    lost = {node.name for node, is_lost in zip(topology.nodes, results, strict=True) if is_lost}
    return replace(state, uninstalled=lost)


async def _without_lost_bootstrap(state: DeployedState, resources: StateIndex, topology: Topology) -> DeployedState:
    """Only the user can ask for a second bootstrap, because the first etcd may have had data."""
    bootstrap = resources.only(tokens.BOOTSTRAP)
    if bootstrap is None:
        return state
    existence = await etcd.existence(topology.controlplanes, admin_candidates(state)[0], wait_options=NODE_PROBE)
    if existence.exists is not False:
        return state
    if is_replacement_requested(bootstrap, replace_targets()):
        return replace(state, is_bootstrapped=False)
    raise pulumi.RunError(
        "nothing was changed: the state has a bootstrap, but no control plane has etcd data, and a cluster is never"
        " bootstrapped twice by itself. If the cluster had data, run `talos-stacks etcd restore SNAPSHOT`. To start an"
        f" empty etcd, run `talos-stacks up --replace {shlex.quote(bootstrap.urn)}`"
    )
