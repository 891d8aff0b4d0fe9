"""Machines that have moved to Talos, as the state has it, and are kubeadm's again: the living cluster is asked."""

from collections.abc import Sequence

from talos_stacks.clients.kubernetes import KubernetesError, nodes
from talos_stacks.clients.talos import Credentials, NotReady
from talos_stacks.clients.talos.polling import Patience
from talos_stacks.lifecycle.node.kubernetes_node import ready_api
from talos_stacks.lifecycle.node.spec import Machine
from talos_stacks.topology import KubeadmNode, Node

from ..plan import refuse

_LOOK = Patience(timeout=60)
"""The control planes share the time, and a slow one must have enough of it."""


async def refuse_gone_back(
    gone: Sequence[KubeadmNode], planes: Sequence[Node | KubeadmNode], credentials: Credentials
) -> None:
    """Raise ``pulumi.RunError`` for each of the machines that is there again: a node is not what the state says then.

    Where no API is ready, nothing is known, and nothing held up.
    """
    machines = [Machine.of(each) for each in planes]
    try:
        async with _LOOK.fleet(credentials) as fleet:
            client = await ready_api(fleet, machines, machines[0], _LOOK)
            there = [each for each in await nodes.nodes(client) if each.is_foreign]
    except (NotReady, KubernetesError):
        return
    if back := [old for old in gone if any(each.is_at(str(old.address), old.name) for each in there)]:
        cure = (
            "`pulumi up --refresh` sees who went back, and goes on from there (docs/kubeadm.md, Going back); if one was"
            " only switched on again, switch it off and delete its Node"
        )
        raise refuse(
            f"{old.name} ({old.address}) is kubeadm's again, and has moved by the state: {cure}" for old in back
        )
