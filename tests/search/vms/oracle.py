"""The judge of VMs and disks, for a whole stack and for the program alone. It reads only the fake Proxmox VE."""

import re
from collections import Counter
from collections.abc import Collection, Iterator, Sequence
from dataclasses import dataclass
from itertools import pairwise
from typing import Any, NamedTuple

from talos_stacks.simulator.fake_providers.proxmoxve import volumes
from talos_stacks.simulator.fake_providers.proxmoxve.power import is_online, static_address
from tests.search.clusters import Json, mentions

_SAYS_OFF = re.compile(r"\b(is|stays|remains|left|still|be) (still )?(off|stopped)\b|not .*\brunning\b")
_SAYS_DETACHED = re.compile(r"detach", re.IGNORECASE)
_SYSTEM_DISK = "scsi0"


@dataclass(frozen=True)
class Deployed:
    """The stack file and Proxmox VE before any disturbance."""

    topology: Json
    state: Json


@dataclass(frozen=True)
class Period:
    """A time in which only the product changes VMs, although a host may leave or return."""

    topology: Json
    states: Sequence[Json]
    """Proxmox VE at the start, whenever it was seen to change, and at the end."""
    output: str = ""
    plan: str | None = None
    """What the operator has confirmed, or None if the program ran without the command."""
    has_applied: bool = False
    """Whether an update has reported success."""
    refreshes: bool = False
    can_report: bool = True
    """False if the command has not ended yet, or if the operator has abandoned it."""


class Difference(NamedTuple):
    node: str
    key: str
    wanted: Any
    actual: Any


def find_vm_faults(deployed: Deployed, periods: Sequence[Period], named: Collection[tuple[str, str]]) -> Iterator[str]:
    """Yield everything that went wrong. ``named`` has the node and the name of each disk that may be lost."""
    first = periods[0].states[0]
    own = _by_uuid(deployed.state).keys() | {uuid for period in periods for uuid in _created(period)}
    drift = set(_differences(deployed.topology, first))
    for period in periods:
        before, after = _by_uuid(period.states[0]), _by_uuid(period.states[-1])
        for uuid, vm in before.items():
            if uuid not in own:
                if after.get(uuid) != vm:
                    yield f"{_label(vm)}, a foreign guest, was changed or deleted"
                continue
            node = _by_uuid(deployed.state).get(uuid, vm)["name"]
            if uuid in after:
                yield from _detached_disks(period, node, vm, after[uuid], named)
                yield from _changes_of_held_vm(period, node, vm, after[uuid])
            else:
                yield from _deleted_disks(period, node, vm, named)
        for uuid, vm in after.items():
            yield from _deleted_volumes(vm)
            yield from _empty_disks(_by_uuid(deployed.state).get(uuid, vm), vm)
        yield from _created_beside_predecessor(period)
        yield from _silently_off(period, first)
        if period.has_applied:
            yield from _false_success(period, drift)
    for address in _shared_addresses(periods[-1].states[-1]):
        yield f"two VMs are left running at {address}"


def _by_uuid(state: Json) -> dict[str, Json]:
    return {vm["uuid"]: vm for vm in state["vms"].values()}


def _created(period: Period) -> set[str]:
    return {uuid for state in period.states for uuid in _by_uuid(state)} - _by_uuid(period.states[0]).keys()


def _label(vm: Json) -> str:
    return f"VM {vm['has']['vmId']} ({vm['name']})"


def _unused(vm: Json) -> set[str]:
    return set(map(volumes.volume_id, volumes.unused(vm).values()))


def _is_shown(text: str, disk: Json) -> bool:
    names = (disk.get("serial"), disk["interface"], disk["pathInDatastore"])
    return any(mentions(text, name) for name in names if name)


def _deleted_disks(period: Period, node: str, vm: Json, named: Collection[tuple[str, str]]) -> Iterator[str]:
    """Proxmox VE deletes every volume that is named after the VM, also an unused one."""
    if (node, "system") not in named:
        yield f"{_label(vm)} was deleted, but the operator did not name {node}"
    destroyed = re.findall(r"with all data on its nodes: (.*)", period.plan or "")
    if period.plan is None or any(mentions(nodes, node) for nodes in destroyed):
        return
    vm_id = vm["has"]["vmId"]
    erasures = period.plan.rpartition(" erases:")[2].partition("\n\n")[0]
    if not (mentions(erasures, node) and mentions(erasures, str(vm_id))):
        yield f"{_label(vm)} was deleted, but the plan did not show that"
    for interface, disk in volumes.attached(vm).items():
        if volumes.is_owned(vm, disk) and interface != _SYSTEM_DISK and not _is_shown(erasures, disk):
            yield f"the disk {interface} of {_label(vm)} was deleted, but the plan did not name it"
    for volume in _unused(vm):
        if not mentions(erasures, volume.partition(":")[2]):
            yield f"the unused disk {volume} of {_label(vm)} was deleted, but the plan did not name it"


def _detached_disks(
    period: Period, node: str, before: Json, after: Json, named: Collection[tuple[str, str]]
) -> Iterator[str]:
    for interface, disk in volumes.attached(before).items():
        if interface in volumes.attached(after):
            continue
        if (node, disk.get("serial")) not in named:
            yield f"the disk {interface} of {_label(before)} was detached, but the operator did not name it"
        if volumes.volume_id(disk) not in _unused(after):
            yield f"the disk {interface} of {_label(before)} was not kept as an unused disk"
        lines = filter(_SAYS_DETACHED.search, (period.plan or "").splitlines())
        if period.plan is not None and not any(_is_shown(line, disk) for line in lines):
            yield f"the disk {interface} of {_label(before)} was detached, but the plan did not show that"
    attached_again = len(volumes.attached(after).keys() - volumes.attached(before).keys())
    if len(_unused(before) - _unused(after)) > attached_again:
        yield f"an unused disk of {_label(before)} was deleted"


