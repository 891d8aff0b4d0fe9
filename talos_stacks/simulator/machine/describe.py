"""The status of a machine, as the lab reports it."""

from typing import Any

from talos_stacks.simulator.machine.boot_session import BootSession
from talos_stacks.simulator.machine.machine_state import MachineState
from talos_stacks.simulator.machine.settings import Settings


def describe(machine: MachineState, session: BootSession | None) -> dict[str, Any]:
    """Return the status as plain data without secrets. ``session`` is None while Talos is not running."""
    entry = session.entry if session else machine.next_entry
    settings = session.settings if session else Settings(())
    etcd = session.etcd if session else None
    return {
        "uuid": machine.hardware.uuid,
        "name": machine.name,
        "address": session.address if session else machine.hardware.address,
        "mac": machine.hardware.mac,
        "platform": machine.hardware.platform,
        "stage": session.stage if session else machine.stage,
        "role": settings.role if settings.complete else "",
        "hostname": session.hostname if session else "",
        "cluster": settings.cluster_name if settings.complete else "",
        "installed": machine.disk.installed,
        "talos": entry.version,
        "schematic": entry.schematic,
        "etcd": {"state": etcd.state, "healthy": etcd.healthy, "member": f"{machine.member:016x}"} if etcd else None,
        "joined": bool(session and session.kubelet.joined),
        "vips": [vip.ip for vip in session.vips if vip.held] if session else [],
        "faults": machine.simulation.faults.active(machine.name),
    }
