"""What an update does about VMs on offline hosts, as the program tells it to a command, and as the state records it.

A provider cannot delete such a VM. So it is given up: a command marks it with ``retainOnDelete`` once the user has
confirmed that, and Pulumi then drops it from the state. A program cannot mark a resource that it does not register.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

from talos_stacks.core import tokens
from talos_stacks.state.index import StateIndex
from talos_stacks.state.proxmox import STALE_UUIDS, stale_uuids
from talos_stacks.state.resource import StateResource

MANUAL = "docs/how-to/dead-node.md#a-proxmox-ve-host-is-down"
"""The runbook that every message about an offline host links to."""
STALE_VMS = "staleVms"
"""The output of the ``Platform`` component that has the node's name for the ID of each VM that was given up."""


@dataclass(frozen=True)
class HostOutage:
    """The effect of offline hosts, and of what they have left behind, on one update. The default is none."""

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
