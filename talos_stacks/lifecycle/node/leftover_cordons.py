"""Remove the cordons and markers that an interrupted or failed run left on Nodes."""

import contextlib
from collections.abc import AsyncIterator, Collection, Sequence
from enum import Enum, auto

from talos_stacks.clients.kubernetes import Client, KubernetesError, Node, nodes
from talos_stacks.clients.talos import Credentials, NotReady
from talos_stacks.core import progress
from talos_stacks.lifecycle.health.conditions import BOOTED
from talos_stacks.lifecycle.health.polling import QUICK_PROBE, Report, warn
from talos_stacks.lifecycle.node.annotations import (
    COMMAND,
    CORDON,
    command_annotation,
    command_marker_in,
    marker_in,
    recorded_disks_in,
)
from talos_stacks.lifecycle.node.kubernetes_node import any_api, lift_own_cordon
from talos_stacks.lifecycle.node.spec import NodeRef


class Occasion(Enum):
    """When leftover cordons are removed."""

    BEFORE_UPDATE = auto()
    """Other drains may need the healthy nodes. Those that are down or being upgraded are left to the update."""
    AFTER_UPDATE = auto()
    """A node that is down is uncordoned too, because nothing would do that later. It gets no pods until it is ready."""
    RECOVERY = auto()
    """The interrupted command can still be resumed."""


async def remove_leftover_cordons(
    addresses: Collection[str],
    control_planes: Sequence[NodeRef],
    credentials: Credentials,
    report: Report,
    occasion: Occasion = Occasion.AFTER_UPDATE,
) -> bool:
    """Uncordon the Nodes at these addresses that have our cordon. Return False if Kubernetes is unreachable.

    The caller must hold the stack's lock.
    """
    try:
        async with any_api(control_planes, credentials) as api:
            for node in await nodes.nodes(api):
                own = node.addresses.intersection(addresses)
                if own and not node.is_foreign:  # A kubeadm machine can have its successor's address.
                    await _clean_up(api, node, NodeRef(node.name, min(own)), credentials, report, occasion)
    except NotReady, KubernetesError:
        return False
    return True


def has_leftover(node: Node) -> bool:
    """Return whether a Node has anything that `remove_leftover_cordons` may remove."""
    return CORDON in node.annotations or COMMAND in node.annotations


async def _clean_up(
    api: Client, node: Node, machine: NodeRef, credentials: Credentials, report: Report, occasion: Occasion
) -> None:
    if occasion is Occasion.AFTER_UPDATE and COMMAND in node.annotations:
        await _remove_marker(api, node)  # A config staged since then needs a new reboot.
    upgrade = marker_in(node.annotations)
    if CORDON not in node.annotations or (upgrade and occasion is Occasion.BEFORE_UPDATE):
        return
    if upgrade and occasion is Occasion.RECOVERY:  # An update names all open records at its end.
        warn(report, f"{node.name}: a Talos upgrade is unfinished; `talos-stacks up` finishes it")
    needs_health = bool(upgrade) or occasion is not Occasion.AFTER_UPDATE
    if needs_health and not (node.ready and await _is_running(machine, credentials)):
        if occasion is not Occasion.BEFORE_UPDATE:
            warn(report, f"{node.name}: stays cordoned, because it is not ready; run `talos-stacks up` once it is")
    elif await lift_own_cordon(api, node):
        report(progress.notice(node.name, "removed the cordon that an earlier run left"))


async def _remove_marker(api: Client, node: Node) -> None:
    await nodes.annotate(api, node.name, command_annotation(None, recorded_disks_in(node.annotations)))


async def _is_running(machine: NodeRef, credentials: Credentials) -> bool:
    """Ask Talos, because a Node stays ready for a while after its machine has gone down."""
    async with QUICK_PROBE.client_pool(credentials) as client_pool:
        return await BOOTED.unmet(client_pool, machine) is None


@contextlib.asynccontextmanager
async def forgetting_command(
    command: str, control_planes: Sequence[NodeRef], credentials: Credentials
) -> AsyncIterator[None]:
    """Remove a command's markers when it succeeds or fails. Only an interruption leaves them, for its next run."""

    async def forget() -> None:
        with contextlib.suppress(NotReady, KubernetesError):
            async with any_api(control_planes, credentials) as api:
                for node in await nodes.nodes(api):
                    marker = command_marker_in(node.annotations)
                    if marker and marker.command == command:
                        await _remove_marker(api, node)

    try:
        yield
    except Exception:
        await forget()
        raise
    await forget()
