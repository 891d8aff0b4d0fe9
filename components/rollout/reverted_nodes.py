"""Detect kubeadm nodes that the state records as migrated, but that are back in the cluster."""

from collections.abc import Sequence

import pulumi

from talos_stacks.clients.kubernetes import KubernetesError, nodes
from talos_stacks.clients.talos import Credentials, NotReady
from talos_stacks.lifecycle.health.polling import WaitOptions
from talos_stacks.lifecycle.node.kubernetes_node import any_api
from talos_stacks.lifecycle.node.spec import NodeRef
from talos_stacks.topology import KubeadmNode, Node

from ..inputs.plan import validation_error

_WAIT = WaitOptions(timeout=60)
"""The control planes share this timeout, and each share must be long enough for a slow one."""
_HINT = (
    "run `talos-stacks up --refresh` to record the reverted nodes and continue from there"
    " (docs/how-to/migrate-from-kubeadm.md#go-back); if the machine was only powered on again, power it off and delete"
    " its Node"
)


async def reject_reverted_nodes(
    removed: Sequence[KubeadmNode], control_planes: Sequence[Node | KubeadmNode], credentials: Credentials
) -> None:
    """Raise ``pulumi.RunError`` if any removed node has a Node again, because the state is then out of date.

    If no API server is ready, it only warns, because the update may be the repair.
    """
    machines = [NodeRef.of(node) for node in control_planes]
    try:
        async with any_api(machines, credentials, _WAIT) as client:
            non_talos = [node for node in await nodes.nodes(client) if node.is_foreign]
    except (NotReady, KubernetesError) as error:
        pulumi.log.warn(f"cannot check whether a migrated node has gone back to kubeadm: {error}")
        return
    if reverted := [old for old in removed if any(node.is_at(str(old.address), old.name) for node in non_talos)]:
        raise validation_error(
            f"{old.name} ({old.address}) is a kubeadm node again, but the state records it as migrated: {_HINT}"
            for old in reverted
        )