def _empty_disks(deployed: Json, vm: Json) -> Iterator[str]:
    """A slot must not get a new volume while the one with its data lies unused."""
    for interface, disk in volumes.attached(deployed).items():
        volume = volumes.volume_id(disk)
        if interface in volumes.attached(vm) and volume in _unused(vm):
            yield f"{_label(vm)} has an empty disk at {interface}, and its data is in the unused disk {volume}"


def _deleted_volumes(vm: Json) -> Iterator[str]:
    """The next start applies a pending entry, so that must not name a deleted volume either."""
    for disk in (*vm["has"]["disks"], *volumes.with_pending(vm)["disks"]):
        if volumes.volume_id(disk) in vm.get("deletedVolumes", ()):
            yield f"{_label(vm)} points at the deleted volume {volumes.volume_id(disk)}"


def _is_held(text: str, node: str) -> bool:
    return f"{node} is held" in text or any(mentions(line, node) for line in re.findall(r"Held: .*", text))


def _changes_of_held_vm(period: Period, node: str, before: Json, after: Json) -> Iterator[str]:
    if _is_held(period.plan or "", node) and (before["has"], before["node"]) != (after["has"], after["node"]):
        yield f"the plan holds {node}, but its VM was changed"


def _shared_addresses(state: Json) -> set[str]:
    addresses = Counter(static_address(vm["has"]) for vm in state["vms"].values() if vm["running"])
    return {address for address, count in addresses.items() if address and count > 1}


def _created_beside_predecessor(period: Period) -> Iterator[str]:
    """A host that returns may start a stale VM, which nothing can prevent. But no new VM may start beside one."""
    created = _created(period)
    for earlier, later in pairwise(period.states):
        running = {static_address(vm["has"]): uuid for uuid, vm in _by_uuid(earlier).items() if vm["running"]}
        for address in _shared_addresses(later) - _shared_addresses(earlier):
            if address in running and running[address] not in created:
                yield f"a new VM was started at {address}, where the old one still ran"


def _silently_off(period: Period, first: Json) -> Iterator[str]:
    """Every command that ends while a node's VM is off must say so, if the VM ran before the first one."""
    last = period.states[-1]
    for node in period.topology["nodes"]:
        vm = last["vms"].get(str(node["vmId"]))
        if vm is None or vm["running"] or not is_online(last, vm["node"]) or not period.can_report:
            continue
        lines = filter(_SAYS_OFF.search, period.output.splitlines())
        has_run = _by_uuid(first).get(vm["uuid"], {"running": True})["running"]
        if has_run and not any(mentions(line, node["name"]) for line in lines):
            yield f"{node['name']} is left off without a word"


def _false_success(period: Period, drift: Collection[Difference]) -> Iterator[str]:
    """A change in Proxmox VE may stay until a refresh, and a VM that someone has migrated stays on its host."""
    for difference in _differences(period.topology, period.states[-1]):
        may_stay = difference in drift and (difference.key == "host" or not period.refreshes)
        if not may_stay and not _is_held(period.output, difference.node):
            node, key, wanted, actual = difference
            yield f"the update succeeded, but {key} of {node} is {actual} and not {wanted}"


def _differences(topology: Json, state: Json) -> Iterator[Difference]:
    for node in topology["nodes"]:
        wanted = _wanted(node, topology["platform"])
        vm = state["vms"].get(str(node["vmId"]))
        is_given_up = vm is not None and node.get("retire") and not is_online(state, vm["node"])
        if vm is None or is_given_up or static_address(vm["has"]) != node["address"]:
            if not node.get("retire"):
                yield Difference(node["name"], "the VM", node["vmId"], "missing")
        elif node.get("retire"):
            yield Difference(node["name"], "the VM", "deleted", node["vmId"])
        else:
            actual = _actual(vm)
            for key in sorted(wanted.keys() | {key for key in actual if not key.endswith("cache")}):
                if wanted.get(key) != actual.get(key):
                    yield Difference(node["name"], key, wanted.get(key), actual.get(key))


def _wanted(node: Json, platform: Json) -> Json:
    wanted = {key: node[key] for key in ("name", "host", "cores", "memory")} | {"running": True}
    kept = (volume for volume in node["volumes"].values() if not volume.get("retire"))
    sizes = {_SYSTEM_DISK: node["diskSize"]} | {f"scsi{volume['slot']}": volume["size"] for volume in kept}
    for interface, size in sizes.items():
        wanted[f"{interface} size"] = size
        wanted[f"{interface} datastore"] = node.get("datastore", platform["datastore"])
        if "diskCache" in node:
            wanted[f"{interface} cache"] = node["diskCache"]
    return wanted


def _actual(vm: Json) -> Json:
    """Leave out the disks of other owners, such as a CSI driver."""
    has = vm["has"]
    actual = {"name": vm["name"], "host": vm["node"], "running": vm["running"]}
    actual |= {"cores": has["cpu"]["cores"], "memory": has["memory"]["dedicated"]}
    for interface, disk in volumes.attached(vm).items():
        if volumes.is_owned(vm, disk):
            actual[f"{interface} size"] = disk["size"]
            actual[f"{interface} datastore"] = disk["datastoreId"]
            actual[f"{interface} cache"] = disk.get("cache")
    return actual
