"""The schemas of the simulated part of the ``scaleway`` package, read from the installed SDK."""

import pulumiverse_scaleway
from pulumiverse_scaleway import block, databases, instance, ipam, loadbalancers, network, registry, secrets
from pulumiverse_scaleway import object as storage

from talos_stacks.simulator.fake_providers.sdk import plugin_version, resource_schema

VERSION = plugin_version(pulumiverse_scaleway)
CONFIGURATION = resource_schema(pulumiverse_scaleway.Provider, pulumiverse_scaleway.ProviderArgs).inputs
VPC = resource_schema(network.Vpc, network.VpcArgs)
PRIVATE_NETWORK = resource_schema(network.PrivateNetwork, network.PrivateNetworkArgs)
GATEWAY = resource_schema(network.PublicGateway, network.PublicGatewayArgs)
PORT = resource_schema(network.PublicGatewayPatRule, network.PublicGatewayPatRuleArgs)
GATEWAY_NETWORK = resource_schema(network.GatewayNetwork, network.GatewayNetworkArgs)
ADDRESS = resource_schema(ipam.Ip, ipam.IpArgs)
BUCKET = resource_schema(storage.Bucket, storage.BucketArgs)
SNAPSHOT = resource_schema(block.Snapshot, block.SnapshotArgs)
VOLUME = resource_schema(block.Volume, block.VolumeArgs)
IMAGE = resource_schema(instance.Image, instance.ImageArgs)
PLACEMENT_GROUP = resource_schema(instance.PlacementGroup, instance.PlacementGroupArgs)
SERVER = resource_schema(instance.Server, instance.ServerArgs)
PRIVATE_NIC = resource_schema(instance.PrivateNic, instance.PrivateNicArgs)
BALANCER = resource_schema(loadbalancers.LoadBalancer, loadbalancers.LoadBalancerArgs)
BACKEND = resource_schema(loadbalancers.Backend, loadbalancers.BackendArgs)
FRONTEND = resource_schema(loadbalancers.Frontend, loadbalancers.FrontendArgs)
DATABASE_INSTANCE = resource_schema(databases.Instance, databases.InstanceArgs)
DATABASE = resource_schema(databases.Database, databases.DatabaseArgs)
DATABASE_USER = resource_schema(databases.User, databases.UserArgs)
PRIVILEGE = resource_schema(databases.Privilege, databases.PrivilegeArgs)
SECRET = resource_schema(secrets.Secret, secrets.SecretArgs)
SECRET_VERSION = resource_schema(secrets.Version, secrets.VersionArgs)
NAMESPACE = resource_schema(registry.Namespace, registry.NamespaceArgs)
