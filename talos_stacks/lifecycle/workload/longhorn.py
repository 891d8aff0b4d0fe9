"""What erasing a node does to Longhorn: the volumes that it would destroy, and the disks to add again."""

import json
import shlex
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass

from talos_stacks.clients.kubernetes import Client, KubernetesError, nodes, unless_not_found
from talos_stacks.clients.kubernetes.objects import Object
from talos_stacks.clients.kubernetes.volumes import is_below
from talos_stacks.findings import join_names
from talos_stacks.lifecycle.health.polling import Report, warn
from talos_stacks.lifecycle.health.unmet import Unmet
from talos_stacks.lifecycle.workload.presets import LONGHORN, field_of, ready_condition
from talos_stacks.lifecycle.workload.spec import Check


async def find_last_replicas(client: Client, erased: Collection[str], kept: Collection[str] = ()) -> list[str]:
    """Name the volumes with data on these Nodes and no healthy replica on another. Raises KubernetesError.

    The erasure does not touch the replicas below the mount points in ``kept``.

    Longhorn's own guard trusts a stopped replica after its disk was erased (``ListVolumePDBProtectedHealthyReplicasRO``
    in longhorn-manager 5ddaa369f). Such a disk is not ready, or has a new UUID (``findNotReadyAndReadyDiskMaps``).
    """
    replicas = await list_longhorn_objects(client, "replicas")
    if not any(field_of(replica, "spec.nodeID") in erased for replica in replicas):
        return []
    is_usable = await _disks(client)
    at_risk, safe = set(), set()
    for spec in (replica["spec"] for replica in replicas):
        disk = spec.get("nodeID"), spec.get("diskID")
        if not spec.get("healthyAt") or disk not in is_usable:
            continue
        if spec["nodeID"] in erased and not is_below(spec.get("diskPath", ""), kept):
            at_risk.add(spec["volumeName"])  # Longhorn can salvage a failed replica
        elif (is_usable[disk] or spec["nodeID"] in erased) and not spec.get("failedAt"):
            safe.add(spec["volumeName"])
    lost = at_risk - safe
    volumes = await list_longhorn_objects(client, "volumes")
    return sorted(_describe(volume) for volume in volumes if volume["metadata"]["name"] in lost)


async def moves_replicas_on_cordon(client: Client) -> bool:
    """Return whether Longhorn rebuilds a Node's last replicas elsewhere during its drain. Raises KubernetesError."""
    listed = await list_longhorn_objects(client, "settings")
    settings = {item["metadata"]["name"]: item.get("value", "") for item in listed}
    return str(settings.get("node-drain-policy")).startswith("block-for-eviction")


async def _disks(client: Client) -> dict[tuple[str, str], bool]:
    """Return whether each disk and its Node are ready, by the Node's name and the disk's UUID."""
    ready = {node.name for node in await nodes.nodes(client) if node.ready}
    disks = {}
    for node in await list_longhorn_objects(client, "nodes"):
        name = node["metadata"]["name"]
        is_up = name in ready and ready_condition(node)
        for disk in (field_of(node, "status.diskStatus") or {}).values():
            disks[name, disk.get("diskUUID")] = bool(is_up and ready_condition({"status": disk}))
    return disks


async def list_longhorn_objects(client: Client, plural: str) -> list[Object]:
    """Return the objects that are not being deleted. A cluster without Longhorn has none."""
    items = []
    with unless_not_found():
        items = (await client.get(f"/apis/{LONGHORN}/{plural}"))["items"]
    return [item for item in items if not field_of(item, "metadata.deletionTimestamp")]


def _describe(volume: Object) -> str:
    name, claim = str(volume["metadata"]["name"]), field_of(volume, "status.kubernetesStatus") or {}
    return f"{name} ({claim.get('namespace')}/{claim['pvcName']})" if claim.get("pvcName") else name


GUIDE = "docs/how-to/nodes.md#add-an-erased-disk-to-longhorn-again"
_REASON = "DiskFilesystemChanged"
_DUPLICATE = "same file system ID"
"""Part of the message for two disks on one file system, which has the same reason."""


@dataclass(frozen=True)
class ErasedDisk:
    """An entry of a Longhorn Node's ``spec.disks`` whose file system has changed.

    Longhorn keeps a disk unready while its UUID differs from the one in the Node's status, and forgets that UUID only
    when the disk leaves the spec. A missing mount looks the same, so only a person can decide to add the disk again.
    Source: longhorn-manager v1.12.1, findNotReadyAndReadyDiskMaps and alignDiskSpecAndStatus in
    controller/node_controller.go, and Update in webhook/resources/node/validator.go.
    """

    namespace: str
    node: str
    name: str
    spec: Object

    @property
    def problem(self) -> str:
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
    async def read(cls, client: Client) -> LonghornDisks:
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


REPAIR_SECONDS = 600.0
"""How long a wait that cannot end by itself continues, so that the user can add the disk meanwhile."""
_HINT = (
    f"add the disk again with the commands that `talos-stacks doctor` prints ({GUIDE}); then continue an update with"
    " `talos-stacks up`, but do not repeat a command that has already erased the node"
)


class ErasedDiskWatch:
    """Warns about each erased disk once during one wait."""

    def __init__(self, checks: Sequence[Check], report: Report) -> None:
        self._checks_longhorn = any(check.preset == "longhorn" or check.api_version == LONGHORN for check in checks)
        self._report = report
        self._reported: set[str] = set()

    async def explain(self, client: Client, unmet: Unmet) -> Unmet:
        """Return the result of a failed poll, or its cause if a volume cannot recover without an erased disk."""
        if unmet.final or not self._checks_longhorn:
            return unmet
        try:
            disks = await LonghornDisks.read(client)
            stuck = await find_stuck_volumes(client, disks)
        except KubernetesError:
            return unmet
        for problem, fix in disks.describe():
            if problem not in self._reported:
                self._reported.add(problem)
                warn(self._report, f"{problem}; {fix}")
        if not stuck:
            return unmet
        nodes = join_names(sorted({disk.node for disk in disks.erased}))
        seen = f"too few other nodes remain for the replicas of {join_names(stuck, limit=3)}"
        return Unmet(seen, _HINT, f"you to add the erased disk of {nodes} to Longhorn", final_after=REPAIR_SECONDS)
