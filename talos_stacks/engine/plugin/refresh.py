"""Read the live state of each resource for a refresh, and say what could not be read. Nothing is changed."""

import asyncio
from collections.abc import Mapping, Sequence
from typing import Any

from talos_stacks.clients.kubernetes import KubernetesError, Node, ownership
from talos_stacks.clients.talos import Credentials, CredentialsError, NotReady, TalosError, address_map
from talos_stacks.clients.talos.machine_config import images
from talos_stacks.clients.talos.models import Stage
from talos_stacks.clients.talos.pool import ClientPool
from talos_stacks.core.errors import OperationError
from talos_stacks.core.internal_variables import stacks_with_open_ports
from talos_stacks.core.ports import TALOS_API_PORT
from talos_stacks.engine.invocation import is_enabled
from talos_stacks.engine.plugin.resources.base import Call, Values
from talos_stacks.lifecycle.health.conditions import in_maintenance
from talos_stacks.lifecycle.health.installation import UNVERIFIED, may_reconfigure, reconfigure_hint
from talos_stacks.lifecycle.health.local_etcd import read_local_etcd
from talos_stacks.lifecycle.health.polling import QUICK_PROBE, Report, WaitOptions, all_of, assume
from talos_stacks.lifecycle.health.unmet import Unknown
from talos_stacks.lifecycle.kubernetes_upgrade.spec import KubernetesTarget, NodeImages
from talos_stacks.lifecycle.manifests.apply import Applier, Outcome
from talos_stacks.lifecycle.manifests.desired import Released, read_desired_manifests, secret_references
from talos_stacks.lifecycle.manifests.prune import Pruner
from talos_stacks.lifecycle.manifests.run import find_removed_secrets
from talos_stacks.lifecycle.manifests.spec import INVENTORIED, STAGED, UNLISTED, Manifests, Secrets
from talos_stacks.lifecycle.node.etcd_member import EtcdMembership
from talos_stacks.lifecycle.node.kubernetes_node import MachineNode, ready_api
from talos_stacks.lifecycle.node.open_records import nodes_by_address
from talos_stacks.lifecycle.node.spec import HOLD, MAINTENANCE, NodeRef
from talos_stacks.lifecycle.node_removal.spec import KUBEADM, REMOVED, Membership
from talos_stacks.machinery.releases.versions import release_of
from talos_stacks.state.report import ProgramReport, send


def or_stored[T](
    answer: T | Unknown,
    stored: T,
    subject: str,
    report: Report,
    *,
    is_held: bool = False,
    warned: set[str] | None = None,
) -> T:
    """Return what a refresh has read about a node or another subject, or else ``stored`` with a warning.

    The refresh continues, because it may precede the repair. It raises OperationError only if Pulumi was told to prove
    that nothing has changed. Nobody expects a held node to answer. ``warned`` collects the subjects that have had
    their warning, because several resources read the same node.
    """
    consequence = f"{subject} was not refreshed, so drift may go unnoticed"
    if isinstance(answer, Unknown) and not is_held:
        if is_enabled("--expect-no-changes"):
            raise OperationError(
                f"{subject} was not refreshed, so --expect-no-changes cannot pass: {answer.seen}; {answer.hint}"
            )
        send(ProgramReport(unrefreshed=[subject]))
    if isinstance(answer, Unknown) and warned is not None:
        if subject in warned:
            return stored
        warned.add(subject)
    return assume(answer, stored, report, consequence)


_MAX_CONCURRENT = 50
_BEHIND_GATEWAY = "it does not answer through the gateway"
_WITHOUT_PORTS = (
    "; this run has opened no port for its refresh, but `talos-stacks up --refresh` and `talos-stacks preview"
    " --refresh` do (docs/how-to/remote-access.md#gateway-ports)"
)


async def release(
    machine: NodeRef, credentials: Credentials, *, wait_options: WaitOptions = QUICK_PROBE, stack: str = ""
) -> dict[str, str] | Unknown:
    """Return a node's version and schematic; nothing if it is in maintenance mode."""
    async with wait_options.client_pool(credentials) as client_pool:
        try:
            client = await client_pool.client(machine)
            return {"version": release_of((await client.version()).tag), "schematic": await client.schematic()}
        except TalosError as error:
            return {} if await in_maintenance(client_pool, machine) else _unanswered(machine, error, stack)


async def kubernetes_nodes(
    control_planes: Sequence[NodeRef], credentials: Credentials, report: Report
) -> dict[str, Node] | None:
    """Return all Nodes by address, which show the interrupted upgrades, or else None with a warning."""
    return or_stored(await nodes_by_address(control_planes, credentials), None, "the list of Nodes", report)


