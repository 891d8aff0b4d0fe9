"""Find out what the change rules cannot see in the state. An update without such a change contacts no node."""

import asyncio
from collections.abc import Awaitable, Callable, Iterable, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from typing import TypeVar

import pulumi

from talos_stacks.clients.talos import Client, NotReady, TalosError, hardware
from talos_stacks.core import tokens
from talos_stacks.lifecycle.health.polling import QUICK_PROBE
from talos_stacks.lifecycle.node.spec import NodeRef
from talos_stacks.lifecycle.updates.admin_credentials import admin_candidates
from talos_stacks.machineconfig.final_config import FinalConfig, generate_args
from talos_stacks.machineconfig.placeholder import resolve_patch_secrets
from talos_stacks.machineconfig.version_changes.conditions import DEFAULT_TIME_SERVER, uses_dhcp
from talos_stacks.machineconfig.version_changes.table import TIME_SERVER_NTS, VERSION_CHANGES
from talos_stacks.machinery import ConfigError, generate_configuration
from talos_stacks.state import StateIndex
from talos_stacks.state.kept_settings import with_kept_behavior
from talos_stacks.state.machine_secrets import DeployedSecrets

from ..changes.breaking_changes import find_breakages
from ..changes.change import StackChange
from ..changes.observations import Observations
from ..changes.version_changes import depends_on_pods, nodes_with_new_behavior
from ..inputs.plan import RenderedStack

T = TypeVar("T")
_CONCURRENCY = 50


async def observe(change: StackChange, plan: RenderedStack, state: StateIndex) -> tuple[StackChange, RenderedStack]:
    """Return the change with its observations, and the plan, in which upgraded nodes keep their old behavior."""
    if not change.state.is_bootstrapped:
        return change, plan
    own_servers, unknown_servers = await _read_time_servers(change)
    plan, kept = with_kept_behavior(plan, change.state, {TIME_SERVER_NTS: own_servers | unknown_servers})
    change = replace(change, plan=plan)
    not_kept = {
        row.id: {final.node.name for final in nodes_with_new_behavior(change, row.id)}
        for rows in VERSION_CHANGES.values()
        for row in rows
        if row.keeping_patches
    }
    not_kept[TIME_SERVER_NTS] -= own_servers
    harmless, silent = await _read_volumes(change)
    observed = Observations(
        configs_with_secrets=_render_with_secrets(change, plan, state),
        harmless_volumes=harmless,
        silent_nodes=silent,
        host_paths=await _read_host_paths(change) if depends_on_pods(change) else {},
        kept=kept,
        not_kept=not_kept,
    )
    return replace(change, observed=observed), plan


def _render_with_secrets(change: StackChange, plan: RenderedStack, state: StateIndex) -> dict[str, str]:
    if "machineSecrets" not in state.outputs(tokens.SECRETS):
        return {}
    values = {key: value for key in plan.secrets if (value := plan.config.get(key)) is not None}
    if len(values) < len(plan.secrets):  # A preview does not know a secret of the program.
        return {}
    bundle = DeployedSecrets.of(state).bundle
    configs = {}
    for _, node in change.control_planes:
        with suppress(ConfigError):  # `RenderedStack.filled_patches` reports it, without the value.
            patches = [resolve_patch_secrets(patch, values) for patch in plan.patches[node.name]]
            configs[node.name] = generate_configuration(generate_args(plan.topology, node, patches, bundle))
    return configs


async def _read_time_servers(change: StackChange) -> tuple[set[str], set[str]]:
    """Return the nodes with time servers from elsewhere than their config, and those for which that is unknown.

    A preview may have no route to the nodes. It shows the usual case, and leaves the decision to the update.
    """
    kept = change.state.record.kept.get(TIME_SERVER_NTS, ())
    configs = [final for final in nodes_with_new_behavior(change, TIME_SERVER_NTS) if final.node.name not in kept]
    names = [final.node.name for final in configs if not final.node.hold]
    servers = await _query(change, names, lambda client, _: hardware.read_time_servers(client))
    own = {name for name, listed in servers.items() if listed != [DEFAULT_TIME_SERVER]}
    unknown = {final.node.name for final in configs if final.node.hold}
    if not pulumi.runtime.is_dry_run():
        unknown |= {final.node.name for final in configs if uses_dhcp(final)} - servers.keys()
    return own, unknown


async def _read_volumes(change: StackChange) -> tuple[set[tuple[str, str]], set[str]]:
    """Return the changed volumes that the change cannot harm, and the nodes that did not respond."""
    changed: dict[str, dict[str, FinalConfig]] = {}
    for item in find_breakages(change):
        if item.user_volume:
            changed.setdefault(item.final.node.name, {})[item.user_volume] = item.final

    async def read(client: Client, node: str) -> list[str]:
        from talos_stacks.lifecycle.inspection.disks import is_harmless  # not needed in most previews

        statuses, machine = await hardware.read_volumes(client), await hardware.read_hardware(client)
        volumes = changed[node].items()
        return [name for name, final in volumes if is_harmless(final.configuration, name, statuses, machine)]

    harmless = await _query(change, changed, read)
    return {(node, name) for node, names in harmless.items() for name in names}, changed.keys() - harmless.keys()


async def _read_host_paths(change: StackChange) -> Mapping[str, Sequence[str]] | None:
    from talos_stacks.clients.kubernetes import KubernetesError  # slow to import
    from talos_stacks.clients.kubernetes.pods import host_path_users
    from talos_stacks.lifecycle.node.kubernetes_node import poll_api

    state = change.state
    servers = [NodeRef(name, state.addresses[name]) for name, node in state.nodes.items() if node.is_controlplane]
    try:
        async with QUICK_PROBE.client_pool(admin_candidates(state)[0]) as client_pool:
            return await poll_api(client_pool, servers, servers[-1], QUICK_PROBE, host_path_users)
    except (NotReady, KubernetesError):
        if not pulumi.runtime.is_dry_run():
            return None
    pulumi.log.warn("Kubernetes does not respond, so only the update can check its pods against the new Talos version")
    return {}


async def _query(
    change: StackChange, names: Iterable[str], read: Callable[[Client, str], Awaitable[T]]
) -> dict[str, T]:
    """Return the result of each node that responds at its deployed address."""
    nodes = [NodeRef(name, change.state.addresses[name]) for name in names]
    if not nodes:
        return {}
    results: dict[str, T] = {}
    slots = asyncio.Semaphore(_CONCURRENCY)
    async with QUICK_PROBE.client_pool(admin_candidates(change.state)[0]) as client_pool:

        async def query(node: NodeRef) -> None:
            async with slots:
                with suppress(TalosError):
                    results[node.name] = await read(await client_pool.client(node), node.name)

        await asyncio.gather(*map(query, nodes))
    return results
