"""The records of unfinished work that earlier releases have left on a Node, a gateway or the user's computer.

These records are found or deleted by what was stored, so they are recognized instead of converted.
"""

from collections.abc import Iterable, Mapping
from typing import Any

FORMER_LEASE_PORTS = range(62000, 65000)
"""The public ports of the gateway leases of releases up to 0.9, whose commands may still run or have left a lease."""
ANY_HOOK_COMMAND = "any"
"""Stands for the digest that an entry of release 0.16.0 lacks. Its command is the oldest one in the state."""
_WORKLOADS = "talos-stacks.dev/workloads"


def former_workload_records(annotations: Mapping[str, str]) -> dict[str, tuple[str, bool]]:
    """Return the records of the workload check that releases up to 0.12 kept on a Node, by annotation.

    Each comes with whether its change has deleted a Node. Another Node held such a record, under a longer name.
    """
    return {key: (text, key != _WORKLOADS) for key, text in annotations.items() if key.startswith(_WORKLOADS)}


def owed_hook_command(entry: Mapping[str, Any]) -> str:
    """Return the digest of the command that an entry of the hooks owes. Release 0.16.0 stored only whether it does."""
    if "owes" in entry:
        return ANY_HOOK_COMMAND if entry["owes"] else ""
    return str(entry["owed"])


def former_wipe_command(node: str, disks: Iterable[str]) -> str:
    """Return the command in the marker of a wipe by release 0.3.0, which did not record the disks' identities."""
    return " ".join(["wipe", node, *sorted(disks)])


def former_checkpoint_name(cluster: str) -> str:
    """Return the name of the file in which release 0.3.0 recorded a restore of etcd."""
    return f"restore-{cluster}.json"
