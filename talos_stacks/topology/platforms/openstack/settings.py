"""OpenStack: servers made from the Image Factory's openstack image, each on a port with its address."""

from collections.abc import Mapping
from typing import Annotated, ClassVar, Literal

from pydantic import AfterValidator, Field

from talos_stacks.topology.model import Model
from talos_stacks.topology.node import Node, Platform
from talos_stacks.topology.platforms.openstack.node import BootVolume, OpenStackNode
from talos_stacks.topology.role import MachineType
from talos_stacks.topology.types import Address, Flag, Https, OpenStackId, Text, distinct
from talos_stacks.topology.volume import LocalVolume, SizedDisk

Policy = Literal["anti-affinity", "soft-anti-affinity"]


class User(Model):
    """A user of the identity service."""

    name: Text
    """The user's name."""
    project: Text
    """The name of the project that the cluster is in."""
    domain: Text = "Default"
    """The domain of the user and of the project."""


class Subnet(Model):
    """A network that exists."""

    id: OpenStackId
    """The network's id."""
    subnet: OpenStackId
    """The id of its subnet that has the addresses of network.nodes."""
    ipv6_subnet: OpenStackId | None = None
    """The id of that which has those of IPv6, where servers have some."""


class ServerGroups(Model):
    """How the servers of a role keep apart: on hosts of their own, or (soft) where there are enough."""

    controlplane: Policy = "anti-affinity"
    """Control planes: two on one host are two votes of etcd that go down together."""
    worker: Policy = "soft-anti-affinity"
    """Workers."""

    def policy_of(self, machine_type: MachineType) -> Policy:
        """The policy for machines of a type."""
        return self.controlplane if machine_type == "controlplane" else self.worker


class OpenStackSettings(Platform):
    """One project in one region. The secret of who asks is openstackSecret in the stack's encrypted configuration."""

    image_platform: ClassVar[str] = "openstack"
    default_interface: ClassVar[str | None] = "eth0"
    system_disk: ClassVar[str] = "/dev/vda"
    has_security_groups: ClassVar[bool] = True

    kind: Literal["openstack"]
    """Servers of OpenStack."""
    auth_url: Https = Field(examples=["https://cloud.example.net:5000/v3"])
    """The URL of the identity service."""
    region: Text = Field(examples=["RegionOne"])
    """The region that everything is in."""
    application_credential: OpenStackId | None = None
    """The id of the application credential that asks; it knows its project."""
    user: User | None = None
    """The user who asks, where that is no application credential."""
    insecure: Flag = False
    """Whether to accept certificates of the cloud that no trusted CA has signed."""
    network: Subnet | None = None
    """The network of the servers. One is made when left out, with a subnet, of which the cloud takes
    addresses for itself from the last quarter, and a router."""
    external_network: OpenStackId | None = None
    """The external network that the router leads to, where the network is made."""
    image_format: Literal["qcow2", "raw"] = "qcow2"
    """The format of the boot images; clouds with Ceph prefer raw."""
    availability_zone: Text | None = None
    """The availability zone of the servers, where a node names no other."""
    server_groups: ServerGroups = ServerGroups()
    """How servers are spread over hosts. A server enters its group when it is made."""
    boot_volume: BootVolume | None = None
    """The volume that each server boots from; the disk of its flavor when left out."""
    security_groups: Annotated[tuple[OpenStackId, ...], AfterValidator(distinct)] = ()
    """More security groups of the workers, such as one that lets users in. Each server has one for the cluster."""
    routes_pods: Flag = False
    """Whether pods reach each other without a tunnel, as with Cilium's native routing: ports then let them pass."""
    load_balancer: Flag = False
    """Whether to make a load balancer for the Kubernetes API, at the address in apiServer.loadBalancers."""
    load_balancer_pool: OpenStackId | None = None
    """The pool of a load balancer that exists, such as the one of a kubeadm cluster: control planes are its members."""
    vip_port: OpenStackId | None = None
    """The port that keeps network.vip for the control planes, where there is one. One is made when left out."""
    floating_address: Address | None = Field(default=None, examples=["203.0.113.10"])
    """A floating address of the project that leads to the load balancer, or else to the VIP."""

    def zone_of(self, node: Node) -> str | None:
        """The availability zone of a server."""
        return (node.availability_zone if isinstance(node, OpenStackNode) else None) or self.availability_zone

    def boot_volume_of(self, node: Node) -> BootVolume | None:
        """The volume that a server boots from; None for the disk of its flavor."""
        return (node.boot_volume if isinstance(node, OpenStackNode) else None) or self.boot_volume

    def volumes_of(self, node: Node) -> Mapping[str, LocalVolume]:
        """The volumes of a server by name."""
        found = node.volumes if isinstance(node, OpenStackNode) else {}
        return {
            name: LocalVolume.filling(SizedDisk(each.size), each.size, name, each.filesystem)
            for name, each in found.items()
        }
