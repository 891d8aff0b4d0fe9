"""What the API of a kubeadm cluster says of how it is set up. Nothing is changed."""

from collections.abc import Callable, Mapping
from http import HTTPStatus
from typing import Any

from talos_stacks.clients.kubernetes.client import Client, KubernetesError, unless_not_found

_SYSTEM = "/api/v1/namespaces/kube-system"
_CONFIG_MAPS = ("kubeadm-config", "kubelet-config", "kube-proxy", "coredns")


async def read(
    client: Client, lists: Mapping[str, Mapping[str, str]], report: Callable[[str], None]
) -> list[dict[str, Any]]:
    """Return kubeadm's ConfigMaps, the Nodes, the pods of kube-system, and more: ``lists`` has queries by path.

    What is not there, or what this user may not see, is left out; the latter is reported. Raises KubernetesError.
    """
    found = [await _config_map(client, name) for name in _CONFIG_MAPS]
    found.append({**await client.get("/api/v1/nodes"), "kind": "NodeList"})
    found.append({**await client.get(f"{_SYSTEM}/pods"), "kind": "PodList"})
    found += [await _list(client, path, query, report) for path, query in lists.items()]
    return [each for each in found if each]


async def _list(client: Client, path: str, query: Mapping[str, str], report: Callable[[str], None]) -> dict[str, Any]:
    try:
        return await client.get(path, **query)
    except KubernetesError as error:
        if error.status == HTTPStatus.FORBIDDEN:
            report(f"{path} was not read: {error.said}")
        elif error.status != HTTPStatus.NOT_FOUND:
            raise
        return {}


async def _config_map(client: Client, name: str) -> dict[str, Any]:
    with unless_not_found():
        return {**await client.get(f"{_SYSTEM}/configmaps/{name}"), "kind": "ConfigMap"}
    return {}
