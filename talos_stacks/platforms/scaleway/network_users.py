"""Find the clusters that use a private network, by the tags that they put on the addresses that they reserve."""

from collections import Counter
from collections.abc import Mapping, Sequence
from urllib.parse import urlencode

from talos_stacks.clients.scaleway import ScalewayError
from talos_stacks.core.errors import OperationError
from talos_stacks.findings import join_names, plural
from talos_stacks.platforms.clients import ScalewayLogin, platform_client

CLUSTER_TAG = "talos-stacks"
"""The tag that the guard searches for."""
_STACK = "stack="


def tags_for_stack(stack: str) -> tuple[str, str]:
    return CLUSTER_TAG, f"{_STACK}{stack}"


def stack_from_tags(tags: Sequence[str]) -> str:
    return next((tag.removeprefix(_STACK) for tag in tags if tag.startswith(_STACK)), "another stack")


async def count_addresses(network: str, secret_key: str, project: str) -> Counter[str]:
    """Return by stack how many addresses clusters have in the network (``region/id``). Raises OperationError."""
    region, _, network_id = network.partition("/")
    path, query = f"/ipam/v1/regions/{region}/ips", {"private_network_id": network_id, "tags": CLUSTER_TAG}
    try:
        async with platform_client(ScalewayLogin(secret_key)) as api:
            if project:
                # IPAM denies a request only if it names a project. Otherwise a key without rights gets an empty list.
                await api.get(f"{path}?{urlencode({**query, 'project_id': project})}")
            addresses = [address async for address in api.listed(path, "ips", **query)]
    except ScalewayError as error:
        raise OperationError(f"cannot check whether a cluster uses the foundation: {error}") from None
    return Counter(stack_from_tags(address["tags"]) for address in addresses)


def describe_users(by_stack: Mapping[str, int]) -> str:
    return join_names(
        f"stack {stack} ({plural(count, 'address', 'addresses')})" for stack, count in sorted(by_stack.items())
    )


async def require_unused_network(network: str, keys: Mapping[str, str], *, leaving: str = "") -> None:
    """Raise OperationError if a cluster has addresses in the network, other than that of the stack ``leaving``."""
    by_stack = await count_addresses(network, keys["secretKey"], keys.get("accessKey", "").partition("@")[2])
    by_stack.pop(leaving, None)
    if by_stack:
        raise OperationError(
            f"private network {network} is still used by {describe_users(by_stack)}; nothing was deleted."
            f" If you no longer need that cluster and its data, run"
            f" `talos-stacks destroy --stack {min(by_stack)}` first"
        )
