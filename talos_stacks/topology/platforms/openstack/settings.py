"""The models of OpenStack: a node with its port and volumes, and the platform settings."""

from collections.abc import Mapping
from ipaddress import IPv4Address
from typing import Annotated, ClassVar, Literal, override

from pydantic import AfterValidator, Field

from talos_stacks.topology.disks import DeclaredVolume, LocalVolume, SizedDisk, VolumeName
from talos_stacks.topology.marks import NO_REVIEW, Affects, ProviderInput
from talos_stacks.topology.model import Exclusive, Model
from talos_stacks.topology.node import Node, Platform, PortForwardMode
from talos_stacks.topology.role import MachineType
from talos_stacks.topology.types import Address, Flag, Https, Integer, OpenStackId, OpenStackReference, Text, distinct
from talos_stacks.topology.unknown_values import OutputKind

MIN_DISK_GIB = 10
"""The smallest system disk that Talos supports."""

Policy = Literal["anti-affinity", "soft-anti-affinity"]


class BootVolume(Model):
    """A boot volume, for flavors that have no disk or whose disk is lost with the host."""

    size: Annotated[Integer, Field(ge=MIN_DISK_GIB), NO_REVIEW] = Field(examples=[40])
    """The volume size in GiB. Talos needs at least 10."""
    type: Annotated[Text | None, NO_REVIEW] = None
    """The volume type. Defaults to the cloud's default type."""


class DataVolume(Model):
    """A data volume with a filesystem, mounted at /var/mnt/<name>. Talos identifies it by its size."""

    size: Annotated[Integer, Field(ge=1), NO_REVIEW, ProviderInput("size")] = Field(examples=[100])
    """The volume size in GiB, which must differ from the node's other volumes. It can be increased later."""
    type: Annotated[Text | None, NO_REVIEW, ProviderInput("volumeType")] = None
    """The volume type. Defaults to the cloud's default type."""
    availability_zone: Annotated[Text | None, NO_REVIEW, ProviderInput("availabilityZone")] = None
    """The volume's availability zone, for clouds that do not attach volumes across zones."""
    filesystem: Annotated[Literal["xfs", "ext4"], NO_REVIEW] = "xfs"
    """The filesystem to format the volume with."""
    adopt: Annotated[OpenStackId | None, Exclusive("volume")] = None
    """The ID of an existing volume to import into the stack, with its data. Remove this key after the import."""
    retire: Annotated[Flag, NO_REVIEW] = False
    """Delete the volume with its data. Remove the entry after that update."""


class OpenStackNode(Node):
    """An OpenStack server."""

    flavor: Annotated[Text, NO_REVIEW, Affects.INFRASTRUCTURE, ProviderInput("flavorName", reboots=True)] = Field(
        examples=["m1.large"]
    )
    """The flavor name. Talos needs 2 vCPUs and 2 GiB of memory on a control plane node, and 1 GiB on a worker."""
    availability_zone: Annotated[Text | None, NO_REVIEW, Affects.INFRASTRUCTURE, ProviderInput("availabilityZone")] = (
        None
    )
    """The server's availability zone. Defaults to `platform.availabilityZone`."""
    boot_volume: Annotated[BootVolume | None, NO_REVIEW, Affects.INFRASTRUCTURE, ProviderInput("blockDevices")] = None
    """The volume that the server boots from. Defaults to `platform.bootVolume`."""
    volumes: Annotated[dict[VolumeName, DataVolume], NO_REVIEW, Affects.VOLUMES] = Field(default_factory=dict)
    """The node's data volumes by name. They are kept when the server is replaced."""
    adopt: Annotated[OpenStackId | None, Exclusive("server"), Affects.INFRASTRUCTURE] = None
    """The ID of an existing server to import into the stack unchanged; requires `port`. Remove this key after the
    import."""
    port: Annotated[OpenStackId | None, Exclusive("port"), Affects.INFRASTRUCTURE] = None
    """The ID of an existing port with the node's address, such as a previous server's. By default, one is created."""

    @property
    def kept_volumes(self) -> dict[str, DataVolume]:
        """The volumes that are not retired."""
        return {name: volume for name, volume in self.volumes.items() if not volume.retire}

    @property
    @override
    def is_vm(self) -> bool:
        """Always true on this platform."""
        return True

    @property
    @override
    def is_imported(self) -> bool:
        """Whether the node has `adopt`."""
        return self.adopt is not None

    @property
    @override
    def interfaces(self) -> tuple[str, ...]:
        """Only eth0, because a server has one port."""
        return ("eth0",)

    @property
    @override
    def system_disk_size(self) -> int | None:
        """The boot volume size, if the node sets its own."""
        return self.boot_volume.size if self.boot_volume else None


class User(Model):
    """A Keystone user. The password is the stack secret `openstackSecret`."""

    name: Text
    """The user name."""
    project: Text
    """The name of the project to create the cluster in."""
    domain: Text = "Default"
    """The domain of both the user and the project."""


