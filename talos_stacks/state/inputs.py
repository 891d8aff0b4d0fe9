"""Compare the new inputs of a platform's resource with those in the state."""

from collections.abc import Iterator, Mapping
from itertools import zip_longest
from typing import Any

from talos_stacks.state.proxmox import VmMigration

_DISK_SIZE = "size"
"""The input for a disk's size. A disk grows without a reboot."""
DISK_REVISION = "disks."
"""Starts the tag that counts the changes of a VM's disks which bypass the provider, and need a restart."""
DEFAULTS = "__defaults"
"""The key under which Pulumi's Terraform bridge lists the inputs that it has added to an object."""

Change = tuple[tuple[str, ...], Any, Any]
"""The path of an input, its old value and its new value."""


def diff_state(inputs: Any, outputs: Any, new: Any) -> Iterator[Change]:
    """Yield the new inputs that differ from a resource's inputs and from its outputs.

    The inputs of an imported resource lack every value that equals the provider's default. Its outputs have them.
    """
    differs_from_outputs = {path for path, _, _ in diff_inputs(outputs, new)}
    return (change for change in diff_inputs(inputs, new) if change[0] in differs_from_outputs)


def diff_inputs(old: Any, new: Any, path: tuple[str, ...] = ()) -> Iterator[Change]:
    """Yield each input that differs. None, False and 0 count as equal.

    A key that only ``old`` has is ignored, but a removed list item is not. So is a default where ``old`` has no value,
    because the bridge also adds it to an input that the program ignores.
    """
    if isinstance(new, Mapping):
        old_inputs = old if isinstance(old, Mapping) else {}
        for key, value in new.items():
            if key != DEFAULTS and (old_inputs.get(key) is not None or key not in new.get(DEFAULTS, ())):
                yield from diff_inputs(old_inputs.get(key), value, (*path, key))
    elif isinstance(new, list):
        for index, (old_value, new_value) in enumerate(zip_longest(old if isinstance(old, list) else [], new)):
            yield from diff_inputs(old_value, new_value, (*path, str(index)))
    elif (old or None) != (new or None):
        yield path, old, new


def reboot_causes(old: Any, new: Any, causes: Mapping[str, str], outputs: Any = None) -> set[str]:
    """Return the stack file keys that cause a reboot, given a machine's old and new inputs, and its old outputs."""
    changed = [".".join(path) for path, _, _ in diff_state(old, outputs or old, new) if path[-1] != _DISK_SIZE]
    if disk_revision(new) > disk_revision(outputs or old):
        changed.append("disks")
    longest_prefixes = (
        max((prefix for prefix in causes if f"{path}.".startswith(f"{prefix}.")), key=len, default="")
        for path in changed
    )
    keys = {causes[prefix] for prefix in longest_prefixes if prefix}
    migration = VmMigration.of(outputs or old, new)
    if migration and not migration.is_live:
        keys.add("host")
    return keys


def disk_revision(machine: Any) -> int:
    """Return the number in the ``DISK_REVISION`` tag of a machine's inputs or outputs, or 0 without one."""
    tags = (machine or {}).get("tags") or ()
    numbers = (tag.removeprefix(DISK_REVISION) for tag in tags if str(tag).startswith(DISK_REVISION))
    return max((int(number) for number in numbers if number.isdigit()), default=0)
