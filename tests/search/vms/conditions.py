"""What has happened to the target's VM in Proxmox VE before the operator's command."""

import json
import uuid
from collections.abc import Callable
from dataclasses import dataclass

from talos_stacks.simulator.fake_providers.proxmoxve import volumes
from tests.search.clusters import Json
from tests.search.vms import edits
from tests.search.vms.clusters import PAIR
from tests.search.vms.datacenter import Datacenter
from tests.search.vms.edits import Edit

Rule = Callable[[Edit], bool]
TARGET, SIBLING = PAIR.vm_id(PAIR.target), PAIR.vm_id(PAIR.sibling)
_VOLUME = "scsi1"


@dataclass(frozen=True)
class Condition:
    """A state of Proxmox VE, with the rules for the edits that it can affect, and those that it may stop."""

    apply: Callable[[Datacenter], None]
    affects: Rule
    stops: Rule = lambda _: False
    remedy: Callable[[Datacenter], None] | None = None
    """Ends the condition, after which a stopped update must succeed."""
    is_drift: bool = False
    """Whether a refresh finds something. The operator then also runs one after a successful update."""

    @property
    def name(self) -> str:
        return self.apply.__name__


def ordinary(_: Datacenter) -> None:
    """The control."""


def csi_disk(datacenter: Datacenter) -> None:
    """The provider would detach it, so the product then changes the VM's own disks itself."""
    disk = {"interface": "scsi9", "datastoreId": "ceph", "pathInDatastore": "vm-9999-pvc-1", "size": 1}
    with datacenter.vm(TARGET) as vm:
        vm["has"]["disks"].append(disk)


def pending_entry(datacenter: Datacenter) -> None:
    """Someone has changed the SSD emulation of both disks in the GUI, and has not restarted the VM."""
    with datacenter.vm(TARGET) as vm:
        for interface in ("scsi0", _VOLUME):
            disk = volumes.attached(vm)[interface]
            volumes.configure(vm, disk | {"ssd": not disk.get("ssd")}, is_running=True)


def _update(datacenter: Datacenter, **values: object) -> None:
    with datacenter.vm(TARGET) as vm:
        vm.update(values)


def ha(datacenter: Datacenter) -> None:
    _update(datacenter, ha=True)


def ha_error(datacenter: Datacenter) -> None:
    _update(datacenter, ha="error")


def snapshot(datacenter: Datacenter) -> None:
    _update(datacenter, snapshots=["before-upgrade"])


def running_task(datacenter: Datacenter) -> None:
    """A disk is being copied, which sets no lock. The copy fails in the end, so the disk stays where it is."""
    _update(datacenter, task={"type": "qmmove", "disk": _VOLUME, "storage": "ceph", "error": "interrupted by signal"})


def backup(datacenter: Datacenter) -> None:
    _update(datacenter, lock="backup")


def failing_copy(datacenter: Datacenter) -> None:
    """The next move of a disk fails, unless the fake provider makes it."""
    _update(datacenter, nextMove={"error": "storage migration failed: copy failed: No space left on device"})


def clear(datacenter: Datacenter) -> None:
    """An administrator deletes the snapshots, removes the VM from HA and its protection, and waits for its tasks."""
    with datacenter.vm(TARGET) as vm:
        for key in ("snapshots", "ha", "lock", "task", "nextMove"):
            vm.pop(key, None)
        vm["has"]["protection"] = False


def protected(datacenter: Datacenter) -> None:
    with datacenter.vm(TARGET) as vm:
        vm["has"]["protection"] = True


def stopped(datacenter: Datacenter) -> None:
    datacenter.stop(TARGET)


def deleted(datacenter: Datacenter) -> None:
    datacenter.delete(TARGET)


def reused_id(datacenter: Datacenter) -> None:
    """The VM was deleted, and a colleague's VM has got its ID. That VM boots from another bus."""
    vm = datacenter.delete(TARGET)
    disk = vm["has"]["disks"][0] | {"interface": "virtio0"}
    has = vm["has"] | {"name": "database", "poolId": None, "tags": [], "disks": [disk], "bootOrders": ["virtio0"]}
    has |= {"initialization": None, "smbios": None, "description": ""}
    guest = {"name": "database", "pool": None, "uuid": str(uuid.UUID(int=1)), "machine": False, "image": None}
    with datacenter.store.transaction() as state:
        state["vms"][str(TARGET)] = vm | guest | {"has": has}


