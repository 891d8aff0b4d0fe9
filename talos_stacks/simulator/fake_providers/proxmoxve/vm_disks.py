"""Which volume each disk of a VM gets. The source is proxmoxtf/resource/vm/disk in bpg/terraform-provider-proxmox."""

from itertools import count

from talos_stacks.simulator.fake_providers.resource import get
from talos_stacks.simulator.fake_providers.values import UNKNOWN, Properties, Value

_PATH = "pathInDatastore"


def plan(state: Properties | None, disks: Value) -> Value:
    """Return the disks with their computed volumes. schema.go makes them a list, so a volume stays at its position."""
    if not isinstance(disks, list):
        return disks
    before = get(state, "disks", default=[])
    paths = [disk.get(_PATH) if disk.get("interface") else UNKNOWN for disk in before] + [UNKNOWN] * len(disks)
    return [
        {_PATH: path, **disk} if path and disk.get("interface") else disk
        for disk, path in zip(disks, paths, strict=False)
    ]


def attach(vm: Properties, current: list[Properties], unused: list[str]) -> tuple[list[Properties], list[str]]:
    """Return the disks after an update, and the volumes that are detached but not deleted.

    As in ``Update`` in disk.go, an interface that exists keeps its volume. A new one gets the planned volume, even if
    that is attached already, and an empty volume only if none is planned.
    """
    attached = {disk["interface"]: disk.get(_PATH) for disk in current}
    taken = [*filter(None, attached.values()), *unused]
    free = (name for number in count() if (name := f"vm-{vm['vmId']}-disk-{number}") not in taken)
    disks = []
    for planned in get(vm, "disks", default=[]):
        path = attached.get(planned["interface"], planned.get(_PATH))
        disk = {**planned, _PATH: next(free) if path is UNKNOWN else path} if path else planned
        has_limit = any(get(disk, "speed", default={}).values())  # ``Read`` reports no block without a limit
        disks.append(
            {**disk, "speed": disk["speed"] if has_limit else None, "fileFormat": disk.get("fileFormat", "raw")}
        )
    in_use = {disk.get(_PATH) for disk in disks}
    return disks, [path for path in taken if path not in in_use]


def read(state: Properties, current: list[Properties]) -> list[Properties]:
    """Return the disks as ``Read`` in disk.go does: those of the state in its order, with a gap for a missing one."""
    attached = {disk["interface"]: disk for disk in current}
    return [
        {**disk, **attached[disk["interface"]]} if disk["interface"] in attached else {"interface": ""}
        for disk in get(state, "disks", default=[])
    ]
