"""The package as the engine sees it."""

from talos_stacks.simulator.fake_providers.machines import World
from talos_stacks.simulator.fake_providers.resource import Provider, by_token
from talos_stacks.simulator.fake_providers.scaleway import (
    balancer,
    cloud,
    database,
    image,
    network,
    package,
    port,
    registry,
    secret,
    server,
    volume,
)
from talos_stacks.simulator.fake_providers.scaleway.cloud import Cloud
from talos_stacks.simulator.fake_providers.schema import Failure
from talos_stacks.simulator.fake_providers.values import Properties

KINDS = (
    *(network.Vpc, network.PrivateNetwork, network.Address, network.PublicGateway, network.GatewayNetwork, port.Port),
    *(image.Bucket, image.Snapshot, image.Image, volume.Volume),
    *(server.PlacementGroup, server.Server, server.NetworkCard),
    *(balancer.LoadBalancer, balancer.Backend, balancer.Frontend),
    *(database.Instance, database.Database, database.User, database.Privilege),
    *(secret.Secret, secret.Version, registry.Namespace),
)
"""The resources that are simulated. A new one is a class here, in a file of its own or beside its like."""


class Scaleway(Provider):
    """The simulated part of the ``scaleway`` package."""

    name = "scaleway"
    version = package.VERSION
    configuration = package.CONFIGURATION

    def __init__(self, reached: Cloud | None = None) -> None:
        """Reach a cloud; without one, that of the running lab."""
        self._cloud = reached or Cloud(World())
        self.resources = by_token(*(kind(self._cloud) for kind in KINDS))

    def check_configuration(self, given: Properties) -> list[Failure]:
        """Refuse what has not the form of keys, a project and a place."""
        return cloud.check_configuration(given)

    async def configure(self, given: Properties) -> None:
        """Take keys and place."""
        self._cloud.configure(given)
