"""Ask the nodes what the state cannot tell. An update that needs no answer contacts no node."""

import asyncio
import shlex
from collections.abc import Awaitable, Callable, Collection, Iterable, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace

import pulumi
from pulumi.runtime import mocks, settings

from talos_stacks.clients.talos import Client, NotReady, TalosError, hardware
from talos_stacks.clients.talos.pool import ClientPool
from talos_stacks.core import tokens
from talos_stacks.engine.invocation import (
    invocations,
    is_partial_update,
    is_replacement_requested,
    option_values,
    replace_targets,
)
from talos_stacks.findings import join_names
from talos_stacks.lifecycle.health import etcd
from talos_stacks.lifecycle.health.conditions import in_maintenance
from talos_stacks.lifecycle.health.polling import NODE_PROBE, QUICK_PROBE
from talos_stacks.lifecycle.node.spec import NodeRef
from talos_stacks.lifecycle.updates.admin_credentials import admin_candidates
from talos_stacks.lifecycle.updates.pending import PendingChanges
from talos_stacks.machineconfig.final_config import FinalConfig, generate_args
from talos_stacks.machineconfig.placeholder import resolve_patch_secrets
from talos_stacks.machineconfig.version_changes.conditions import DEFAULT_TIME_SERVER, uses_dhcp
from talos_stacks.machineconfig.version_changes.table import TIME_SERVER_NTS, VERSION_CHANGES
from talos_stacks.machinery import ConfigError, generate_configuration
from talos_stacks.state import StateIndex
from talos_stacks.state.deployed import DeployedState
from talos_stacks.state.kept_settings import with_kept_behavior
from talos_stacks.state.machine_secrets import DeployedSecrets
from talos_stacks.state.report import ProgramReport, is_report_requested, send
from talos_stacks.topology import Node, Topology
lazy from talos_stacks.clients.kubernetes import KubernetesError
lazy from talos_stacks.clients.kubernetes.pods import host_path_users
lazy from talos_stacks.lifecycle.inspection.disks import is_harmless
lazy from talos_stacks.lifecycle.node.kubernetes_node import poll_api
lazy from talos_stacks.lifecycle.snapshots.total_loss import find_total_loss
lazy from talos_stacks.lifecycle.updates.catch_up import find_drift
lazy from talos_stacks.lifecycle.updates.drift import found_work

from ..changes.change import Observations, StackChange
from ..changes.kubernetes_version import platform_changes
from ..changes.network import check_subnets
from ..changes.read_once import check_breaking_changes, find_breakages
from ..changes.secrets import check_removed_providers, check_secrets_stay_readable, check_tokens_stay_valid
from ..changes.talos_version import depends_on_pods, nodes_with_new_behavior
from ..inputs.plan import RenderedStack
from ..inputs.project_folder import project_folder
from ..runtime.registry import current_program
from ..runtime.sdk import is_dry_run
lazy from .migration_repairs import find_repairs

_CONCURRENCY = 50
_RULES_FOR_KUBEADM_SETTINGS = (
    check_subnets,
    check_breaking_changes,
    check_tokens_stay_valid,
    check_secrets_stay_readable,
    check_removed_providers,
)
"""The rules that would reject the repair of a node that has joined a kubeadm cluster with a wrong setting."""


async def require_etcd_data(state: DeployedState, topology: Topology) -> None:
    """Raise ``pulumi.RunError`` if only a restore can bring the cluster back, because no update could finish.

    Of the previews, only that of an `up` contacts the nodes for this.
    """
    if not (state.kubeconfig and state.talos_cas and is_part_of_update()):
        return
    if any(command.operation in ("destroy", "refresh") for command in invocations(pulumi.get_stack())):
        return  # These run the program with --run-program.
    if loss := await find_total_loss(state, topology, admin_candidates(state)[0]):
        raise pulumi.RunError(f"nothing was changed: {loss.describe(topology, project_folder())}")


