"""The fake ``openstack`` provider and its resource types."""

from talos_stacks.simulator.fake_providers.cloud_provider import CloudProvider
from talos_stacks.simulator.fake_providers.machines import SimulatorClient
from talos_stacks.simulator.fake_providers.openstack import balancer, image, network, package, port, server, volume
from talos_stacks.simulator.fake_providers.openstack.cloud import Cloud
from talos_stacks.simulator.fake_providers.openstack.functions import functions

KINDS = (
    *(network.Network, network.Subnet, network.Router, network.RouterInterface, network.FloatingIpAssociate),
    *(port.SecGroup, port.SecGroupRule, port.Port, port.PortSecGroupAssociate),
    *(image.Image, server.ServerGroup, server.NovaServer, volume.Volume, volume.VolumeAttach),
    *(balancer.LoadBalancer, balancer.Listener, balancer.Pool, balancer.Monitor, balancer.Member),
)
"""The simulated resource types."""


class Openstack(CloudProvider):
    """The simulated part of the ``openstack`` package."""

    name = "openstack"
    version = package.VERSION
    configuration = package.CONFIGURATION

    def __init__(self, cloud: Cloud | None = None) -> None:
        """``cloud`` defaults to the running lab's."""
        cloud = cloud or Cloud(SimulatorClient())
        super().__init__(cloud, KINDS)
        self.functions = functions(cloud)
