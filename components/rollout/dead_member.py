"""Remove the etcd member of a dead, retiring control plane at the start of an update.

A retiring node is otherwise removed last, and every health gate would wait for its member until then.
"""

import pulumi

from talos_stacks.clients.talos import Credentials, NotReady, TalosError
from talos_stacks.health.conditions import API_RESPONDS
from talos_stacks.health.polling import WaitOptions, label, not_ready
from talos_stacks.lifecycle.node.spec import Task
from talos_stacks.lifecycle.node.task_inputs import task_fields
from talos_stacks.topology import Node, Topology


async def remove_dead_member(topology: Topology, node: Node, credentials: Credentials) -> None:
    """Remove the node from etcd if it does not respond. The rest of its removal still runs at the end of the update.

    A failed quorum check is only a warning, because a change in this update may repair the other members.
    """
    from talos_stacks.lifecycle.node.etcd_member import EtcdMembership  # not needed in a preview
    from talos_stacks.lifecycle.node_removal.run import dead_after

    wait_options = WaitOptions(timeout=dead_after(topology.rollout.timeout), report=pulumi.log.info)
    async with wait_options.client_pool(credentials) as client_pool:
        member = EtcdMembership(Task(**task_fields(topology, node, topology.controlplanes)), client_pool, wait_options)
        if not await member.is_member() or not await not_ready(
            [(node, [API_RESPONDS])], credentials, wait_options=wait_options
        ):
            return
        pulumi.log.info(f"{label(node)}: is retiring and does not respond, so its etcd member is removed first")
        try:
            await member.force_remove()
        except (NotReady, TalosError) as error:
            pulumi.log.warn(f"{error}; {node.name} remains an etcd member for now")