def swapped_ids(datacenter: Datacenter) -> None:
    """The two VMs were restored from their backups, each under the ID and on the host of the other."""

    def restored(vm: Json, other: Json) -> Json:
        old, new = vm["has"]["vmId"], other["has"]["vmId"]
        has = json.loads(json.dumps(vm["has"]).replace(f"vm-{old}-", f"vm-{new}-"))
        return vm | {"node": other["node"], "has": has | {"vmId": new, "nodeName": other["node"]}}

    with datacenter.store.transaction() as state:
        target, sibling = state["vms"][str(TARGET)], state["vms"][str(SIBLING)]
        state["vms"] |= {str(TARGET): restored(sibling, target), str(SIBLING): restored(target, sibling)}


def migrated_by_hand(datacenter: Datacenter) -> None:
    _update(datacenter, node=PAIR.host(PAIR.sibling))


def detached_by_hand(datacenter: Datacenter) -> None:
    with datacenter.vm(TARGET) as vm:
        volumes.detach(vm, _VOLUME)


def moved_by_hand(datacenter: Datacenter) -> None:
    with datacenter.vm(TARGET) as vm:
        volumes.move(vm, _VOLUME, "ceph")


def host_down(datacenter: Datacenter) -> None:
    datacenter.take_down(PAIR.host(PAIR.target))


def spare_host_down(datacenter: Datacenter) -> None:
    """The host has no VM of the stack, unless one migrates there."""
    datacenter.take_down(edits.MIGRATE.keys["host"])


def hosts_return(datacenter: Datacenter) -> None:
    for host in datacenter.read()["hosts"]:
        datacenter.bring_up(host)


def _one_of(*chosen: Edit) -> Rule:
    return lambda edit: edit in chosen


def _always(_: Edit) -> bool:
    return True


_EACH_KIND = _one_of(edits.RESIZE, edits.GROW, edits.MOVE, edits.DROP_VOLUME, edits.MIGRATE, edits.NEW_ID, edits.RETIRE)
_ALSO_UNCHANGED = _one_of(edits.UNCHANGED, edits.RESIZE, edits.MOVE, edits.MIGRATE, edits.NEW_ID, edits.RETIRE)
_OF_DISKS = _one_of(edits.UNCHANGED, edits.GROW, edits.MOVE, edits.ADD_VOLUME, edits.DROP_VOLUME)
_MOVES = _one_of(edits.MOVE, edits.MOVE_AND_CACHE)

CONDITIONS = (
    Condition(ordinary, _always),
    Condition(pending_entry, lambda edit: edit.changes_disks or edit in (edits.RESIZE, edits.MIGRATE)),
    # The role of the guide may not migrate a VM that HA manages.
    Condition(ha, lambda edit: _EACH_KIND(edit) or _MOVES(edit), _one_of(edits.MIGRATE), clear),
    Condition(ha_error, _one_of(edits.RESIZE, edits.MOVE), _always, clear),
    Condition(snapshot, lambda edit: edit.moves_data or edit is edits.GROW, lambda edit: edit.moves_data, clear),
    Condition(running_task, _EACH_KIND, _always, clear),
    Condition(backup, _EACH_KIND, _always, clear),
    Condition(failing_copy, _MOVES, _always, clear),
    Condition(protected, lambda edit: bool(edit.loses), _always, clear),
    Condition(stopped, _ALSO_UNCHANGED, is_drift=True),
    Condition(deleted, _one_of(edits.UNCHANGED, edits.RESIZE, edits.NEW_ID, edits.RETIRE), _always, is_drift=True),
    Condition(reused_id, _ALSO_UNCHANGED, _always, is_drift=True),
    Condition(swapped_ids, _ALSO_UNCHANGED, _always, is_drift=True),
    Condition(migrated_by_hand, _ALSO_UNCHANGED, _always, is_drift=True),
    Condition(detached_by_hand, _OF_DISKS, _always, is_drift=True),
    Condition(moved_by_hand, _OF_DISKS, is_drift=True),
    # Other edits hold the node, which needs its config in the state, and thus a whole stack.
    Condition(host_down, lambda edit: edit.deletes_vm, _always, hosts_return),
    Condition(spare_host_down, _one_of(edits.MOVE, edits.MIGRATE), _one_of(edits.MIGRATE), hosts_return),
)
