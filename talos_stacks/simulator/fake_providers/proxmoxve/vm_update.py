"""Change a VM in the state file in the order of ``vmUpdate``. What is done before an error stays done."""

from talos_stacks.simulator.fake_providers.proxmoxve import power, tasks, vm_changes, vm_disks, vm_state, volumes
from talos_stacks.simulator.fake_providers.resource import get
from talos_stacks.simulator.fake_providers.store import State
from talos_stacks.simulator.fake_providers.values import Properties, changed_properties

_SNAPSHOT_DRIVES = ("efiDisk", "tpmState")
"""The other drives that the provider moves. It creates a cloud-init drive again instead."""


class VmUpdate:
    """One update. ``site`` is the content of the state file, and ``state`` is the provider's. Raises ProviderError."""

    def __init__(self, site: State, number: str, state: Properties, vm: Properties) -> None:
        self._site, self._number, self._state, self._vm = site, number, state, vm
        self._stored = site["vms"][number]
        self._changed = changed_properties(state, vm)
        self.reboot_reasons = vm_changes.needs_reboot(self._changed)
        self.has_stopped = False
        """Whether the update has stopped the VM at some point."""

    def write_configuration(self, *, changes_disks: bool) -> None:
        """Send the new configuration. Proxmox VE takes all of it, or nothing."""
        stored, vm = self._stored, self._vm
        tasks.check_unlocked(stored)
        tasks.check_idle(stored)
        if stored["running"]:
            vm_state.check_bridges(vm)  # A network device is plugged in at once, in ``tap_plug``.
        if changes_disks and vm_disks.write(stored, get(vm, "disks", default=[])):
            self.reboot_reasons.append("disks")
        sent = {name: vm.get(name) for name in (*self._changed, "nodeName", "started", "name") if name != "disks"}
        for name in self._moved_drives():
            del sent[name]
        for name in sent:
            stored.get("pending", {}).pop(name, None)
        entry = vm_state.store_entry({**stored["has"], **sent})
        stored |= {name: entry[name] for name in ("name", "pool", "mappings", "has")}
        if not stored["running"]:
            volumes.apply_pending(stored)

    def finish(self, *, changes_disks: bool) -> None:
        """Move and grow the disks, and stop and start the VM as they and the new configuration require."""
        stored, vm = self._stored, self._vm
        moves = vm_disks.moves(stored, self._state, vm) if changes_disks else {}
        if moves or self._moved_drives():
            self._stop()
        for interface, datastore in moves.items():
            volumes.check_move(stored, interface, datastore)
            volumes.check_exists(stored, volumes.attached(stored)[interface])
            volumes.move(stored, interface, datastore)
        for name in self._moved_drives():
            volumes.check_no_snapshot(stored)
            stored["has"][name] = vm[name]
        if not vm["started"] or vm.get("template") or (self.reboot_reasons and vm["rebootAfterUpdate"]):
            self._stop()
        if changes_disks:
            vm_disks.grow(stored, get(vm, "disks", default=[]))
        if vm["started"] and not vm.get("template") and not stored["running"]:
            if power.is_ha_managed(stored):
                power.request_ha_start(stored)
            power.start(self._site, self._number)

    def _moved_drives(self) -> list[str]:
        moved = []
        for name in _SNAPSHOT_DRIVES:
            old, new = get(self._stored["has"], name, "datastoreId"), get(self._vm, name, "datastoreId")
            if name in self._changed and old and new and old != new:
                moved.append(name)
        return moved

    def _stop(self) -> None:
        if self._stored["running"]:
            if power.is_ha_managed(self._stored):
                power.request_ha_stop(self._stored)
            power.stop(self._stored)
            self.has_stopped = True
