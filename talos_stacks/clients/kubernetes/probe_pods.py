"""Pods that exist only to have an address in the pod network, and connections to them from an API server."""

import asyncio
from http import HTTPStatus

from talos_stacks.clients.kubernetes.client import Client, KubernetesError, unless_not_found
from talos_stacks.clients.kubernetes.pods import Pod

PODS = "/api/v1/namespaces/kube-system/pods"
_NAME = "talos-stacks-probe"
_LABEL = "app.kubernetes.io/name"
_CLOSED_PORT = 9
_CONNECT_TIMEOUT = 3.0  # seconds; the API server itself tries for 30


def is_probe(pod: Pod) -> bool:
    """Return whether a pod is a probe pod."""
    return (pod["metadata"].get("labels") or {}).get(_LABEL) == _NAME


async def by_node(client: Client) -> dict[str, Pod]:
    """Return the probe pods by the names of their Nodes."""
    listed = (await client.get(PODS, labelSelector=f"{_LABEL}={_NAME}"))["items"]
    return {pod["spec"]["nodeName"]: pod for pod in listed}


async def create(client: Client, node: str) -> Pod:
    """Create the probe pod of a Node. It gets its address with its sandbox, so its container never has to start."""
    container = {
        "name": "probe",
        "image": "registry.k8s.io/pause:3.10",
        "imagePullPolicy": "Never",
        "securityContext": {"allowPrivilegeEscalation": False, "capabilities": {"drop": ["ALL"]}},
    }
    spec = {
        "nodeName": node,
        "containers": [container],
        "tolerations": [{"operator": "Exists"}],
        "terminationGracePeriodSeconds": 0,
        "automountServiceAccountToken": False,
        "securityContext": {"runAsNonRoot": True, "runAsUser": 65535, "seccompProfile": {"type": "RuntimeDefault"}},
    }
    return await client.post(PODS, {"metadata": {"name": f"{_NAME}-{node}", "labels": {_LABEL: _NAME}}, "spec": spec})


async def delete_all(client: Client) -> None:
    """Delete the probe pods, including those of an interrupted run."""
    for pod in (await by_node(client)).values():
        with unless_not_found():
            await client.delete(f"{PODS}/{pod['metadata']['name']}")


def address_of(pod: Pod) -> str:
    """Return a pod's address, or "" if it has none yet."""
    return str((pod.get("status") or {}).get("podIP", ""))


def rejection(pod: Pod) -> str:
    """Return why the kubelet has not admitted a pod, such as OutOfpods, or "" if it has."""
    status = pod.get("status") or {}
    return str(status.get("reason", "it has failed")) if status.get("phase") == "Failed" else ""


async def connect(client: Client, pod: Pod) -> str:
    """Let the API server connect to a pod. Return "" if the pod answers, and otherwise the reason.

    Nothing listens in the pod, so its answer is to refuse the connection. Raises KubernetesError if the API server has
    not tried to connect.
    """
    try:
        async with asyncio.timeout(_CONNECT_TIMEOUT):
            await client.text(f"{PODS}/{pod['metadata']['name']}:{_CLOSED_PORT}/proxy/")
    except TimeoutError:
        return f"no answer in {_CONNECT_TIMEOUT:.0f} s"
    except KubernetesError as error:
        if error.status != HTTPStatus.SERVICE_UNAVAILABLE:
            raise
        return "" if f"{_CLOSED_PORT}: connect: connection refused" in error.message else error.message
    return ""
