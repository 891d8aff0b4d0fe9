"""The fake ``scaleway`` provider and its resource types."""

import pulumiverse_scaleway

from talos_stacks.simulator.fake_providers.cloud import CloudProvider
from talos_stacks.simulator.fake_providers.machines import SimulatorClient
from talos_stacks.simulator.fake_providers.scaleway import balancer, image, network, server, services
from talos_stacks.simulator.fake_providers.scaleway.cloud import Cloud
from talos_stacks.simulator.fake_providers.sdk import plugin_version, resource_schema

KINDS = (
    *(network.Vpc, network.PrivateNetwork, network.Address),
    *(network.PublicGateway, network.GatewayNetwork, network.Port),
    *(image.Bucket, image.Snapshot, image.Image, server.Volume),
    *(server.PlacementGroup, server.InstanceServer, server.PrivateNic),
    *(balancer.LoadBalancer, balancer.Backend, balancer.Frontend),
    *(services.Instance, services.Database, services.User, services.Privilege),
    *(services.Secret, services.Version, services.Namespace),
)
"""The simulated resource types. To add one, write its class in this package and list it here."""


class Scaleway(CloudProvider):
    """The simulated part of the ``scaleway`` package."""

    name = "scaleway"
    version = plugin_version(pulumiverse_scaleway)
    configuration = resource_schema(pulumiverse_scaleway.Provider).inputs

    def __init__(self, cloud: Cloud | None = None) -> None:
        """``cloud`` defaults to the running lab's."""
        super().__init__(cloud or Cloud(SimulatorClient()), KINDS)
