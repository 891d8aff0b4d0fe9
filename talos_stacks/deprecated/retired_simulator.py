"""The retired functions of the simulator. They are apart from ``retired``, which must load on Windows."""

from collections.abc import Mapping, Sequence

from talos_stacks.deprecated.members import warn
from talos_stacks.simulator.fake_providers.proxmoxve.vm_changes import _disks
from talos_stacks.simulator.fake_providers.values import Properties
from talos_stacks.simulator.machine.block.install_disk import selector_expression
from talos_stacks.simulator.machine.devices import Disk
from talos_stacks.simulator.machine.documents import section


def select_install_disk(install: Mapping[str, object], disks: Sequence[Disk]) -> Disk | None:
    """Return the first disk that ``machine.install.diskSelector`` allows. Deprecated: it ignores a device path."""
    warn("select_install_disk", "block.install_disk.select")
    selector = selector_expression(section(install.get("diskSelector")))
    return next((disk for disk in disks if disk.matches(selector)), None)


def may_follow_shutdown(state: Properties, planned: Properties, changed: list[str]) -> bool:
    """Return whether an update is a retry, or adds or detaches a disk. Deprecated: read the VM's power state."""
    warn("may_follow_shutdown", "proxmoxve.machines.is_running")
    return not changed or _disks(state).keys() != _disks(planned).keys()


async def apply_labels(self: object, before: object) -> None:
    """Do nothing. Deprecated: a controller keeps the labels current."""
    warn("Kubelet.apply_labels", "controllers.node_apply")
