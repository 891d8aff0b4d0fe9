"""Replace the DaemonSet pods that still have a node's old address."""

from talos_stacks.clients.kubernetes.client import Client, unless_not_found


async def delete_daemon_pods_at(client: Client, node: str, address: str) -> None:
    """Delete a Node's DaemonSet pods with this IP, so that they are recreated. Raises KubernetesError.

    A pod on the host network that outlives a reboot keeps its IP in its status, where probes and Services read it.
    """
    for pod in (await client.get("/api/v1/pods", fieldSelector=f"spec.nodeName={node}"))["items"]:
        metadata = pod["metadata"]
        is_daemon = any(owner["kind"] == "DaemonSet" for owner in metadata.get("ownerReferences") or ())
        if is_daemon and (pod.get("status") or {}).get("podIP") == address:
            with unless_not_found():
                await client.delete(f"/api/v1/namespaces/{metadata['namespace']}/pods/{metadata['name']}")
