"""Delete Scaleway resources that an interrupted update created but did not record in the state.

The next update would otherwise create a duplicate, or fail with a conflict. A resource is deleted only if it matches
the pending operation in its project, name and tags, is not in the state, and is not in use. Nothing can be using an
orphan, because its dependents are created only after it is in the state.
"""

import asyncio
from collections.abc import Callable, Collection, Mapping
from typing import Any

from talos_stacks.clients.scaleway import ScalewayError, delete_server
from talos_stacks.core.errors import OperationError
from talos_stacks.platforms.clients import ScalewayLogin, platform_client
from talos_stacks.state import StateIndex, StateResource


def delete_orphan(pending: StateResource, state: StateIndex, read_config: Callable[[str], Any]) -> str:
    """Delete the orphan of a pending resource, and describe the outcome. Raises OperationError.

    The result is "" if the orphan cannot be identified. ``read_config`` returns a decrypted value of the stack file.
    """
    inputs, kind = pending.inputs, pending.kind
    # A private NIC needs no tags, because it belongs to one of the stack's Instances.
    list_request = _list_request(kind, inputs) if inputs.get("tags") or kind == "PrivateNic" else None
    key = read_config("scalewaySecretKey") if list_request else None
    if not list_request or not key:
        return ""
    known_ids = {_bare_id(str(item.id)) for item in state}
    try:
        count = asyncio.run(_delete(key, *list_request, inputs, known_ids))
    except ScalewayError as error:
        raise OperationError(f"it may exist at Scaleway and could not be deleted: {error}") from None
    return "it existed at Scaleway and was deleted" if count else "it does not exist at Scaleway"


def _list_request(kind: str, inputs: Mapping[str, Any]) -> tuple[str, Mapping[str, str]] | None:
    zone, project, name = (inputs.get(key, "") for key in ("zone", "projectId", "name"))
    match kind:
        case "Ip":
            query = {"private_network_id": _bare_id(inputs["sources"][0]["privateNetworkId"]), "project_id": project}
            return f"/ipam/v1/regions/{inputs['region']}/ips", query
        case "Snapshot" | "Volume":
            return f"/block/v1/zones/{zone}/{kind.lower()}s", {"name": name, "project_id": project}
        case "Image" | "Server":
            return f"/instance/v1/zones/{zone}/{kind.lower()}s", {"name": name, "project": project}
        case "PrivateNic":
            return f"/instance/v1/zones/{zone}/servers/{_bare_id(inputs['serverId'])}/private_nics", {}
    return None


async def _delete(
    key: str, path: str, query: Mapping[str, str], inputs: Mapping[str, Any], known_ids: Collection[str]
) -> int:
    """Delete the listed resources that match ``inputs`` and are not in ``known_ids``, and return their count."""
    collection = path.rpartition("/")[2]
    async with platform_client(ScalewayLogin(key)) as client:
        orphan_ids = [
            item["id"]
            async for item in client.listed(path, collection, **query)
            if item["id"] not in known_ids and _is_match(item, inputs) and not _is_in_use(item)
        ]
        for orphan_id in orphan_ids:
            if collection == "servers":
                await delete_server(client, inputs["zone"], orphan_id)
            else:
                await client.delete(f"{path}/{orphan_id}")
    return len(orphan_ids)


def _is_match(item: Mapping[str, Any], inputs: Mapping[str, Any]) -> bool:
    """Return whether a listed resource is the pending one. The API returns an address with its prefix length."""
    if "serverId" in inputs:
        return bool(item["private_network_id"] == _bare_id(inputs["privateNetworkId"]))
    matches = item.get("name") == inputs.get("name")
    if "address" in inputs:
        matches = item["address"].partition("/")[0] == inputs["address"]
    return matches and set(inputs["tags"]) <= set(item["tags"])


def _is_in_use(item: Mapping[str, Any]) -> bool:
    return bool(item.get("private_nics") or item.get("resource")) or item.get("status") == "in_use"


def _bare_id(resource_id: str) -> str:
    return resource_id.rpartition("/")[2]
