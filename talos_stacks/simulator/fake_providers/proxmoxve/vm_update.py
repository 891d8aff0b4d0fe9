"""Change a VM: by replacement, reboot or live update, with which volume for each disk, and in which order.

As in ``vmUpdate`` of the real provider, network devices, names and tags change live, and a disk is added, detached and
grown live. Any change to the memory, the CPU or the guest agent's settings powers the VM off.
"""

from talos_stacks.simulator.fake_providers.proxmoxve import power, store, vm_state, volumes
from talos_stacks.simulator.fake_providers.proxmoxve.site import ApiError
from talos_stacks.simulator.fake_providers.proxmoxve.volumes import PATH, Entry
from talos_stacks.simulator.fake_providers.resource import ProviderError, get
from talos_stacks.simulator.fake_providers.store import State
from talos_stacks.simulator.fake_providers.values import UNKNOWN, Properties, Value, changed_properties

_LIVE = frozenset(
    {"description", "onBoot", "tags", "name", "protection", "networkDevices", "smbios", "startup", "poolId"}
    | {"hookScriptFileId", "hotplug", "migrate", "nodeName", "macAddresses", "purgeOnDestroy", "stopOnDestroy"}
    | {"deleteUnreferencedDisksOnDestroy", "reboot", "rebootAfterUpdate", "started", "template", "ipv4Addresses"}
    | {"ipv6Addresses", "networkInterfaceNames", "timeoutClone", "timeoutCreate", "timeoutMigrate", "timeoutMoveDisk"}
    | {"timeoutReboot", "timeoutShutdownVm", "timeoutStartVm", "timeoutStopVm"}
)
_CLOUD_INIT_FILES = ("vendorDataFileId", "userDataFileId", "networkDataFileId", "metaDataFileId", "type")

_READ_DEFAULTS = {
    "aio": "io_uring",
    "backup": True,
    "cache": "none",
    "discard": "ignore",
    "fileFormat": "raw",
    "iothread": False,
    "replicate": True,
    "serial": "",
    "ssd": False,
}
"""What ``Read`` in disk.go reports for an option that a disk's entry lacks."""
_NOT_WRITTEN = ("datastoreId", PATH, "size", "fileFormat")
"""What ``Update`` in disk.go leaves as it is in the entry of an existing disk."""

_SNAPSHOT_DRIVES = ("efiDisk", "tpmState")
"""The other drives that the provider moves. It creates a cloud-init drive again instead."""


def replacements(state: Properties, planned: Properties, changed: list[str]) -> list[str]:
    """Return the changed properties that replace the VM."""
    names: set[str] = {"vmId", "clone", "amdSev"} & set(changed)
    if "nodeName" in changed and planned.get("migrate") is not True:
        names.add("nodeName")
    if any(get(state, "initialization", name) != get(planned, "initialization", name) for name in _CLOUD_INIT_FILES):
        names.add("initialization")
    if _both_differ(state, planned, "tpmState", "version"):
        names.add("tpmState")
    if _both_differ(state, planned, "efiDisk", "type"):
        names.add("efiDisk")
    before, after = _disks(state), _disks(planned)
    if any(before[name].get("fileId") != after[name].get("fileId") for name in before.keys() & after.keys()):
        names.add("disks")
    return [name for name in changed if name in names]


def needs_reboot(changed: list[str]) -> list[str]:
    """Return the changed properties that take effect only after a reboot. ``_write`` decides for the disks."""
    return sorted(name for name in changed if name not in _LIVE and name != "disks")


def check_update(state: Properties, planned: Properties) -> None:
    """Raise ProviderError for a change that Proxmox VE cannot make to an existing VM."""
    if state.get("template") is True and planned.get("template") is not True:
        raise ProviderError("cannot convert a template back to a regular VM")
    before, after = _disks(state), _disks(planned)
    for interface in before.keys() & after.keys():
        old, new = before[interface].get("size", 8), after[interface].get("size", 8)
        if new < old:
            raise ProviderError(f"disk resize failed: {interface} cannot shrink from {old} to {new} GiB")


def check_host(resource_id: str, host: str | None, state_host: str) -> None:
    """Raise Proxmox VE's error if the VM is gone, or has moved to another host than the one in the Pulumi state."""
    if host != state_host:
        file = f"nodes/{state_host}/qemu-server/{resource_id}.conf"
        raise ApiError(f"Configuration file '{file}' does not exist")


def _disks(properties: Properties) -> dict[str, Properties]:
    return {str(disk.get("interface")): disk for disk in get(properties, "disks", default=[])}


def _both_differ(state: Properties, planned: Properties, *path: str) -> bool:
    old: Value = get(state, *path)
    new: Value = get(planned, *path)
    return old is not None and new is not None and old != new


def plan_disks(state: Properties | None, disks: Value) -> Value:
    """Return the disks with their computed volumes. schema.go makes them a list, so a volume stays at its position."""
    if not isinstance(disks, list):
        return disks
    before = get(state, "disks", default=[])
    paths = [disk.get(PATH) if disk.get("interface") else UNKNOWN for disk in before] + [UNKNOWN] * len(disks)
    return [
        {PATH: path, **disk} if path and disk.get("interface") else disk
        for disk, path in zip(disks, paths, strict=False)
    ]


