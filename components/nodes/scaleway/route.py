"""Check that new machines get a default route in a private network that the cluster did not create."""

import pulumi

from talos_stacks.clients.scaleway import ScalewayError, default_routes
from talos_stacks.platforms.clients import ScalewayLogin, platform_client
from talos_stacks.topology import Topology

from .network import Network
from .provider import LOOKUP_TIMEOUT, SECRET_KEY, settings_of


def check_route(topology: Topology, network: Network, config: pulumi.Config) -> None:
    """Warn if no gateway pushes a default route. It is not an error, because another part of the VPC may push one."""
    location = "platform.foundation" if settings_of(topology).foundation else "platform.privateNetwork"
    gateway = pulumi.Output.from_input(network.gateway or network.locality.zone)
    zone = gateway.apply(lambda gateway_id: gateway_id.partition("/")[0])
    key = config.require_secret(SECRET_KEY)
    _: pulumi.Output[None] = pulumi.Output.all(location, network.id, zone, key).apply(_warn_if_no_route)


async def _warn_if_no_route(values: list[str]) -> None:
    location, network, zone, key = values
    network = network.rpartition("/")[2]
    try:
        async with platform_client(ScalewayLogin(key, LOOKUP_TIMEOUT)) as client:
            routes = await default_routes(client, zone, network)
    except ScalewayError as error:
        pulumi.log.warn(f"{location}: could not check the default route of the private network: {error}")
        return
    if not any(routes.values()):
        change = f"update {min(routes)}" if routes else f"create gateway-id=GATEWAY private-network-id={network}"
        pulumi.log.warn(
            f"{location}: no gateway in {zone} pushes a default route into the private network {network}, and without"
            " one new machines cannot pull images; unless the route comes from elsewhere, run"
            f" `scw vpc-gw gateway-network {change} push-default-route=true zone={zone}`"
        )