class Subnet(Model):
    """An existing network and its subnets."""

    id: OpenStackReference
    """The ID of the existing network."""
    subnet: OpenStackReference
    """The ID of the subnet that matches the IPv4 range in `network.nodes`."""
    ipv6_subnet: OpenStackReference | None = None
    """The ID of the subnet that matches the IPv6 range in `network.nodes`. Required if the nodes use IPv6."""
    port_security: Flag = True
    """Whether the network has port security. Without it, no security groups and allowed address pairs are set, and only
    `firewall` protects the nodes."""


class FloatingGateway(Model):
    """The floating IP whose ports forward to the nodes. It needs Neutron's port forwarding extension."""

    address: Annotated[Address, Exclusive("floating IP"), OutputKind.PUBLIC_ADDRESS] = Field(examples=["203.0.113.20"])
    """An unattached floating IP of the project. Create it in advance, because it is part of the node certificates."""


class ForwardedApis(Model):
    """Port forwards from `platform.gateway` for reaching the nodes from outside. `firewall` says who may use them."""

    open: PortForwardMode = False
    """When the port forwards are open: only during a command (during-up), also afterward to the nodes that
    are configured (true), or never (false). With false, nodes are reached at their private addresses."""


class ServerGroups(Model):
    """Server group policies. anti-affinity requires separate hosts, and soft-anti-affinity only prefers them."""

    controlplane: Annotated[Policy, NO_REVIEW] = "anti-affinity"
    """The policy for control plane nodes. Two on one host would be two etcd members that fail together."""
    worker: Annotated[Policy, NO_REVIEW] = "soft-anti-affinity"
    """The policy for workers. By default, they share hosts only if there are not enough."""

    def policy_of(self, machine_type: MachineType) -> Policy:
        return self.controlplane if machine_type == "controlplane" else self.worker


