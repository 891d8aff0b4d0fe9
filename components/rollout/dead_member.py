"""A control plane that retires leaves at the end of a run. If it is dead, every gate would wait for its member."""

import pulumi

from talos_stacks.clients.talos import Credentials, NotReady, TalosError
from talos_stacks.clients.talos.conditions import ANSWERS
from talos_stacks.clients.talos.polling import Patience, label, not_ready
from talos_stacks.lifecycle.node import spec as machine
from talos_stacks.topology import Node, Topology

from ..resources.node import control_planes, task


async def remove_dead_member(topology: Topology, node: Node, credentials: Credentials) -> None:
    """Take the member of a control plane that retires out of etcd now, if the machine is silent.

    The rest of its end stays where it is. Where the arithmetic refuses, that is a warning: a change of this run may be
    what mends the others.
    """
    from talos_stacks.lifecycle.node.etcd_member import EtcdSeat
    from talos_stacks.lifecycle.node_removal.run import silence  # a preview asks no machine

    patience = Patience(timeout=silence(topology.rollout.timeout))
    leaving = machine.Task(**machine.task(task(topology, node, control_planes(topology.controlplanes))))
    async with patience.fleet(credentials) as fleet:
        seat = EtcdSeat(leaving, fleet, patience)
        if not await seat.taken() or not await not_ready([(node, [ANSWERS])], credentials, patience=patience):
            return
        pulumi.log.info(f"{label(node)}: retires and does not answer, so it leaves etcd before anything changes")
        try:
            await seat.be_removed()
        except (NotReady, TalosError) as error:
            pulumi.log.warn(f"{error}; it stays a member for now")
