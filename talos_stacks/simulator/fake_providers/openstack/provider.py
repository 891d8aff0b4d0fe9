"""The package as the engine sees it."""

from talos_stacks.simulator.fake_providers.machines import World
from talos_stacks.simulator.fake_providers.openstack import (
    balancer,
    cloud,
    image,
    network,
    package,
    port,
    server,
    volume,
)
from talos_stacks.simulator.fake_providers.openstack.cloud import Cloud
from talos_stacks.simulator.fake_providers.resource import Provider, by_token
from talos_stacks.simulator.fake_providers.schema import Failure
from talos_stacks.simulator.fake_providers.values import Properties

KINDS = (
    *(network.Network, network.Subnet, network.Router, network.RouterInterface, network.FloatingIpAssociate),
    *(port.SecGroup, port.SecGroupRule, port.Port, port.PortSecGroupAssociate),
    *(image.Image, server.ServerGroup, server.Server, volume.Volume, volume.VolumeAttach),
    *(balancer.LoadBalancer, balancer.Listener, balancer.Pool, balancer.Monitor, balancer.Member),
)
"""The resources that are simulated."""


class Openstack(Provider):
    """The simulated part of the ``openstack`` package."""

    name = "openstack"
    version = package.VERSION
    configuration = package.CONFIGURATION

    def __init__(self, reached: Cloud | None = None) -> None:
        """Reach a cloud; without one, that of the running lab."""
        self._cloud = reached or Cloud(World())
        self.resources = by_token(*(kind(self._cloud) for kind in KINDS))

    def check_configuration(self, given: Properties) -> list[Failure]:
        """Refuse a configuration that says too little or too much."""
        return cloud.check_configuration(given)

    async def configure(self, given: Properties) -> None:
        """Take region and credentials."""
        self._cloud.configure(given)
