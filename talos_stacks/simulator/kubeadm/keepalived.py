"""Simulated keepalived or kube-vip, which keeps the VIP on one of the kubeadm control plane nodes."""

import asyncio
from collections.abc import Iterator, Sequence

from talos_stacks.simulator.journal import JournalEvent
from talos_stacks.simulator.kubeadm.machine import KubeadmMachine
from talos_stacks.simulator.machine.environment import Simulation
from talos_stacks.simulator.machine.invariants import TWO_OWNERS

OFF = "keepalived-off"
"""The fault that stops keepalived on a machine."""
_STOPPED = (OFF, "kube-vip-off")
_INTERVAL = 0.5  # real seconds


async def keepalived(ip: str, machines: Sequence[KubeadmMachine], simulation: Simulation) -> None:
    """Keep the VIP on the first machine whose API server runs, until canceled. A working holder is not preempted.

    keepalived is unaware of Talos's VIP election. If both claim the VIP, packets reach either, which is a violation.
    """
    holder: KubeadmMachine | None = None
    reported = False
    while True:
        eligible = [
            machine
            for machine in machines
            if machine.control_plane and machine.control_plane.running and not any(map(machine.fault, _STOPPED))
        ]
        if holder and holder not in eligible:
            if holder.control_plane:
                holder.control_plane.release(ip)
            holder.record(JournalEvent.VIP_RELEASED, ip=ip)
            holder = None
        if eligible and not holder and eligible[0].control_plane and await eligible[0].control_plane.hold(ip):
            holder = eligible[0]
            holder.record(JournalEvent.VIP_TAKEN, ip=ip)
        rival = next(_talos_candidates(ip, simulation), "") if holder else ""
        if holder and rival and not reported:
            simulation.journal.violation(TWO_OWNERS, rival, ip=ip, other=holder.name)
        reported = bool(rival)
        await asyncio.sleep(_INTERVAL)


def _talos_candidates(ip: str, simulation: Simulation) -> Iterator[str]:
    """Yield the Talos machines that would claim the VIP. Any of them with a healthy etcd member can be elected."""
    for machine in simulation.machines.values():
        session = machine.session
        if session and session.etcd and session.etcd.healthy and any(vip.ip == ip for vip in session.vips):
            yield machine.name
