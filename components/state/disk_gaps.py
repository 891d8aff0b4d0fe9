"""Remove the empty items that a refresh leaves in a VM's list of disks, for each disk that was detached.

Pulumi passes an ignored list to the provider as the state has it, and an empty item is no valid input.
"""

import copy
from collections.abc import Sequence

import pulumi

from talos_stacks.core import tokens
from talos_stacks.state import Resource, StateResource


def has_disk_gaps(state: Sequence[Resource]) -> bool:
    """Return whether the migration changes a state. Pulumi then rejects a saved plan, and options such as --replace."""
    return remove_disk_gaps(pulumi.StateMigrationArgs("", [dict(resource) for resource in state])) is not None


def remove_disk_gaps(args: pulumi.StateMigrationArgs) -> pulumi.StateMigrationResult | None:
    """Migrate the VMs. The first item stays, so that a data disk never counts as the system disk."""
    state = list(args.old_state)
    has_changed = False
    for index, resource in enumerate(state):
        if resource["type"] != tokens.PROXMOX_VM:
            continue
        vm = copy.deepcopy(dict(resource))
        decoded = StateResource.of(vm)  # It shares its lists with the copy.
        for disks in (decoded.inputs.get("disks"), decoded.outputs.get("disks")):
            if isinstance(disks, list):
                disks[1:] = [disk for disk in disks[1:] if disk and disk.get("interface")]
        if vm != resource:
            state[index] = vm
            has_changed = True
    return pulumi.StateMigrationResult(state) if has_changed else None
