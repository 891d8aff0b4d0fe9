"""What the state says about Proxmox VE VMs: their SMBIOS UUIDs, their disks, their migrations and their offline hosts.

A refresh reads whichever guest has a VM's ID into the state. So the UUIDs are outputs of components, which it skips.
"""

import os
import re
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field
from datetime import UTC, datetime
from typing import Any, override

from talos_stacks.core import tokens
from talos_stacks.state.index import StateIndex
from talos_stacks.state.resource import StateResource

VM_IDENTITY = "vmIdentity"
"""The output of a ``Node`` component that has the UUID, and a time at which the VM was in the state."""
STALE_UUIDS = "staleVmUuids"
"""The output of the ``Platform`` component that has the UUID for the ID of each VM that was given up, if it had one."""
MANUAL = "docs/how-to/dead-node.md#a-proxmox-ve-host-is-down"
"""The runbook that every message about an offline host links to."""
STALE_VMS = "staleVms"
"""The output of the ``Platform`` component that has the node's name for the ID of each VM that was given up."""


def identity_output(uuid: str, created: str = "") -> dict[str, str]:
    """Return the value of ``VM_IDENTITY``. ``created`` is from the VM's entry, unless this update has written that."""
    return {"uuid": uuid, "asOf": created or datetime.now(UTC).isoformat()}


def with_accepted_uuid(deployment: Mapping[str, Any], vm: StateResource, uuid: str) -> dict[str, Any]:
    resources = []
    for entry in deployment["resources"]:
        if entry["urn"] == vm.parent:
            outputs = {**StateResource.of(entry).outputs, VM_IDENTITY: identity_output(uuid, vm.created)}
            resources.append({**entry, "outputs": outputs})
        else:
            resources.append(entry)
    return {**deployment, "resources": resources}


def recorded_uuid(vm: StateResource, state: StateIndex) -> str:
    """Return the UUID of a VM in the state, or an empty string if no update has recorded it."""
    node = state.recorded(tokens.PROXMOX_NODE).get(vm.name)
    record = node.output(VM_IDENTITY) if node else None
    if not record or vm.is_superseded:
        return ""
    # A component keeps its outputs until it registers others. So if an update is interrupted just after it has replaced
    # the VM, or if an earlier release replaces it, the record still describes the VM's predecessor.
    if vm.created and datetime.fromisoformat(vm.created) > datetime.fromisoformat(record["asOf"]):
        return ""
    return str(record["uuid"])


def stale_uuids(state: StateIndex, vm_ids: Collection[str]) -> dict[str, str]:
    """Return the value of ``STALE_UUIDS`` for these VMs, which have been given up or are about to be."""
    uuids = dict(_stored_stale_uuids(state))
    uuids |= {str(vm.id): recorded_uuid(vm, state) for vm in state.machines.values()}
    return {vm_id: uuids[vm_id] for vm_id in vm_ids if uuids.get(vm_id)}


def known_uuids(state: StateIndex) -> set[str]:
    """Return every UUID in the state, also those of VMs that have been deleted. No new VM has one of them."""
    records = (node.output(VM_IDENTITY) for node in state.recorded(tokens.PROXMOX_NODE).values())
    return {*(record["uuid"] for record in records if record), *_stored_stale_uuids(state).values()} - {""}


def _stored_stale_uuids(state: StateIndex) -> Mapping[str, str]:
    return state.outputs(tokens.PROXMOX_PLATFORM).get(STALE_UUIDS) or {}


DISK_TAG = "disk."
"""Starts each tag that records a disk of a VM whose disks bypass the provider."""
_TAG = re.compile(
    re.escape(DISK_TAG) + r"(?P<interface>[a-z]+\d+)\.(?P<size>\d+)\.(?P<digest>[0-9a-f]{4})(?:\.(?P<serial>.+))?"
)


def has_disk_tags(vm: Mapping[str, Any]) -> bool:
    return any(_TAG.fullmatch(tag) for tag in vm.get("tags") or ())


def owned_disks(vm: Mapping[str, Any]) -> list[Mapping[str, Any]]:
    """Return the disks that the stack owns according to a VM's inputs or outputs, the system disk first."""
    listed = [disk or {} for disk in vm.get("disks") or ()]
    if not has_disk_tags(vm):
        # A refresh leaves an empty item for a detached disk. Only that of the system disk reaches the provider.
        return [*listed[:1], *(disk for disk in listed[1:] if disk.get("interface"))]
    by_interface = {disk.get("interface"): disk for disk in listed}
    system = listed[:1]  # A replacement has its system disk at scsi0, whatever the tag says.
    data: list[Mapping[str, Any]] = []
    for tag in filter(None, map(_TAG.fullmatch, vm["tags"])):
        known = by_interface.get(tag["interface"], {})
        size = max(int(tag["size"]), known.get("size") or 0)
        disk = {**known, "interface": tag["interface"], "size": size, "digest": tag["digest"]}
        if tag["serial"]:
            data.append(disk | {"serial": re.sub(r"\+(.)", lambda letter: letter[1].upper(), tag["serial"])})
        elif known:
            system = [disk]
    return [*system, *data]


