"""Whether a cluster stands on a private network of Scaleway's."""

from collections import Counter
from collections.abc import Mapping

from talos_stacks.clients.scaleway import Client, ScalewayError
from talos_stacks.lifecycle.errors import Refused
from talos_stacks.lifecycle.foundation_guard.spec import MARK, stack_in


async def nobody_stands_on(network: str, keys: Mapping[str, str]) -> None:
    """Look for addresses of clusters in a network, which is ``region/id``. Raises Refused, which names their stacks."""
    region, _, identity = network.partition("/")
    found: Counter[str] = Counter()
    try:
        async with Client(keys["secretKey"]) as api:
            path = f"/ipam/v1/regions/{region}/ips"
            async for address in api.listed(path, "ips", private_network_id=identity, tags=MARK):
                found[stack_in(address["tags"])] += 1
    except ScalewayError as error:
        raise Refused(f"whether a cluster stands on the foundation is not known: {error}") from None
    if found:
        stacks = ", ".join(f"{count} of {stack}" for stack, count in sorted(found.items()))
        raise Refused(
            f"a cluster stands on the private network {network} (addresses there: {stacks}); nothing was deleted."
            f" End it first: `talos-stacks destroy --stack {min(found)}`"
        )
