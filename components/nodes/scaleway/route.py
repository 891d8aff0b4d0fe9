"""Whether new machines get a default route in a private network that the cluster does not make itself."""

import pulumi

from talos_stacks.clients.scaleway import Client, ScalewayError
from talos_stacks.clients.scaleway.gateway import default_routes
from talos_stacks.topology import Topology

from .network import Network
from .provider import SECRET_KEY, settings_of

_PATIENCE = 5.0  # seconds: a preview works without the API too


def check_route(topology: Topology, network: Network, config: pulumi.Config) -> None:
    """Warn if no gateway pushes one. This is not a refusal, as the route may come from elsewhere in the VPC."""
    place = "platform.foundation" if settings_of(topology).foundation else "platform.privateNetwork"
    gateway = pulumi.Output.from_input(network.gateway or network.place.zone)
    zone = gateway.apply(lambda identity: identity.partition("/")[0])
    key = config.require_secret(SECRET_KEY)
    _: pulumi.Output[None] = pulumi.Output.all(place, network.id, zone, key).apply(_ask)


async def _ask(known: list[str]) -> None:
    place, network, zone, key = known
    network = network.rpartition("/")[2]
    try:
        async with Client(key, timeout=_PATIENCE) as client:
            routes = await default_routes(client, zone, network)
    except ScalewayError as error:
        pulumi.log.info(f"{place}: the default route of the private network could not be checked: {error}")
        return
    if not any(routes.values()):
        change = f"update {min(routes)}" if routes else f"create gateway-id=GATEWAY private-network-id={network}"
        pulumi.log.warn(
            f"{place}: no gateway in {zone} pushes a default route into the private network {network}, and without"
            " one new machines cannot pull images; unless the route comes from elsewhere, run"
            f" `scw vpc-gw gateway-network {change} push-default-route=true zone={zone}`"
        )