class OpenStackSettings(Platform):
    """One OpenStack project in one region. The password or credential secret is the stack secret `openstackSecret`."""

    image_platform: ClassVar[str] = "openstack"
    default_interface: ClassVar[str | None] = "eth0"
    system_disk: ClassVar[str] = "/dev/vda"
    route_hint: ClassVar[str] = (
        "from outside the cloud, set platform.talosApi.open, platform.gateway.address and firewall.talosApi"
        " (docs/how-to/openstack.md#reach-the-nodes)"
    )

    kind: Annotated[Literal["openstack"], Affects.INFRASTRUCTURE]
    """Create the nodes as OpenStack servers."""
    auth_url: Annotated[Https, Affects.INFRASTRUCTURE] = Field(examples=["https://cloud.example.net:5000/v3"])
    """The URL of the Keystone identity service."""
    region: Annotated[Text, Affects.INFRASTRUCTURE] = Field(examples=["RegionOne"])
    """The region to create all resources in."""
    application_credential: Annotated[OpenStackId | None, Affects.INFRASTRUCTURE] = None
    """The ID of the application credential to authenticate with, which determines the project. Set either this or
    `user`."""
    user: Annotated[User | None, Affects.INFRASTRUCTURE] = None
    """The user to authenticate as. Set either this or `applicationCredential`."""
    insecure: Annotated[Flag, Affects.INFRASTRUCTURE] = False
    """Skip TLS certificate verification for the OpenStack APIs."""
    network: Annotated[Subnet | None, Affects.INFRASTRUCTURE] = None
    """An existing network for the servers. By default, a network, subnet and router are created, and the cloud takes
    its own addresses from the last quarter of the subnet."""
    external_network: Annotated[OpenStackReference | None, Affects.INFRASTRUCTURE] = None
    """The ID of the external network for the new router. Required unless `network` names an existing network."""
    image_format: Annotated[Literal["qcow2", "raw"], NO_REVIEW, Affects.INFRASTRUCTURE] = "qcow2"
    """The format of the boot images. Clouds that use Ceph prefer raw."""
    availability_zone: Annotated[Text | None, NO_REVIEW, Affects.INFRASTRUCTURE] = None
    """The default availability zone for servers. A node can override it."""
    server_groups: Annotated[ServerGroups, NO_REVIEW, Affects.INFRASTRUCTURE] = ServerGroups()
    """How servers are spread across hosts. A server joins its group only when it is created."""
    boot_volume: Annotated[BootVolume | None, NO_REVIEW, Affects.INFRASTRUCTURE] = None
    """The default boot volume for servers. If omitted, servers boot from their flavor's disk."""
    security_groups: Annotated[tuple[OpenStackReference, ...], AfterValidator(distinct), Affects.INFRASTRUCTURE] = ()
    """The IDs of extra security groups for workers, such as for user traffic. Every server also gets the cluster's own
    group."""
    routes_pods: Annotated[Flag, NO_REVIEW, Affects.INFRASTRUCTURE] = False
    """Allow pod addresses on the servers' ports, for a CNI that does not tunnel, such as Cilium with native routing."""
    load_balancer: Annotated[Flag, NO_REVIEW, Affects.INFRASTRUCTURE] = False
    """Create a load balancer for the Kubernetes API, at the address in `apiServer.loadBalancers`."""
    load_balancer_pool: Annotated[
        OpenStackReference | None, Exclusive("load balancer pool"), Affects.INFRASTRUCTURE
    ] = None
    """The ID of an existing load balancer pool, such as a kubeadm cluster's, to add the control plane nodes to."""
    vip_port: Annotated[OpenStackReference | None, Exclusive("port"), Affects.INFRASTRUCTURE] = None
    """The ID of an existing port that reserves `network.vip`. By default, one is created."""
    floating_address: Annotated[
        Address | None, Exclusive("floating IP"), OutputKind.PUBLIC_ADDRESS, Affects.INFRASTRUCTURE
    ] = Field(default=None, examples=["203.0.113.10"])
    """A floating IP of the project to attach to the load balancer or, without one, to the VIP."""
    gateway: Annotated[FloatingGateway | None, Affects.INFRASTRUCTURE] = None
    """The floating IP for the port forwards of `talosApi`."""
    talos_api: Annotated[ForwardedApis, Affects.INFRASTRUCTURE] = ForwardedApis()
    """Access to the Talos and Kubernetes APIs from outside the cloud's network."""

    @override
    def login_inputs(self) -> dict[str, str]:
        """Return the provider's inputs that say who logs in."""
        if self.user is None:
            return {"applicationCredentialId": self.application_credential or ""}
        domains = dict.fromkeys(("userDomainName", "projectDomainName"), self.user.domain)
        return {"userName": self.user.name, "tenantName": self.user.project, **domains}

    @property
    @override
    def server_scope(self) -> str:
        """The region. The stack file does not name the project of an application credential."""
        return f"{self.region} of {self.auth_url}"

    @property
    @override
    def exposing_keys(self) -> tuple[str, ...]:
        """The keys of the floating IPs, and of an existing network if the stack opens its ports to that network.

        The stack's own router lets no connection in.
        """
        network = self.network if self.has_security_groups else None
        values = {"network": network, "floatingAddress": self.floating_address, "gateway": self.gateway}
        return tuple(key for key, value in values.items() if value)

    @property
    @override
    def public_load_balancer(self) -> IPv4Address | None:
        """The floating IP, if it is attached to the load balancer."""
        return self.floating_address if self.load_balancer else None

    @property
    @override
    def gateway_addresses(self) -> tuple[IPv4Address, ...]:
        """The gateway's address, followed by the floating IP that replaces its forward to the Kubernetes API."""
        if self.gateway is None:
            return ()
        if self.floating_address:
            return self.gateway.address, self.floating_address
        return (self.gateway.address,)

    @property
    @override
    def port_forward_mode(self) -> PortForwardMode:
        """The value of ``talosApi.open``. Without a gateway, which validation requires, nothing is forwarded."""
        return self.talos_api.open if self.gateway else False

    @property
    @override
    def forwards_need_state(self) -> bool:
        """A forward is recognized by its subnet, and only the state knows the ID of one that the stack has created."""
        return bool(self.port_forward_mode) and self.network is None

    @property
    @override
    def has_managed_forwards(self) -> bool:
        """True in both open modes, because a forward to a node in maintenance mode never stays open."""
        return bool(self.port_forward_mode)

    @property
    @override
    def endpoint_forward(self) -> IPv4Address | None:
        """The floating IP of the VIP or load balancer."""
        return self.floating_address

    @property
    @override
    def has_security_groups(self) -> bool:  # type: ignore[override]  # a constant on the other platforms
        """Whether the ports get security groups, which need port security."""
        return self.network is None or self.network.port_security

    @property
    @override
    def drops_pod_addresses(self) -> bool:
        """Whether port security drops packets that have the address of a pod."""
        return self.has_security_groups and not self.routes_pods

    @override
    def worker_security_groups(self) -> tuple[str, ...]:
        """Return the groups in ``securityGroups``."""
        return self.security_groups

    @property
    @override
    def has_existing_pool(self) -> bool:  # type: ignore[override]  # a constant on the other platforms
        """Whether ``loadBalancerPool`` names a pool for the control plane nodes."""
        return bool(self.load_balancer_pool)

    def zone_of(self, node: Node) -> str | None:
        """Return a server's availability zone."""
        return (node.availability_zone if isinstance(node, OpenStackNode) else None) or self.availability_zone

    def boot_volume_of(self, node: Node) -> BootVolume | None:
        """Return a server's boot volume, or None if it boots from its flavor's disk."""
        return (node.boot_volume if isinstance(node, OpenStackNode) else None) or self.boot_volume

    @override
    def declared_volumes(self, node: Node) -> Mapping[str, DeclaredVolume]:
        """Return a server's `volumes`."""
        return node.volumes if isinstance(node, OpenStackNode) else {}

    @override
    def volumes_of(self, node: Node) -> Mapping[str, LocalVolume]:
        """Return a server's volumes by name."""
        volumes = node.kept_volumes if isinstance(node, OpenStackNode) else {}
        return {
            name: LocalVolume.filling(SizedDisk(volume.size), volume.size, name, volume.filesystem)
            for name, volume in volumes.items()
        }
