"""Check whether any cluster uses a Scaleway private network."""

from collections import Counter
from collections.abc import Mapping
from urllib.parse import urlencode

from talos_stacks.clients.scaleway import ScalewayError
from talos_stacks.findings import join_names, plural
from talos_stacks.lifecycle.errors import OperationError
from talos_stacks.lifecycle.foundation_guard.spec import CLUSTER_TAG, stack_from_tags
from talos_stacks.platform_clients import ScalewayLogin, platform_client


async def require_unused_network(network: str, keys: Mapping[str, str]) -> None:
    """Raise OperationError, naming the stacks, if clusters have addresses in the network (``region/id``)."""
    region, _, network_id = network.partition("/")
    path, query = f"/ipam/v1/regions/{region}/ips", {"private_network_id": network_id, "tags": CLUSTER_TAG}
    try:
        async with platform_client(ScalewayLogin(keys["secretKey"])) as api:
            if project := keys.get("accessKey", "").partition("@")[2]:
                # IPAM denies a request only if it names a project. Otherwise a key without rights gets an empty list.
                await api.get(f"{path}?{urlencode({**query, 'project_id': project})}")
            addresses = [address async for address in api.listed(path, "ips", **query)]
    except ScalewayError as error:
        raise OperationError(f"cannot check whether a cluster uses the foundation: {error}") from None
    if by_stack := Counter(stack_from_tags(address["tags"]) for address in addresses):
        stacks = join_names(
            f"stack {stack} ({plural(count, 'address', 'addresses')})" for stack, count in sorted(by_stack.items())
        )
        raise OperationError(
            f"private network {network} is still used by {stacks}; nothing was deleted."
            f" If you no longer need that cluster and its data, run"
            f" `talos-stacks destroy --stack {min(by_stack)}` first"
        )
