"""The address that keepalived keeps on one of the old control planes."""

import asyncio
from collections.abc import Iterator, Sequence

from talos_stacks.simulator.kubeadm.machine import KubeadmMachine
from talos_stacks.simulator.machine.environment import MachineWorld
from talos_stacks.simulator.machine.invariants import TWO_OWNERS

OFF = "keepalived-off"
"""The fault of a machine on which somebody has stopped it."""
_BEAT = 0.5  # real seconds


async def keepalived(ip: str, machines: Sequence[KubeadmMachine], world: MachineWorld) -> None:
    """Keep an address on the first machine whose API server answers, until cancelled; it stays where it works.

    It knows nothing of Talos's election. Where both want the address, packets go to either: that is a violation.
    """
    holder: KubeadmMachine | None = None
    told = False
    while True:
        able = [machine for machine in machines if machine.plane and machine.plane.running and not machine.fault(OFF)]
        if holder and holder not in able:
            if holder.plane:
                holder.plane.release(ip)
            holder.record("vip-released", ip=ip)
            holder = None
        if able and not holder and able[0].plane and await able[0].plane.hold(ip):
            holder = able[0]
            holder.record("vip-taken", ip=ip)
        rival = next(_wanted_by(ip, world), "") if holder else ""
        if holder and rival and not told:
            world.journal.violation(TWO_OWNERS, rival, ip=ip, other=holder.name)
        told = bool(rival)
        await asyncio.sleep(_BEAT)


def _wanted_by(ip: str, world: MachineWorld) -> Iterator[str]:
    """The Talos machines that would take the address: etcd elects one of those whose member is healthy."""
    for machine in world.machines.values():
        session = machine.session
        if session and session.etcd and session.etcd.healthy and any(vip.ip == ip for vip in session.vips):
            yield machine.name
