"""Read and change ConfigMaps, including those with the configuration of a kubeadm cluster."""

from collections.abc import Callable, Iterator, Mapping, Sequence
from http import HTTPStatus
from typing import Any

from talos_stacks.clients.kubernetes.client import Client, KubernetesError, unless_conflict, unless_not_found

_PATH = "/api/v1/namespaces/kube-system/configmaps"
_MAX_CONFLICTS = 100
"""Each conflict is the success of another writer, and the nodes of a batch can all write at once."""


async def read_data(client: Client, name: str) -> Mapping[str, str]:
    """Return the data, which is empty if the ConfigMap does not exist. Raises KubernetesError."""
    with unless_not_found():
        return (await client.get(f"{_PATH}/{name}")).get("data") or {}
    return {}


async def find_in_any_namespace(client: Client, name: str) -> list[dict[str, Any]]:
    """Return the ConfigMaps with this name. Raises KubernetesError."""
    listed = await client.get("/api/v1/configmaps", fieldSelector=f"metadata.name={name}")
    return [{**item, "kind": "ConfigMap"} for item in listed.get("items") or ()]


async def merge_data(client: Client, name: str, data: Mapping[str, str | None]) -> None:
    """Set these keys, and keep the others. A value of None removes its key. Raises KubernetesError."""
    with unless_not_found():
        await client.merge(f"{_PATH}/{name}", {"data": data})
        return
    added = {key: value for key, value in data.items() if value is not None}
    with unless_conflict():
        await client.post(_PATH, {"metadata": {"name": name}, "data": added})
        return
    await client.merge(f"{_PATH}/{name}", {"data": data})  # Another writer has just created it.


async def update_key(client: Client, name: str, key: str, change: Callable[[str], str]) -> None:
    """Replace a value with what ``change`` makes of it. An empty text stands for no key. Raises KubernetesError.

    If another writer changes the ConfigMap in between, ``change`` is called again.
    """

    async def attempt() -> None:
        found = await _config_map(client, name)
        old = (found.get("data") or {}).get(key, "")
        new = change(old)
        if new == old:
            return
        if found:
            precondition = {"resourceVersion": found["metadata"].get("resourceVersion")}
            await client.merge(f"{_PATH}/{name}", {"metadata": precondition, "data": {key: new or None}})
        else:
            await client.post(_PATH, {"metadata": {"name": name}, "data": {key: new}})

    for _ in range(_MAX_CONFLICTS):
        with unless_conflict():
            await attempt()
            return
    await attempt()


SAVED_LABELS = "talos-stacks-node-labels"
"""The ConfigMap in kube-system in which a migration keeps the labels of the old Nodes, by the successors' names."""
_CONFIG_MAPS = ("kubeadm-config", "kubelet-config", "kube-proxy", "coredns")


async def read_kubeadm_objects(
    client: Client, lists: Mapping[str, Mapping[str, str]], report: Callable[[str], None]
) -> list[dict[str, Any]]:
    """Return kubeadm's ConfigMaps, the Nodes, the kube-system pods, and the extra ``lists`` (queries by path).

    It adds the ConfigMaps that those lists' workloads on the host network use, because they may name a local address.
    Missing objects are skipped. Extra lists that the user may not read are reported and skipped.
    Raises KubernetesError.
    """
    objects = [await _config_map(client, name) for name in _CONFIG_MAPS]
    objects.append({**await client.get("/api/v1/nodes"), "kind": "NodeList"})
    objects.append({**await client.get("/api/v1/namespaces/kube-system/pods"), "kind": "PodList"})
    objects += [await _read_optional(client, path, query, report) for path, query in lists.items()]
    known = {f"{_PATH}/{name}" for name in _CONFIG_MAPS}
    for path in sorted(set(_config_map_paths(objects)) - known):
        if config_map := await _read_optional(client, path, {}, report):
            objects.append({**config_map, "kind": "ConfigMap"})
    return [item for item in objects if item]


def config_map_names(pod: Mapping[str, Any]) -> Iterator[str]:
    """Yield the names of the ConfigMaps that a pod spec mounts or takes environment variables from."""
    references = []
    for volume in pod.get("volumes") or ():
        references.append(volume.get("configMap"))
        references += (source.get("configMap") for source in (volume.get("projected") or {}).get("sources") or ())
    for container in (*(pod.get("initContainers") or ()), *(pod.get("containers") or ())):
        references += (source.get("configMapRef") for source in container.get("envFrom") or ())
        references += ((entry.get("valueFrom") or {}).get("configMapKeyRef") for entry in container.get("env") or ())
    yield from (str(reference.get("name")) for reference in references if reference)


def _config_map_paths(responses: Sequence[Mapping[str, Any]]) -> Iterator[str]:
    for response in responses:
        for item in response.get("items") or ():
            spec = item.get("spec") or {}
            job = spec.get("jobTemplate", {}).get("spec", spec)
            pod = job.get("template", {}).get("spec", spec)
            if pod.get("hostNetwork"):
                namespace = item["metadata"].get("namespace", "default")
                yield from (f"/api/v1/namespaces/{namespace}/configmaps/{name}" for name in config_map_names(pod))


async def _read_optional(
    client: Client, path: str, query: Mapping[str, str], report: Callable[[str], None]
) -> dict[str, Any]:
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
        return {**await client.get(f"{_PATH}/{name}"), "kind": "ConfigMap"}
    return {}
