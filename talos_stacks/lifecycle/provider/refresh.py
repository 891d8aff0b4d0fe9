"""What a refresh sees of each resource. Nothing is changed to see it, and what does not answer keeps its record."""

import asyncio
from collections.abc import Mapping, Sequence
from typing import Any

from talos_stacks.clients.kubernetes import KubernetesError
from talos_stacks.clients.talos import Credentials, CredentialsError, NotReady, TalosError
from talos_stacks.clients.talos.conditions import in_maintenance
from talos_stacks.clients.talos.kubernetes_images import images
from talos_stacks.clients.talos.models import Stage
from talos_stacks.clients.talos.polling import Patience
from talos_stacks.clients.talos.pool import Fleet
from talos_stacks.lifecycle.kubernetes_upgrade.spec import Kubernetes, Member
from talos_stacks.lifecycle.manifests.apply import Applying
from talos_stacks.lifecycle.manifests.desired import listing
from talos_stacks.lifecycle.manifests.prune import Pruning
from talos_stacks.lifecycle.manifests.spec import STAGED, UNLISTED, Manifests
from talos_stacks.lifecycle.node.etcd_member import EtcdSeat
from talos_stacks.lifecycle.node.kubernetes_node import MachineNode, ready_api
from talos_stacks.lifecycle.node.spec import MAINTENANCE, Machine
from talos_stacks.lifecycle.node_removal.spec import KUBEADM, REMOVED, Membership

_LOOK = Patience(timeout=10)
_AT_ONCE = 50


async def release(machine: Machine, credentials: Credentials, *, patience: Patience = _LOOK) -> dict[str, str]:
    """Return version and schematic, or that it waits for a configuration; nothing where it does not say."""
    async with patience.fleet(credentials) as fleet:
        try:
            client = await fleet.client(machine)
            return {"version": (await client.version()).tag, "schematic": await client.schematic()}
        except TalosError:
            return {"stage": MAINTENANCE} if await in_maintenance(fleet, machine) else {}


async def membership(of: Membership, credentials: Credentials, *, patience: Patience = _LOOK) -> dict[str, str] | None:
    """Return in which way a membership ended; nothing where it did not, None where that is not known."""
    async with patience.fleet(credentials) as fleet:
        try:
            status = await (await fleet.client(of.machine)).machine_status()
        except TalosError:
            if await in_maintenance(fleet, of.machine):
                return {"stage": MAINTENANCE}
            return {"stage": KUBEADM} if fleet.opens_kubeadm and await _is_foreign(of, fleet, patience) else None
        if not of.is_control_plane or status.stage is not Stage.RUNNING:
            return {}
        taken = await EtcdSeat(of, fleet, patience).taken()
        return None if taken is None else {} if taken else {"etcd": REMOVED}


async def _is_foreign(of: Membership, fleet: Fleet, patience: Patience) -> bool:
    try:
        node = await MachineNode(of, fleet, patience).read()
    except (NotReady, KubernetesError):
        return False
    return node is not None and node.is_foreign


async def kubernetes(
    nodes: Sequence[Mapping[str, Any]], of: Kubernetes, credentials: Credentials, seen: Sequence[Mapping[str, Any]] = ()
) -> list[dict[str, Any]]:
    """Return the nodes with the images that their machines are configured with, or were last ``seen`` with."""
    last = {each["node"]: each["images"] for each in seen}
    slots = asyncio.Semaphore(_AT_ONCE)

    async def one(node: Mapping[str, Any], member: Member) -> dict[str, Any]:
        async with slots:
            return {**node, "images": await _images(fleet, member) or last.get(node["node"], member.images)}

    async with _LOOK.fleet(credentials) as fleet:
        return list(await asyncio.gather(*map(one, nodes, of.members)))


async def _images(fleet: Fleet, member: Member) -> Mapping[str, str]:
    try:
        found = images(await (await fleet.client(member.machine)).machine_configuration())
    except TalosError:
        return {}
    return {name: found.get(name, "") for name in member.images}


async def manifests(of: Manifests, credentials: Credentials) -> dict[str, Any]:
    """Return ``drift``, by object or machine; nothing at all where that cannot be seen."""
    planes = of.control_planes
    try:
        async with _LOOK.fleet(credentials) as fleet:
            found = await listing(of, fleet, _LOOK)
            drift = dict.fromkeys(found.staged, STAGED)
            if found.manifests:
                api = await ready_api(fleet, planes, planes[-1], _LOOK)
                applying = Applying(api, inventoried=found.prunes, dry_run=True)
                wanted = await applying.wanted(found.manifests)
                outcome = await applying.run(wanted)
                drift |= {str(each): how for each, how in (outcome.changed | outcome.refused).items()}
                if found.prunes:
                    drift |= dict.fromkeys(map(str, await Pruning(api, applying.objects, wanted).look()), UNLISTED)
    except (NotReady, TalosError, CredentialsError, KubernetesError):
        return {}
    return {"drift": drift or None}
