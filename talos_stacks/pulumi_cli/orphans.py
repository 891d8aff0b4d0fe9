"""Delete Scaleway resources that an interrupted update created but did not record in the state.

The next update would otherwise create a duplicate, or fail with a conflict. A resource is deleted only if it has the
stack's tags, is not in the state and matches the pending operation. Nothing can be using it, because its dependents
are created only after it is in the state.
"""

import asyncio
from collections.abc import Collection, Mapping
from typing import Any

from talos_stacks.clients.scaleway import Client, ScalewayError
from talos_stacks.project import PROJECT
from talos_stacks.pulumi_cli.stack import PulumiStack

_SECRET_KEY_CONFIG = f"{PROJECT}:scalewaySecretKey"


def delete_orphan(stack: PulumiStack, resource: Mapping[str, Any]) -> str:
    """Delete the orphan of a pending ``resource`` and describe the outcome. Return "" if it cannot be identified."""
    inputs = resource.get("inputs") or {}
    list_request = _list_request(resource["type"], inputs)
    key = stack.config("--show-secrets").get(_SECRET_KEY_CONFIG, {}).get("value") if list_request else None
    if not list_request or not key or not inputs.get("tags"):
        return ""
    known_ids = {str(item.get("id")).rpartition("/")[2] for item in stack.deployment().get("resources", [])}
    try:
        count = asyncio.run(_delete(key, *list_request, inputs, known_ids))
    except ScalewayError as error:
        return f"it may exist at Scaleway and could not be deleted: {error}"
    return "it existed at Scaleway and was deleted" if count else "it does not exist at Scaleway"


def _list_request(type_token: str, inputs: Mapping[str, Any]) -> tuple[str, str, Mapping[str, str]] | None:
    """Return the API path, response key and query parameters of the list that would contain the resource."""
    match type_token:
        case "scaleway:ipam/ip:Ip":
            network = inputs["sources"][0]["privateNetworkId"].rpartition("/")[2]
            return f"/ipam/v1/regions/{inputs['region']}/ips", "ips", {"private_network_id": network}
        case "scaleway:block/snapshot:Snapshot":
            return f"/block/v1/zones/{inputs['zone']}/snapshots", "snapshots", {"name": inputs["name"]}
        case "scaleway:instance/image:Image":
            return f"/instance/v1/zones/{inputs['zone']}/images", "images", {"name": inputs["name"]}
    return None


async def _delete(
    key: str, path: str, list_key: str, query: Mapping[str, str], inputs: Mapping[str, Any], known_ids: Collection[str]
) -> int:
    """Delete the listed resources that match ``inputs`` and are not in ``known_ids``, and return their count."""
    async with Client(key) as client:
        orphan_ids = [
            item["id"]
            async for item in client.listed(path, list_key, **query)
            if item["id"] not in known_ids and _is_match(item, inputs)
        ]
        for orphan_id in orphan_ids:
            await client.delete(f"{path}/{orphan_id}")
    return len(orphan_ids)


def _is_match(item: Mapping[str, Any], inputs: Mapping[str, Any]) -> bool:
    """Return whether the tags and the name or address match. The API returns an address with its prefix length."""
    matches = item.get("name") == inputs.get("name")
    if "address" in inputs:
        matches = item["address"].partition("/")[0] == inputs["address"]
    return matches and set(inputs["tags"]) <= set(item["tags"])
