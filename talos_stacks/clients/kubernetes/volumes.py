"""Find the CSI volumes that are still attached to a drained Node."""

from talos_stacks.clients.kubernetes.client import Client, unless_not_found
from talos_stacks.clients.kubernetes.drain import is_finished

_ATTACHMENTS = "/apis/storage.k8s.io/v1/volumeattachments"


async def volumes_to_detach(client: Client, node: str) -> list[str]:
    """Return the PersistentVolumes that are attached to a Node, although none of its pods uses them.

    The volumes of pods that a drain leaves, such as those of DaemonSets, never detach. Raises KubernetesError.
    """
    attached: set[str] = set()
    with unless_not_found():
        specs = (item["spec"] for item in (await client.get(_ATTACHMENTS))["items"])
        attached = {spec["source"].get("persistentVolumeName") for spec in specs if spec["nodeName"] == node} - {None}
    if not attached:
        return []
    for pod in (await client.get("/api/v1/pods", fieldSelector=f"spec.nodeName={node}"))["items"]:
        metadata = pod["metadata"]
        for volume in () if is_finished(pod) else pod["spec"].get("volumes", ()):
            generated = f"{metadata['name']}-{volume['name']}" if "ephemeral" in volume else ""
            if claim := volume.get("persistentVolumeClaim", {}).get("claimName", generated):
                with unless_not_found():
                    path = f"/api/v1/namespaces/{metadata['namespace']}/persistentvolumeclaims/{claim}"
                    attached.discard((await client.get(path))["spec"].get("volumeName"))
    return sorted(attached)
