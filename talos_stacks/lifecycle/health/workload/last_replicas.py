"""Find the Longhorn volumes that erasing nodes would destroy.

Longhorn's own guard trusts a stopped replica after its disk was erased (``ListVolumePDBProtectedHealthyReplicasRO``
in longhorn-manager 5ddaa369f). Such a disk is not ready, or has a new UUID (``findNotReadyAndReadyDiskMaps``).
"""

from collections.abc import Collection

from talos_stacks.clients.kubernetes import Client, nodes, unless_not_found
from talos_stacks.clients.kubernetes.objects import Object
from talos_stacks.clients.kubernetes.volumes import is_below
from talos_stacks.lifecycle.health.workload.presets import LONGHORN
from talos_stacks.lifecycle.health.workload.selection import field_of, true_condition


async def find_last_replicas(client: Client, erased: Collection[str], kept: Collection[str] = ()) -> list[str]:
    """Name the volumes with data on these Nodes and no healthy replica on another. Raises KubernetesError.

    The erasure does not touch the replicas below the mount points in ``kept``.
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
    return sorted(
        _describe(volume)
        for volume in await list_longhorn_objects(client, "volumes")
        if volume["metadata"]["name"] in lost
    )


async def moves_replicas_on_cordon(client: Client) -> bool:
    """Return whether Longhorn rebuilds a Node's last replicas elsewhere during its drain. Raises KubernetesError."""
    settings = {
        item["metadata"]["name"]: item.get("value", "") for item in await list_longhorn_objects(client, "settings")
    }
    return str(settings.get("node-drain-policy")).startswith("block-for-eviction")


async def _disks(client: Client) -> dict[tuple[str, str], bool]:
    """Return whether each disk and its Node are ready, by the Node's name and the disk's UUID."""
    ready = {node.name for node in await nodes.nodes(client) if node.ready}
    disks = {}
    for node in await list_longhorn_objects(client, "nodes"):
        name = node["metadata"]["name"]
        is_up = name in ready and true_condition(node, "Ready")
        for disk in (field_of(node, "status.diskStatus") or {}).values():
            disks[name, disk.get("diskUUID")] = bool(is_up and true_condition({"status": disk}, "Ready"))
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
