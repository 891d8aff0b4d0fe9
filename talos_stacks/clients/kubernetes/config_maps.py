"""Find ConfigMaps, and read and change the data of one in kube-system, which need not exist yet."""

from collections.abc import Mapping
from typing import Any

from talos_stacks.clients.kubernetes.client import Client, unless_not_found

_PATH = "/api/v1/namespaces/kube-system/configmaps"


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
    await client.post(_PATH, {"metadata": {"name": name}, "data": added})
