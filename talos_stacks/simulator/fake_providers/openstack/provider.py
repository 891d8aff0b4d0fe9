"""The fake ``openstack`` provider and its resource types."""

import pulumi_openstack

from talos_stacks.simulator.fake_providers.cloud import CloudProvider
from talos_stacks.simulator.fake_providers.machines import SimulatorClient
from talos_stacks.simulator.fake_providers.openstack import network, port, server, storage
from talos_stacks.simulator.fake_providers.openstack.cloud import Cloud
from talos_stacks.simulator.fake_providers.sdk import plugin_version, resource_schema

KINDS = (
    *(network.Network, network.Subnet, network.Router, network.RouterInterface, network.FloatingIpAssociate),
    *(port.SecGroup, port.SecGroupRule, port.Port, port.PortSecGroupAssociate),
    *(storage.Image, server.ServerGroup, server.NovaServer, storage.Volume, storage.VolumeAttach),
    *(network.LoadBalancer, network.Listener, network.Pool, network.Monitor, network.Member),
)


class Openstack(CloudProvider):
    """The simulated part of the ``openstack`` package."""

    name = "openstack"
    version = plugin_version(pulumi_openstack)
    configuration = resource_schema(pulumi_openstack.Provider).inputs

    def __init__(self, cloud: Cloud | None = None) -> None:
        """``cloud`` defaults to the running lab's."""
        cloud = cloud or Cloud(SimulatorClient())
        super().__init__(cloud, KINDS)
        self.functions = server.functions(cloud)
