"""Read the live state of each resource for a refresh. Nothing is changed, and unreachable nodes keep their state."""

import asyncio
import os
from collections.abc import Mapping, Sequence
from typing import Any

from talos_stacks import progress
from talos_stacks.clients.kubernetes import KubernetesError, inventory
from talos_stacks.clients.talos import Credentials, CredentialsError, NotReady, TalosError, address_map
from talos_stacks.clients.talos.kubernetes_images import images
from talos_stacks.clients.talos.models import Stage
from talos_stacks.clients.talos.pool import ClientPool
from talos_stacks.health.conditions import in_maintenance
from talos_stacks.health.polling import Report, WaitOptions, warn
from talos_stacks.health.probes import QUICK_PROBE
from talos_stacks.health.reconfigure import UNVERIFIED, may_reconfigure, reconfigure_hint
from talos_stacks.internal_variables import OPEN_PORTS
from talos_stacks.lifecycle.kubernetes_upgrade.spec import KubernetesTarget, NodeImages
from talos_stacks.lifecycle.manifests.apply import Applier, Outcome
from talos_stacks.lifecycle.manifests.desired import read_desired_manifests, secret_references
from talos_stacks.lifecycle.manifests.prune import Pruner
from talos_stacks.lifecycle.manifests.released import Released
from talos_stacks.lifecycle.manifests.secrets import find_removed_secrets
from talos_stacks.lifecycle.manifests.spec import INVENTORIED, STAGED, UNLISTED, Manifests, Secrets
from talos_stacks.lifecycle.node.etcd_member import EtcdMembership
from talos_stacks.lifecycle.node.kubernetes_node import MachineNode, ready_api
from talos_stacks.lifecycle.node.spec import MAINTENANCE, NodeRef
from talos_stacks.lifecycle.node_removal.spec import KUBEADM, REMOVED, Membership
from talos_stacks.ports import TALOS_API_PORT
from talos_stacks.releases.versions import release_of

_MAX_CONCURRENT = 50
_BEHIND_GATEWAY = "was not refreshed, because it does not answer through the gateway"
_WITHOUT_PORTS = (
    "; this run has opened no port for its refresh, but `talos-stacks up --refresh` and `talos-stacks preview"
    " --refresh` do (docs/reference/gateway-ports.md)"
)


async def release(
    machine: NodeRef, credentials: Credentials, *, wait_options: WaitOptions = QUICK_PROBE
) -> dict[str, str]:
    """Return a node's version and schematic; nothing if it is unreachable."""
    async with wait_options.client_pool(credentials) as client_pool:
        try:
            client = await client_pool.client(machine)
            return {"version": release_of((await client.version()).tag), "schematic": await client.schematic()}
        except TalosError:
            return {}


async def membership(
    spec: Membership,
    credentials: Credentials,
    report: Report = lambda _: None,
    *,
    wait_options: WaitOptions = QUICK_PROBE,
) -> dict[str, str] | None:
    """Return the outputs that show how a membership has ended: none if it is intact, and None if that is unknown."""
    async with wait_options.client_pool(credentials) as client_pool:
        try:
            status = await (await client_pool.client(spec.machine)).machine_status()
        except TalosError:
            if await in_maintenance(client_pool, spec.machine):
                if may_reconfigure(spec.machine.name) or await _was_removed(spec, client_pool, wait_options):
                    return {"stage": MAINTENANCE}
                report(
                    progress.notice(
                        spec.machine, f"{UNVERIFIED}, so it is left alone; {reconfigure_hint(spec.machine.name)}"
                    )
                )
                return None
            if client_pool.has_kubeadm_credentials and await _is_foreign(spec, client_pool, wait_options):
                return {"stage": KUBEADM}
            if address_map.lookup(spec.machine.address, TALOS_API_PORT):
                hint = "" if os.environ.get(OPEN_PORTS) else _WITHOUT_PORTS
                warn(report, f"{spec.machine.name} {_BEHIND_GATEWAY}{hint}")
            return None
        if not spec.is_control_plane or status.stage is not Stage.RUNNING:
            return {}
        is_member = await EtcdMembership(spec, client_pool, wait_options).is_member()
        return None if is_member is None else {} if is_member else {"etcd": REMOVED}


async def _was_removed(spec: Membership, client_pool: ClientPool, wait_options: WaitOptions) -> bool:
    """Return whether the control planes confirm what `talos-stacks reset` leaves: no Node and no etcd member."""
    try:
        node = await MachineNode(spec, client_pool, wait_options).read()
    except (NotReady, KubernetesError):
        return False
    if node is not None:
        return node.is_foreign
    return not spec.is_control_plane or await EtcdMembership(spec, client_pool, wait_options).is_member() is False


async def _is_foreign(spec: Membership, client_pool: ClientPool, wait_options: WaitOptions) -> bool:
    try:
        node = await MachineNode(spec, client_pool, wait_options).read()
    except (NotReady, KubernetesError):
        return False
    return node is not None and node.is_foreign


async def kubernetes(
    nodes: Sequence[Mapping[str, Any]],
    spec: KubernetesTarget,
    credentials: Credentials,
    previous: Sequence[Mapping[str, Any]] = (),
) -> list[dict[str, Any]]:
    """Return ``nodes`` with their configured images. An unreachable node keeps its state, from ``previous``."""
    last = {entry["node"]: entry["images"] for entry in previous}
    slots = asyncio.Semaphore(_MAX_CONCURRENT)

    async def read_node(node: Mapping[str, Any], member: NodeImages) -> dict[str, Any]:
        async with slots:
            return {**node, "images": await _images(client_pool, member) or last.get(node["node"], member.images)}

    async with QUICK_PROBE.client_pool(credentials) as client_pool:
        return list(await asyncio.gather(*map(read_node, nodes, spec.members)))


async def _images(client_pool: ClientPool, member: NodeImages) -> Mapping[str, str]:
    try:
        configured = images(await (await client_pool.client(member.machine)).machine_configuration())
    except TalosError:
        return {}
    return {name: configured.get(name, "") for name in member.images}


async def manifests(spec: Manifests, credentials: Credentials) -> dict[str, Any]:
    """Return the ``drift`` output, by object or node; nothing if the cluster cannot be read."""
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
    except (NotReady, TalosError, CredentialsError, KubernetesError):
        return {}
    return {"drift": drift or None}


async def secrets(spec: Secrets, credentials: Credentials) -> dict[str, Any]:
    """Return the ``drift`` output, by Secret; nothing if the cluster cannot be read."""
    try:
        async with QUICK_PROBE.client_pool(credentials) as client_pool:
            api = await ready_api(client_pool, spec.control_planes, spec.control_planes[-1], QUICK_PROBE)
            applying = Applier(api, inventory_name=inventory.SECRETS, dry_run=True)
            removed = await find_removed_secrets(spec, applying, client_pool)
            resolved = await applying.resolve({"": spec.objects}, removed)
            untracked = resolved.keys() - await inventory.read(api, inventory.SECRETS)  # as in an older etcd snapshot
            drift = dict.fromkeys(map(str, untracked), "is not in the inventory") | _drift(await applying.run(resolved))
    except (NotReady, TalosError, CredentialsError, KubernetesError):
        return {}
    return {"drift": drift or None}


def _drift(outcome: Outcome) -> dict[str, str]:
    return {str(reference): description for reference, description in (outcome.changed | outcome.rejected).items()}
