"""The schemas of the simulated part of the ``openstack`` package, read from the installed SDK."""

import pulumi_openstack
from pulumi_openstack import blockstorage, compute, images, loadbalancer, networking

from talos_stacks.simulator.fake_providers.sdk import plugin_version, resource_schema

VERSION = plugin_version(pulumi_openstack)
CONFIGURATION = resource_schema(pulumi_openstack.Provider, pulumi_openstack.ProviderArgs).inputs
NETWORK = resource_schema(networking.Network, networking.NetworkArgs)
SUBNET = resource_schema(networking.Subnet, networking.SubnetArgs)
ROUTER = resource_schema(networking.Router, networking.RouterArgs)
ROUTER_INTERFACE = resource_schema(networking.RouterInterface, networking.RouterInterfaceArgs)
PORT = resource_schema(networking.Port, networking.PortArgs)
PORT_GROUPS = resource_schema(networking.PortSecGroupAssociate, networking.PortSecGroupAssociateArgs)
SECURITY_GROUP = resource_schema(networking.SecGroup, networking.SecGroupArgs)
SECURITY_GROUP_RULE = resource_schema(networking.SecGroupRule, networking.SecGroupRuleArgs)
FLOATING_ASSOCIATE = resource_schema(networking.FloatingIpAssociate, networking.FloatingIpAssociateArgs)
IMAGE = resource_schema(images.Image, images.ImageArgs)
SERVER = resource_schema(compute.Instance, compute.InstanceArgs)
SERVER_GROUP = resource_schema(compute.ServerGroup, compute.ServerGroupArgs)
VOLUME = resource_schema(blockstorage.Volume, blockstorage.VolumeArgs)
VOLUME_ATTACH = resource_schema(compute.VolumeAttach, compute.VolumeAttachArgs)
BALANCER = resource_schema(loadbalancer.LoadBalancer, loadbalancer.LoadBalancerArgs)
LISTENER = resource_schema(loadbalancer.Listener, loadbalancer.ListenerArgs)
POOL = resource_schema(loadbalancer.Pool, loadbalancer.PoolArgs)
MONITOR = resource_schema(loadbalancer.Monitor, loadbalancer.MonitorArgs)
MEMBER = resource_schema(loadbalancer.Member, loadbalancer.MemberArgs)
