"""What every node has, and every platform: each platform adds its own in talos_stacks/topology/platforms/."""

import re
from collections.abc import Mapping
from ipaddress import IPv4Address, IPv6Address
from typing import ClassVar, Literal, cast

from pydantic import Field, PrivateAttr

from talos_stacks.topology.disk import Disk
from talos_stacks.topology.disk_encryption import DiskEncryption
from talos_stacks.topology.extra_links import LinkName, OtherLink
from talos_stacks.topology.ip_families import Addresses
from talos_stacks.topology.link import Link
from talos_stacks.topology.model import Data, Model
from talos_stacks.topology.role import ROLES, MachineType, Role, RoleName
from talos_stacks.topology.types import Domain, Flag, Interface, Name
from talos_stacks.topology.volume import LocalVolume, SizedDisk


class Node(Model):
    """One machine of the cluster."""

    name: Name = Field(examples=["talos-worker-01", "unnamed"])
    """Its host name, and its identity: another name is another machine."""
    role: RoleName = Field(examples=["worker"])
    """What it is for: controlplane, worker, system for a worker with what the cluster itself needs, or one of roles."""
    addresses: Addresses = Field(alias="address", examples=["192.168.1.121", "192.0.2.1"])
    """Its own address, the only source for machine and machine configuration: one, or a list of one of IPv4 and one of
    IPv6. At the first it is reached."""
    zone: Name | None = None
    """The zone it is in, one of `zones`."""
    image: Name = "default"
    """The image it boots and installs, one of `images`."""
    interface: Interface | None = None
    """Its network interface, where network.interface does not name it."""
    other_links: dict[LinkName, OtherLink] = Field(default_factory=dict)
    """More links by name, such as for storage, and VLANs on the link of its address."""
    retire: Flag = False
    """Whether it leaves the cluster: pods move away, it leaves etcd and is reset. After that run its entry can go."""
    replaces: Domain | None = None
    """The machine of `kubeadm.nodes` whose place it takes: that one leaves when this one has joined."""
    disk_encryption: DiskEncryption | None = None
    """What opens its disks, which are encrypted then. Decide it before the machine is installed."""
    data: Data = Field(default_factory=dict)
    """Values of your own for its templates."""

    _own_role: Role | None = PrivateAttr(default=None)

    @property
    def address(self) -> IPv4Address | IPv6Address:
        """The address by which this program and other machines reach it."""
        return self.addresses[0]

    @property
    def every_address(self) -> tuple[IPv4Address | IPv6Address, ...]:
        """Its address, and those of its other links; not those of dummy links, which many machines may have."""
        others = (link for link in self.other_links.values() if not link.dummy)
        parts = (part for link in others for part in (link, *link.vlans))
        return (*self.addresses, *(each.ip for part in parts for each in part.addresses))

    @property
    def known_role(self) -> Role:
        """Its role with what all its machines have in common."""
        # Asked for every node by each of a thousand: pydantic is slow to find a private attribute.
        return ROLES.get(self.role) or cast(Role, self._own_role)

    @property
    def machine_type(self) -> MachineType:
        """What Talos calls a machine of its role."""
        return self.known_role.machine_type

    @property
    def is_controlplane(self) -> bool:
        """Whether it runs etcd and the Kubernetes API."""
        return self.machine_type == "controlplane"

    # What only some platforms know of a machine; each says it in its own node.

    @property
    def interfaces(self) -> tuple[str, ...]:
        """The names of all its interfaces, where the program makes the machine; nothing where it is there already."""
        return ()

    @property
    def has_tpm(self) -> bool:
        """Whether it may have a TPM, with which disk encryption can seal a key."""
        return False

    @property
    def tpm_setting(self) -> str:
        """What to write at the node so that it has one; nothing where no setting does that."""
        return ""

    @property
    def selected_disk(self) -> Disk | None:
        """The disk that Talos is installed on, where the stack file selects it and not the platform's patch."""
        return None

    @property
    def other_disks(self) -> tuple[Disk, ...]:
        """More disks that the stack file declares."""
        return ()

    @property
    def system_disk_size(self) -> int | None:
        """The size in GiB of the disk that Talos is installed on."""
        return None


Door = Literal[False, True, "during-up"]
"""Never, always, or for as long as the engine works."""


class Platform(Model):
    """What a cluster's machines run on. ``kind`` chooses the class."""

    image_platform: ClassVar[str] = "metal"
    """Talos's own name of the platform: it chooses boot image and installer."""
    default_interface: ClassVar[str | None] = None
    """The name of the first network interface, where the platform decides it."""
    system_disk: ClassVar[str] = "/dev/sda"
    """The disk that Talos is on, where no node names one."""
    has_security_groups: ClassVar[bool] = False
    """Whether a machine gets from others only what this program has the platform let in."""

    kind: str

    @classmethod
    def has_interfaces_like(cls, name: str) -> bool:
        """Whether an interface can have a name: with images for clouds the kernel counts them and never says ens18."""
        return cls.default_interface is None or not re.match(r"en[opsx][0-9a-f]", name)

    @property
    def leases(self) -> bool:
        """Whether its machines keep asking a DHCP server for their address, which is reserved for them there."""
        return False

    @property
    def gives_ipv6(self) -> bool:
        """Whether its machines can have IPv6 addresses; a lease is one of IPv4."""
        return not self.leases

    @property
    def entrances(self) -> tuple[IPv4Address, ...]:
        """Addresses that are no machine's, and lead to the APIs of the machines."""
        return ()

    @property
    def stands_on(self) -> str | None:
        """The stack whose foundation the machines stand on; None where they need none."""
        return None

    @property
    def door(self) -> Door:
        """When ports of the first entrance lead to the machines, which are reached by them then."""
        return False

    def link_of(self, node: Node) -> Link | None:
        """How a node is connected, where more is known of it than the name of one port."""
        return None

    def volumes_of(self, node: Node) -> Mapping[str, LocalVolume]:
        """The local volumes of a node by name."""
        return {}

    def ephemeral_of(self, node: Node) -> SizedDisk | None:
        """The disk that is made for /var; None where that is on the disk that Talos is installed on."""
        return None
