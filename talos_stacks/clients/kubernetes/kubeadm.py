"""Read the configuration of a kubeadm cluster from its API, without changing anything."""

from collections.abc import Callable, Mapping
from http import HTTPStatus
from typing import Any

from talos_stacks.clients.kubernetes.client import Client, KubernetesError, unless_not_found

_SYSTEM = "/api/v1/namespaces/kube-system"
_CONFIG_MAPS = ("kubeadm-config", "kubelet-config", "kube-proxy", "coredns")


async def read(
    client: Client, lists: Mapping[str, Mapping[str, str]], report: Callable[[str], None]
) -> list[dict[str, Any]]:
    """Return kubeadm's ConfigMaps, the Nodes, the kube-system pods, and the extra ``lists`` (queries by path).

    Missing objects are skipped. Extra lists that the user may not read are reported and skipped.
    Raises KubernetesError.
    """
    objects = [await _config_map(client, name) for name in _CONFIG_MAPS]
    objects.append({**await client.get("/api/v1/nodes"), "kind": "NodeList"})
    objects.append({**await client.get(f"{_SYSTEM}/pods"), "kind": "PodList"})
    objects += [await _list(client, path, query, report) for path, query in lists.items()]
    return [item for item in objects if item]


async def _list(client: Client, path: str, query: Mapping[str, str], report: Callable[[str], None]) -> dict[str, Any]:
    try:
        return await client.get(path, **query)
    except KubernetesError as error:
        if error.status == HTTPStatus.FORBIDDEN:
            report(f"cannot read {path}: {error.message}")
        elif error.status != HTTPStatus.NOT_FOUND:
            raise
        return {}


async def _config_map(client: Client, name: str) -> dict[str, Any]:
    with unless_not_found():
        return {**await client.get(f"{_SYSTEM}/configmaps/{name}"), "kind": "ConfigMap"}
    return {}