async def membership(
    spec: Membership, credentials: Credentials, *, wait_options: WaitOptions = QUICK_PROBE, stack: str = ""
) -> dict[str, str] | Unknown:
    """Return the outputs that show how a membership has ended, or none if it is intact."""
    name = spec.machine.name
    async with wait_options.client_pool(credentials) as client_pool:
        try:
            client = await client_pool.client(spec.machine)
            status = await client.machine_status()
            # From 1.15, a node finishes its boot before it has joined etcd.
            is_joining = spec.is_control_plane and (await read_local_etcd(client)).awaits_bootstrap
        except TalosError as error:
            if await in_maintenance(client_pool, spec.machine):
                if may_reconfigure(name) or await _was_removed(spec, client_pool, wait_options) is True:
                    return {"stage": MAINTENANCE}
                return Unknown(f"it {UNVERIFIED}, so it is left alone; {reconfigure_hint(name)}", "check its console")
            if client_pool.has_kubeadm_credentials:
                node = await MachineNode(spec, client_pool, wait_options).try_read(wait_options)
                if not isinstance(node, Unknown) and node and node.is_foreign:
                    return {"stage": KUBEADM}
            return _unanswered(spec.machine, error, stack)
        if not spec.is_control_plane or is_joining or status.stage is not Stage.RUNNING:
            return {}
        is_member = await EtcdMembership(spec, client_pool, wait_options).is_member()
        if is_member is None:
            return Unknown("no control plane returns etcd's member list", "see `talos-stacks etcd status`")
        return {} if is_member else {"etcd": REMOVED}


def _unanswered(machine: NodeRef, error: TalosError, stack: str) -> Unknown:
    if address_map.lookup(machine.address, TALOS_API_PORT):
        reason = _BEHIND_GATEWAY if stack in stacks_with_open_ports() else _BEHIND_GATEWAY + _WITHOUT_PORTS
        return Unknown(reason, error.hint or "check the node's console")
    return Unknown.from_error(error)


async def _was_removed(spec: Membership, client_pool: ClientPool, wait_options: WaitOptions) -> bool | Unknown:
    """Return whether the control planes confirm what `talos-stacks reset` leaves: no Node and no etcd member."""
    try:
        node = await MachineNode(spec, client_pool, wait_options).read()
    except (NotReady, KubernetesError) as error:
        return Unknown.from_error(error)
    if node is not None:
        return node.is_foreign
    return not spec.is_control_plane or await EtcdMembership(spec, client_pool, wait_options).is_member() is False


async def kubernetes(state: Values, call: Call) -> list[dict[str, Any]]:
    """Return the nodes of a Kubernetes resource with their configured images. An unreachable node keeps its state."""
    last = {entry["node"]: entry["images"] for entry in state["outputs"]["nodes"]}
    slots = asyncio.Semaphore(_MAX_CONCURRENT)

    async def read_node(node: Mapping[str, Any], member: NodeImages) -> dict[str, Any]:
        async with slots:
            answer = await _images(client_pool, member, call.stack)
        live = or_stored(answer, {}, node["node"], call.report, is_held=bool(node.get(HOLD)), warned=call.warned)
        return {**node, "images": live or last.get(node["node"], member.images)}

    async with QUICK_PROBE.client_pool(call.credentials) as client_pool:
        return await all_of(map(read_node, state["nodes"], KubernetesTarget.of(state).members, strict=False))


async def _images(client_pool: ClientPool, member: NodeImages, stack: str) -> Mapping[str, str] | Unknown:
    try:
        configured = images(await (await client_pool.client(member.machine)).machine_configuration())
    except TalosError as error:
        return {} if await in_maintenance(client_pool, member.machine) else _unanswered(member.machine, error, stack)
    return {name: configured.get(name, "") for name in member.images}


async def manifests(spec: Manifests, credentials: Credentials) -> dict[str, Any] | Unknown:
    """Return the ``drift`` output, by object or node."""
    control_planes, written = spec.control_planes, secret_references(spec)
    try:
        async with QUICK_PROBE.client_pool(credentials) as client_pool:
            desired = await read_desired_manifests(spec, client_pool, QUICK_PROBE)
            drift = dict.fromkeys(desired.staged, STAGED)
            if desired.manifests:
                api = await ready_api(client_pool, control_planes, control_planes[-1], QUICK_PROBE)
                applying = Applier(api, inventory_name=desired.inventory_name, dry_run=True)
                released = await Released.read(api, spec, desired)
                drift |= dict.fromkeys(map(str, released.inventoried), INVENTORIED)
                resolved = await applying.resolve(released.others, written)
                drift |= _drift(await applying.run(resolved))
                kept = {*resolved, *written, *released.references}
                pruner = Pruner(api, applying.objects, kept, desired.pruned_inventories)
                drift |= dict.fromkeys(map(str, await pruner.dry_run()), UNLISTED)
    except (NotReady, TalosError, CredentialsError, KubernetesError) as error:
        return Unknown.from_error(error)
    return {"drift": drift or None}


async def secrets(spec: Secrets, credentials: Credentials) -> dict[str, Any] | Unknown:
    """Return the ``drift`` output, by Secret."""
    try:
        async with QUICK_PROBE.client_pool(credentials) as client_pool:
            api = await ready_api(client_pool, spec.control_planes, spec.control_planes[-1], QUICK_PROBE)
            applying = Applier(api, inventory_name=ownership.SECRETS_INVENTORY, dry_run=True)
            removed = await find_removed_secrets(spec, applying, client_pool)
            resolved = await applying.resolve({"": spec.objects}, removed)
            inventory = await ownership.read_inventory(api, ownership.SECRETS_INVENTORY)
            untracked = resolved.keys() - inventory  # as in an older etcd snapshot
            drift = dict.fromkeys(map(str, untracked), "is not in the inventory") | _drift(await applying.run(resolved))
    except (NotReady, TalosError, CredentialsError, KubernetesError) as error:
        return Unknown.from_error(error)
    return {"drift": drift or None}


def _drift(outcome: Outcome) -> dict[str, str]:
    return {str(reference): description for reference, description in (outcome.changed | outcome.rejected).items()}
