"""What a killed run has made at Scaleway without putting it on record: the next run would make it again, or be refused.

Only what has the tags of the stack, is not on record and is what the run was making is deleted. Nothing uses it: what
would use it is made after it is on record.
"""

import asyncio
from collections.abc import Collection, Mapping
from typing import Any

from talos_stacks.clients.scaleway import Client, ScalewayError
from talos_stacks.project import PROJECT
from talos_stacks.pulumi_cli.recover import Stack

_KEY = f"{PROJECT}:scalewaySecretKey"


def deleted(stack: Stack, resource: Mapping[str, Any]) -> str:
    """Delete what ``resource`` was to be, and say so; return nothing where that cannot be found out."""
    inputs = resource.get("inputs") or {}
    wanted = _list_with(resource["type"], inputs)
    key = stack.config("--show-secrets").get(_KEY, {}).get("value") if wanted else None
    if not wanted or not key or not inputs.get("tags"):
        return ""
    known = {str(each.get("id")).rpartition("/")[2] for each in stack.deployment().get("resources", [])}
    try:
        count = asyncio.run(_delete(key, *wanted, inputs, known))
    except ScalewayError as error:
        return f"it may exist at Scaleway, and is not deleted there: {error}"
    return "it existed at Scaleway, and is deleted there" if count else "it does not exist at Scaleway"


def _list_with(kind: str, inputs: Mapping[str, Any]) -> tuple[str, str, Mapping[str, str]] | None:
    """Return the list that a resource would be in: its path, its key in the answer, and what narrows it down."""
    match kind:
        case "scaleway:ipam/ip:Ip":
            network = inputs["sources"][0]["privateNetworkId"].rpartition("/")[2]
            return f"/ipam/v1/regions/{inputs['region']}/ips", "ips", {"private_network_id": network}
        case "scaleway:block/snapshot:Snapshot":
            return f"/block/v1/zones/{inputs['zone']}/snapshots", "snapshots", {"name": inputs["name"]}
        case "scaleway:instance/image:Image":
            return f"/instance/v1/zones/{inputs['zone']}/images", "images", {"name": inputs["name"]}
    return None


async def _delete(
    key: str, path: str, name: str, query: Mapping[str, str], inputs: Mapping[str, Any], known: Collection[str]
) -> int:
    """Delete what is in a list as it was wanted, and not ``known``; return how many there were."""
    async with Client(key) as client:
        found = [
            each["id"]
            async for each in client.listed(path, name, **query)
            if each["id"] not in known and _is_wanted(each, inputs)
        ]
        for identity in found:
            await client.delete(f"{path}/{identity}")
    return len(found)


def _is_wanted(there: Mapping[str, Any], inputs: Mapping[str, Any]) -> bool:
    """Whether it has the tags and the name, or the address, which the API has with the length of its network."""
    same = there.get("name") == inputs.get("name")
    if "address" in inputs:
        same = there["address"].partition("/")[0] == inputs["address"]
    return same and set(inputs["tags"]) <= set(there["tags"])
