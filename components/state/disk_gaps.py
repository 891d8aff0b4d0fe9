"""Remove the empty items that a refresh leaves in a VM's list of disks, for each disk that was detached.

Pulumi passes an ignored list to the provider as the state has it, and an empty item is no valid input.
"""

import copy

import pulumi

from talos_stacks.pulumi_state import StateResource, tokens
from talos_stacks.pulumi_state.inputs import DISK_TAG


def remove_disk_gaps(args: pulumi.StateMigrationArgs) -> pulumi.StateMigrationResult | None:
    """Migrate the VMs whose tags record their disks. For others, the provider fills a gap with a new disk."""
    state = list(args.old_state)
    has_changed = False
    for index, resource in enumerate(state):
        if resource["type"] != tokens.PROXMOX_VM:
            continue
        if not any(tag.startswith(DISK_TAG) for tag in StateResource.of(resource).outputs.get("tags") or ()):
            continue
        vm = copy.deepcopy(dict(resource))
        decoded = StateResource.of(vm)  # It shares its lists with the copy.
        for disks in (decoded.inputs.get("disks"), decoded.outputs.get("disks")):
            if isinstance(disks, list):
                disks[:] = [disk for disk in disks if disk and disk.get("interface")]
        if vm != resource:
            state[index] = vm
            has_changed = True
    return pulumi.StateMigrationResult(state) if has_changed else None
