"""Find the erased disks that Longhorn no longer uses, and name the commands that add them again.

Longhorn keeps a disk unready while its UUID differs from the one in the Node's status, and forgets that UUID only when
the disk leaves the spec. A missing mount looks the same, so only a person can decide to add the disk again.
Source: longhorn-manager v1.12.1, findNotReadyAndReadyDiskMaps and alignDiskSpecAndStatus in
controller/node_controller.go, and Update in webhook/resources/node/validator.go.
"""

import json
import shlex
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass

from talos_stacks.clients.kubernetes import Client
from talos_stacks.clients.kubernetes.objects import Object
from talos_stacks.clients.kubernetes.volumes import is_below
from talos_stacks.lifecycle.health.workload.last_replicas import list_longhorn_objects
from talos_stacks.lifecycle.health.workload.selection import field_of

GUIDE = "docs/how-to/nodes.md#add-an-erased-disk-to-longhorn-again"
_REASON = "DiskFilesystemChanged"
_DUPLICATE = "same file system ID"
"""Part of the message for two disks on one file system, which has the same reason."""


@dataclass(frozen=True)
class ErasedDisk:
    """An entry of a Longhorn Node's ``spec.disks`` whose file system has changed."""

    namespace: str
    node: str
    name: str
    spec: Object

    @property
    def problem(self) -> str:
        """What is wrong, in one line."""
        return f"Longhorn does not use the disk {self.spec.get('path')} of {self.node} ({_REASON})"

    @property
    def fix(self) -> str:
        """The commands that add the disk again with its present settings, each in a line of its own."""
        lines = [
            "if it was erased, and its volume is not just unmounted, remove it and add it again;"
            f" repeat a command that Longhorn rejects as still syncing ({GUIDE}):"
        ]
        for change in ({"allowScheduling": False}, None, self.spec):
            patch = json.dumps({"spec": {"disks": {self.name: change}}}, separators=(",", ":"))
            target = ["kubectl", "-n", self.namespace, "patch", "nodes.longhorn.io", self.node]
            lines.append(f"  `{shlex.join([*target, '--type', 'merge', '-p', patch])}`")
        return "\n".join(lines)


@dataclass(frozen=True)
class LonghornDisks:
    """One observation of Longhorn's Nodes. A cluster without Longhorn has none."""

    nodes: Sequence[Object]

    @classmethod
    async def read(cls, client: Client) -> "LonghornDisks":
        """Read the Nodes. Raises KubernetesError."""
        return cls(await list_longhorn_objects(client, "nodes"))

    @property
    def erased(self) -> list[ErasedDisk]:
        """The disks that Longhorn reports as changed."""
        return [disk for node in self.nodes for disk in _erased_disks_of(node)]

    def describe(
        self, just_erased: Collection[str] = (), kept: Mapping[str, Collection[str]] | None = None
    ) -> list[tuple[str, str]]:
        """Return a message and a hint for each erased disk.

        Longhorn notices an erasure only once its manager runs on the node again, which can take minutes. A node in
        ``just_erased`` therefore gets a message even if none of its disks is reported yet, unless they are all below
        its mount points in ``kept``.
        """
        messages = [(disk.problem, disk.fix) for disk in self.erased]
        for node in self.nodes:
            name = node["metadata"]["name"]
            mounts = kept.get(name, ()) if kept else ()
            has_lost_disk = any(not is_below(disk.get("path", ""), mounts) for disk in _disks_of(node).values())
            if name in just_erased and has_lost_disk and not any(_erased_disks_of(node)):
                problem = f"Longhorn has disks on {name}, and does not use an erased one until you add it again"
                hint = f"once Longhorn runs there again, `talos-stacks doctor` prints the commands ({GUIDE})"
                messages.append((problem, hint))
        return messages


async def find_stuck_volumes(client: Client, disks: LonghornDisks) -> list[str]:
    """Name the degraded volumes that have too few nodes without the erased disks. Raises KubernetesError."""
    if not disks.erased:
        return []
    usable_nodes = sum(len(_disks_of(node)) > len([*_erased_disks_of(node)]) for node in disks.nodes)
    stuck = []
    for volume in await list_longhorn_objects(client, "volumes"):
        is_degraded = field_of(volume, "status.robustness") == "degraded"
        if is_degraded and usable_nodes < (field_of(volume, "spec.numberOfReplicas") or 1):
            stuck.append(volume["metadata"]["name"])
    return stuck


def _disks_of(node: Object) -> dict[str, Object]:
    return field_of(node, "spec.disks") or {}


def _erased_disks_of(node: Object) -> Iterator[ErasedDisk]:
    statuses = field_of(node, "status.diskStatus") or {}
    for name, spec in _disks_of(node).items():
        conditions = field_of(statuses.get(name) or {}, "conditions") or ()
        if any(map(_reports_erasure, conditions)):
            yield ErasedDisk(node["metadata"]["namespace"], node["metadata"]["name"], name, spec)


def _reports_erasure(condition: Object) -> bool:
    is_unready = condition.get("type") == "Ready" and condition.get("status") != "True"
    return is_unready and condition.get("reason") == _REASON and _DUPLICATE not in condition.get("message", "")