MIGRATE = "TALOS_STACKS_MIGRATE"
"""The variable that names the nodes whose VMs migrate even though their ``host`` has not changed."""


@dataclass(frozen=True)
class VmMigration:
    """A VM's migration from one host to another."""

    source: str
    target: str
    is_live: bool

    @classmethod
    def of(cls, outputs: Mapping[str, Any], inputs: Mapping[str, Any]) -> VmMigration | None:
        """Return the migration that a VM's new inputs ask for, if any.

        The provider reads ``reboot`` only when it creates a VM. In an update, the program sets it if the VM must be off
        to migrate. The gates, the preview and a saved plan thus all have the same answer.
        """
        if not inputs.get("migrate") or inputs.get("nodeName") == outputs.get("nodeName"):
            return None
        return cls(outputs["nodeName"], inputs["nodeName"], is_live=not inputs.get("reboot"))

    @override
    def __str__(self) -> str:
        kind = "live" if self.is_live else "offline, behind a drain"
        return f"{self.source} -> {self.target}, {kind}"


def requested_migrations() -> list[str]:
    return os.environ.get(MIGRATE, "").replace(",", " ").split()


@dataclass(frozen=True)
class HostOutage:
    """The effect of offline hosts, and of what they have left behind, on one update. The default is none.

    A provider cannot delete a VM on such a host. So it is given up: a command marks it with ``retainOnDelete`` once the
    user has confirmed that, and Pulumi then drops it from the state. A program cannot mark a resource that it does not
    register.
    """

    offline: Sequence[str] = ()
    """The hosts that the stack uses, and that cannot be reached."""
    held: Mapping[str, str] = field(default_factory=dict)
    """The host of each node that is held for that reason."""
    given_up: Mapping[str, str] = field(default_factory=dict)
    """The host of each node whose VM is given up."""
    urns: Sequence[str] = ()
    """The resources that leave the state without being deleted."""
    cautions: Sequence[str] = ()
    """What the user must know before confirming that."""
    stale_vms: Mapping[str, str] = field(default_factory=dict)
    """The value of ``STALE_VMS`` after this update."""
    stopping: Mapping[str, str] = field(default_factory=dict)
    """Those of ``stale_vms`` that the update stops. No resource has a step for that."""
    fences: Mapping[str, str] = field(default_factory=dict)
    """For each of ``stale_vms`` on an offline host, the command with which root keeps it from starting."""
    migrated: Mapping[str, str] = field(default_factory=dict)
    """The host of each node whose VM is not where the state says. Only a refresh lets Pulumi change that VM."""
    rebuild_obstacles: Mapping[str, str] = field(default_factory=dict)
    """For each node that stays on an offline host and cannot be rebuilt, the reason and what helps instead."""


def stale_vms(state: StateIndex) -> Mapping[str, str]:
    """Return the stored value of ``STALE_VMS``."""
    return state.outputs(tokens.PROXMOX_PLATFORM).get(STALE_VMS) or {}


def marked_vms(state: StateIndex) -> list[StateResource]:
    """Return the VMs that a command has marked for an update that then did not give them up."""
    recorded = stale_vms(state)
    return [vm for vm in state.machines.values() if vm.is_retained and vm.id in recorded]


def mark(deployment: dict[str, Any], outage: HostOutage) -> None:
    """Change an exported state so that the next update gives up the resources."""
    uuids = stale_uuids(StateIndex.of_deployment(deployment), outage.stale_vms)
    for entry in deployment["resources"]:
        if entry["urn"] in outage.urns:
            entry["retainOnDelete"] = True
        if entry["type"] == tokens.PROXMOX_PLATFORM:
            entry.setdefault("outputs", {}).update({STALE_VMS: dict(outage.stale_vms), STALE_UUIDS: uuids})


def unmark(deployment: dict[str, Any]) -> None:
    """Change an exported state so that its ``marked_vms`` are deleted as usual."""
    urns = {vm.urn for vm in marked_vms(StateIndex.of_deployment(deployment))}
    for entry in deployment["resources"]:
        if entry["urn"] in urns:
            entry.pop("retainOnDelete", None)