async def with_drift(
    stored: DeployedState, state: DeployedState, plan: RenderedStack, replaced: Collection[str]
) -> DeployedState:
    """Add to ``state``, which has caught up with ``stored``, what was changed outside Pulumi.

    Of the previews, only that of an `up` contacts the nodes for this.
    """
    if not (state.kubeconfig and is_part_of_update()):
        return state

    def config_of(node: Node) -> str:
        final = plan.final_config(node)
        return final.text if final else ""

    pending = PendingChanges(plan.topology, state, config_of)
    drift = await find_drift(pending, admin_candidates(state)[0], replaced, _confirmed_nodes(plan))
    if is_dry_run():
        send(ProgramReport(found=found_work(stored, drift.state)))
    for name, actions in drift.state.ahead.drift.items():
        pulumi.log.warn(f"{name}: differs from the Pulumi state, so this update will {actions}")
    for name, actions in drift.unplanned.items():
        problem = f"{name} has drift that this update's plan leaves out; to {actions}, run a plain `talos-stacks up`"
        pulumi.log.warn(problem)
        send(ProgramReport(unverified=[problem]))
    if names := join_names(sorted(drift.uncompared), limit=5):
        send(ProgramReport(caveats=[f"{names} could not be checked for drift when the update began"]))
        if is_dry_run() and not is_report_requested():  # Only a command holds the update to its preview.
            pulumi.log.warn(f"{names}: cannot be checked for drift; the update undoes any, which may need a reboot")
    if migration := plan.topology.migration:
        send(ProgramReport(caveats=[f"{node.name} still runs kubeadm" for node in migration.left]))
    return drift.state


async def is_configured(node: Node | NodeRef, state: DeployedState) -> bool:
    """Return whether a machine answers with the cluster's certificate. During a rotation, it may have either one."""
    for credentials in admin_candidates(state):
        async with QUICK_PROBE.client_pool(credentials) as client_pool:
            with suppress(TalosError):
                await (await client_pool.client(node)).version()
                return True
    return False


def is_part_of_update() -> bool:
    """Return whether the program runs for an update, or for the preview that directly precedes one."""
    instructions = current_program().instructions
    if instructions.is_deletion_check or isinstance(settings.get_monitor(), mocks.MockMonitor):
        return False
    if instructions.precedes_update or not is_dry_run():
        return True
    return any(command.operation == "up" for command in invocations(pulumi.get_stack()))


def _confirmed_nodes(plan: RenderedStack) -> Collection[str] | None:
    """Return the nodes whose drift this update may undo, or None for all. A kubeadm migration has no slot for that."""
    stack = pulumi.get_stack()
    if plan.topology.migration or is_partial_update(stack) or option_values("--plan", stack=stack):
        return ()
    return current_program().instructions.confirmed_drift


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
        talos_platforms=await _read_platforms(change),
        host_paths=await _read_host_paths(change) if depends_on_pods(change) else {},
        kept=kept,
        not_kept=not_kept,
    )
    change = replace(change, observed=observed)
    if change.topology.migration and any(any(rule(change)) for rule in _RULES_FOR_KUBEADM_SETTINGS):
        repairs = await find_repairs(change, DeployedSecrets.of(state).credentials)
        change = replace(change, observed=replace(observed, repairs=repairs))
    return change, plan


def _render_with_secrets(change: StackChange, plan: RenderedStack, state: StateIndex) -> dict[str, str]:
    if "machineSecrets" not in state.outputs(tokens.SECRETS):
        return {}
    values = {key: value for key in plan.secrets if (value := plan.config.get(key)) is not None}
    values |= plan.secret_files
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
    if not is_dry_run():
        unknown |= {final.node.name for final in configs if uses_dhcp(final)} - servers.keys()
    return own, unknown


async def _read_platforms(change: StackChange) -> dict[str, str]:
    names = [node.name for node, _ in platform_changes(change)]
    return await _query(change, names, lambda client, _: hardware.read_platform(client))


async def _read_volumes(change: StackChange) -> tuple[set[tuple[str, str]], set[str]]:
    """Return the changed volumes that the change cannot harm, and the nodes that did not respond."""
    changed: dict[str, dict[str, FinalConfig]] = {}
    for item in find_breakages(change):
        if item.user_volume:
            changed.setdefault(item.final.node.name, {})[item.user_volume] = item.final

    async def read(client: Client, node: str) -> list[str]:
        statuses, machine = await hardware.read_volumes(client), await hardware.read_hardware(client)
        volumes = changed[node].items()
        return [name for name, final in volumes if is_harmless(final.configuration, name, statuses, machine)]

    harmless = await _query(change, changed, read)
    return {(node, name) for node, names in harmless.items() for name in names}, changed.keys() - harmless.keys()


async def _read_host_paths(change: StackChange) -> Mapping[str, Sequence[str]] | None:
    state = change.state
    servers = [NodeRef(name, state.addresses[name]) for name, node in state.nodes.items() if node.is_controlplane]
    try:
        async with QUICK_PROBE.client_pool(admin_candidates(state)[0]) as client_pool:
            return await poll_api(client_pool, servers, servers[-1], QUICK_PROBE, host_path_users)
    except NotReady, KubernetesError:
        if not is_dry_run():
            return None
    pulumi.log.warn("Kubernetes does not respond, so only the update can check its pods against the new Talos version")
    return {}


async def _query[T](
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