def create_disks(vm: Properties) -> list[Properties]:
    stored: Entry = {"has": {"vmId": vm["vmId"], "disks": []}}
    for planned in get(vm, "disks", default=[]):
        stored["has"]["disks"].append(_with_volume(stored, planned))
    return list(stored["has"]["disks"])


def _write(stored: Entry, disks: list[Properties]) -> bool:
    """Write the disks' options to a VM in the state file, and return whether the provider restarts the VM for them.

    As in ``Update`` in disk.go, an interface that exists keeps its volume. A new one gets the planned volume, even if
    that is attached already, and an empty volume only if none is planned. Only ``aio`` and ``queues`` cause a restart,
    so other options can stay pending. Raises ApiError.
    """
    existing = {disk["interface"]: disk for disk in volumes.with_pending(stored)["disks"]}
    for interface in sorted(existing.keys() - {disk["interface"] for disk in disks}):
        volumes.detach(stored, interface)
    needs_restart = False
    for planned in disks:
        current = existing.get(planned["interface"])
        if current is None:
            disk = _with_volume(stored, planned)
        else:
            kept = {key: current[key] for key in _NOT_WRITTEN if key in current}
            disk = {**current, **_as_read(planned), **kept}
            needs_restart |= any((current.get(key) or None) != (disk.get(key) or None) for key in ("aio", "queues"))
        disk.pop("importFrom", None)
        volumes.configure(stored, disk, is_running=stored["running"])
    return needs_restart


def _disk_moves(stored: Entry, state: Properties, planned: Properties) -> dict[str, str]:
    """Return the new datastore by interface. The provider compares with its state, and accepts a repeated move."""
    before = {disk["interface"]: disk.get("datastoreId") for disk in get(state, "disks", default=[])}
    current = volumes.attached(stored)
    found = {}
    for disk in get(planned, "disks", default=[]):
        interface, datastore = disk["interface"], disk.get("datastoreId")
        if before.get(interface, datastore) != datastore and current[interface].get("datastoreId") != datastore:
            found[interface] = datastore
    return found


def _grow(stored: Entry, disks: list[Properties]) -> None:
    """Grow the disks. ``vmRefreshPendingDiskConfig`` then gives a pending entry the new size too."""
    current = volumes.attached(stored)
    for planned in disks:
        interface, size = planned["interface"], planned.get("size", 0)
        if size > current[interface].get("size", size):
            current[interface]["size"] = size
            stored.get("pending", {}).get(interface, {})["size"] = size


def read_disks(state: Properties, current: list[Properties]) -> list[Properties]:
    """Return the disks as ``Read`` in disk.go does: those of the state in its order, with a gap for a missing one."""
    attached = {disk["interface"]: disk for disk in current}
    disks = []
    for disk in get(state, "disks", default=[]):
        if disk["interface"] in attached:
            defaults = {key: value for key, value in _READ_DEFAULTS.items() if disk.get(key) is not None}
            disks.append({**disk, **defaults, **attached[disk["interface"]]})
        else:
            disks.append({"interface": ""})
    return disks


def imported_disks(current: list[Properties]) -> list[Properties]:
    return [{**_READ_DEFAULTS, **disk} for disk in current]


def _with_volume(stored: Entry, planned: Properties) -> Properties:
    disk = _as_read(planned)
    if disk.get(PATH) is UNKNOWN:
        disk[PATH] = volumes.allocate(stored, disk["datastoreId"], disk["fileFormat"])
    return disk


def _as_read(disk: Properties) -> Properties:
    has_limit = any(get(disk, "speed", default={}).values())  # ``Read`` reports no block without a limit
    return {**disk, "speed": disk["speed"] if has_limit else None, "fileFormat": disk.get("fileFormat", "raw")}


class VmUpdate:
    """One update. ``site`` is the content of the state file, and ``state`` is the provider's. Raises ProviderError."""

    def __init__(self, site: State, number: str, state: Properties, vm: Properties) -> None:
        self._site, self._number, self._state, self._vm = site, number, state, vm
        self._stored = site["vms"][number]
        self._changed = changed_properties(state, vm)
        self.reboot_reasons = needs_reboot(self._changed)
        self.has_stopped = False
        """Whether the update has stopped the VM at some point."""

    def write_configuration(self, *, changes_disks: bool) -> None:
        """Send the new configuration. Proxmox VE takes all of it, or nothing."""
        stored, vm = self._stored, self._vm
        store.check_unlocked(stored)
        store.check_idle(stored)
        if stored["running"]:
            vm_state.check_bridges(vm)  # A network device is plugged in at once, in ``tap_plug``.
        if changes_disks and _write(stored, get(vm, "disks", default=[])):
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
        moves = _disk_moves(stored, self._state, vm) if changes_disks else {}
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
            _grow(stored, get(vm, "disks", default=[]))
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
