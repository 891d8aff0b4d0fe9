"""The fake ``scaleway`` provider and its resource types."""

from talos_stacks.simulator.fake_providers.cloud_provider import CloudProvider
from talos_stacks.simulator.fake_providers.machines import SimulatorClient
from talos_stacks.simulator.fake_providers.scaleway import (
    balancer,
    database,
    image,
    network,
    package,
    placement,
    port,
    registry,
    secret,
    server,
    volume,
)
from talos_stacks.simulator.fake_providers.scaleway.cloud import Cloud

KINDS = (
    *(network.Vpc, network.PrivateNetwork, network.Address, network.PublicGateway, network.GatewayNetwork, port.Port),
    *(image.Bucket, image.Snapshot, image.Image, volume.Volume),
    *(placement.PlacementGroup, server.InstanceServer, server.PrivateNic),
    *(balancer.LoadBalancer, balancer.Backend, balancer.Frontend),
    *(database.Instance, database.Database, database.User, database.Privilege),
    *(secret.Secret, secret.Version, registry.Namespace),
)
"""The simulated resource types. To add one, write its class in this package and list it here."""


class Scaleway(CloudProvider):
    """The simulated part of the ``scaleway`` package."""

    name = "scaleway"
    version = package.VERSION
    configuration = package.CONFIGURATION

    def __init__(self, cloud: Cloud | None = None) -> None:
        """``cloud`` defaults to the running lab's."""
        super().__init__(cloud or Cloud(SimulatorClient()), KINDS)
