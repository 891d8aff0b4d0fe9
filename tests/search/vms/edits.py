"""The changes that the operator makes to the target's entry in the stack file."""

import copy
from dataclasses import dataclass

from tests.search.clusters import Json
from tests.search.vms.clusters import VOLUMES, VmCluster


@dataclass(frozen=True)
class Edit:
    """New values for some keys of a node."""

    name: str
    keys: Json
    loses: tuple[str, ...] = ()
    """The disks that the operator means to lose. ``system`` stands for the whole VM."""

    @property
    def changes_disks(self) -> bool:
        return not self.keys.keys().isdisjoint(("diskSize", "datastore", "diskCache", "volumes"))

    @property
    def moves_data(self) -> bool:
        return not self.keys.keys().isdisjoint(("datastore", "host"))

    @property
    def deletes_vm(self) -> bool:
        return "system" in self.loses

    def apply(self, cluster: VmCluster, topology: Json) -> None:
        node = next(node for node in topology["nodes"] if node["name"] == cluster.target)
        node.update(copy.deepcopy(self.keys))

    def erases(self, cluster: VmCluster) -> tuple[tuple[str, str], ...]:
        return tuple((cluster.target, disk) for disk in self.loses)


_RETIRED = {name: keys | {"retire": True} for name, keys in VOLUMES.items()}
UNCHANGED = Edit("unchanged", {})
RESIZE = Edit("resize", {"memory": 6144})
GROW = Edit("grow", {"diskSize": 64})
MOVE = Edit("move", {"datastore": "ssd"})
CACHE = Edit("cache", {"diskCache": "writeback"})
MOVE_AND_CACHE = Edit("move-and-cache", MOVE.keys | CACHE.keys)
ADD_VOLUME = Edit("add-volume", {"volumes": VOLUMES | {"pgdata": {"slot": 2, "size": 100, "filesystem": "none"}}})
DROP_VOLUME = Edit("drop-volume", {"volumes": _RETIRED}, loses=tuple(VOLUMES))
MIGRATE = Edit("migrate", {"host": "pve3"})
MIGRATE_AND_MOVE = Edit("migrate-and-move", {"host": "pve3", "datastore": "local-zfs"})
"""Only the new host has that datastore."""
NEW_ID = Edit("new-id", {"vmId": 1121}, loses=("system",))
RETIRE = Edit("retire", {"retire": True}, loses=("system",))
REBUILD = Edit("rebuild", {"host": "pve1", "vmId": 1121}, loses=("system",))
"""It needs the command, which gives up the VM on a host that is down."""

EDITS = (
    *(UNCHANGED, RESIZE, GROW, MOVE, CACHE, MOVE_AND_CACHE, ADD_VOLUME, DROP_VOLUME),
    *(MIGRATE, MIGRATE_AND_MOVE, NEW_ID, RETIRE),
)
"""Those that the program can apply without the command."""
