"""Find the PersistentVolumes that are attached to a Node, or stored on it."""

from collections.abc import Collection, Mapping
from pathlib import PurePosixPath
from typing import Any

from talos_stacks.clients.kubernetes.client import Client, unless_not_found
from talos_stacks.clients.kubernetes.nodes import Node
from talos_stacks.clients.kubernetes.pods import Pod, is_finished, pods_on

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
    for pod in await pods_on(client, node):
        metadata = pod["metadata"]
        for volume in () if is_finished(pod) else pod["spec"].get("volumes", ()):
            generated = f"{metadata['name']}-{volume['name']}" if "ephemeral" in volume else ""
            if claim := volume.get("persistentVolumeClaim", {}).get("claimName", generated):
                with unless_not_found():
                    path = f"/api/v1/namespaces/{metadata['namespace']}/persistentvolumeclaims/{claim}"
                    attached.discard((await client.get(path))["spec"].get("volumeName"))
    return sorted(attached)


async def local_volumes(client: Client, node: Node) -> list[str]:
    """Name the PersistentVolumes whose data is on a Node, each with its claim. Raises KubernetesError."""
    names = []
    with unless_not_found():
        for volume in (await client.get("/api/v1/persistentvolumes"))["items"]:
            if is_stored_on(volume["spec"], node.name, node.labels):
                name, claim = volume["metadata"]["name"], volume["spec"].get("claimRef")
                names.append(f"{name} ({claim.get('namespace')}/{claim.get('name')})" if claim else name)
    return names


async def has_local_volume(client: Client, node: Node, pod: Pod) -> bool:
    """Return whether a pod claims a PersistentVolume whose data is on a Node. Raises KubernetesError."""
    return any(is_stored_on(spec, node.name, node.labels) for spec in await claimed_volumes(client, pod))


async def claimed_volumes(client: Client, pod: Pod) -> list[Mapping[str, Any]]:
    """Return the spec of each PersistentVolume that a pod claims. Raises KubernetesError."""
    claims = f"/api/v1/namespaces/{pod['metadata']['namespace']}/persistentvolumeclaims"
    specs: list[Mapping[str, Any]] = []
    for volume in pod["spec"].get("volumes") or ():
        if claim := volume.get("persistentVolumeClaim", {}).get("claimName"):
            with unless_not_found():
                if name := (await client.get(f"{claims}/{claim}"))["spec"].get("volumeName"):
                    specs.append((await client.get(f"/api/v1/persistentvolumes/{name}"))["spec"])
    return specs


def is_below(path: str, parents: Collection[str]) -> bool:
    """Return whether a path on a node is one of these folders, or inside one."""
    return any(map(PurePosixPath(path).is_relative_to, parents))


def is_stored_on(spec: Mapping[str, Any], name: str, node_labels: Mapping[str, str]) -> bool:
    """Return whether the data of a PersistentVolume is on the Node with this name and these labels.

    A path is on every Node that its affinity allows. A CSI volume is local if its affinity names only this Node.
    """
    is_path = "local" in spec or "hostPath" in spec
    terms = ((spec.get("nodeAffinity") or {}).get("required") or {}).get("nodeSelectorTerms") or ()
    labels = {"metadata.name": name, "kubernetes.io/hostname": name, **node_labels}
    for term in terms:
        requirements = (*(term.get("matchExpressions") or ()), *(term.get("matchFields") or ()))
        allowed = {item["key"]: item.get("values") or [] for item in requirements if item["operator"] == "In"}
        if [name] in allowed.values() or [labels["kubernetes.io/hostname"]] in allowed.values():
            return True
        if is_path and all(labels.get(key) in values for key, values in allowed.items()):
            return True
    return is_path and not terms
