"""Which volume each disk of a VM gets. The source is proxmoxtf/resource/vm/disk in bpg/terraform-provider-proxmox."""

from talos_stacks.simulator.fake_providers.proxmoxve import volumes
from talos_stacks.simulator.fake_providers.proxmoxve.volumes import PATH, Entry
from talos_stacks.simulator.fake_providers.resource import get
from talos_stacks.simulator.fake_providers.values import UNKNOWN, Properties, Value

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


def plan(state: Properties | None, disks: Value) -> Value:
    """Return the disks with their computed volumes. schema.go makes them a list, so a volume stays at its position."""
    if not isinstance(disks, list):
        return disks
    before = get(state, "disks", default=[])
    paths = [disk.get(PATH) if disk.get("interface") else UNKNOWN for disk in before] + [UNKNOWN] * len(disks)
    return [
        {PATH: path, **disk} if path and disk.get("interface") else disk
        for disk, path in zip(disks, paths, strict=False)
    ]


def create(vm: Properties) -> list[Properties]:
    """Return the disks of a new VM."""
    stored: Entry = {"has": {"vmId": vm["vmId"], "disks": []}}
    for planned in get(vm, "disks", default=[]):
        stored["has"]["disks"].append(_with_volume(stored, planned))
    return list(stored["has"]["disks"])


def write(stored: Entry, disks: list[Properties]) -> bool:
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


def moves(stored: Entry, state: Properties, planned: Properties) -> dict[str, str]:
    """Return the new datastore by interface. The provider compares with its state, and accepts a repeated move."""
    before = {disk["interface"]: disk.get("datastoreId") for disk in get(state, "disks", default=[])}
    current = volumes.attached(stored)
    found = {}
    for disk in get(planned, "disks", default=[]):
        interface, datastore = disk["interface"], disk.get("datastoreId")
        if before.get(interface, datastore) != datastore and current[interface].get("datastoreId") != datastore:
            found[interface] = datastore
    return found


def grow(stored: Entry, disks: list[Properties]) -> None:
    """Grow the disks. ``vmRefreshPendingDiskConfig`` then gives a pending entry the new size too."""
    current = volumes.attached(stored)
    for planned in disks:
        interface, size = planned["interface"], planned.get("size", 0)
        if size > current[interface].get("size", size):
            current[interface]["size"] = size
            stored.get("pending", {}).get(interface, {})["size"] = size


def read(state: Properties, current: list[Properties]) -> list[Properties]:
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


def imported(current: list[Properties]) -> list[Properties]:
    """Return all disks, as an import reads them."""
    return [{**_READ_DEFAULTS, **disk} for disk in current]


def _with_volume(stored: Entry, planned: Properties) -> Properties:
    disk = _as_read(planned)
    if disk.get(PATH) is UNKNOWN:
        disk[PATH] = volumes.allocate(stored, disk["datastoreId"], disk["fileFormat"])
    return disk


def _as_read(disk: Properties) -> Properties:
    has_limit = any(get(disk, "speed", default={}).values())  # ``Read`` reports no block without a limit
    return {**disk, "speed": disk["speed"] if has_limit else None, "fileFormat": disk.get("fileFormat", "raw")}
