"""Proxmox VE: virtual machines made from the Image Factory's nocloud image, addresses through the cloud-init drive."""

from collections import abc
from typing import Annotated, ClassVar, Literal

from pydantic import AfterValidator, Field

from talos_stacks.topology.disk import Disk
from talos_stacks.topology.model import refuse
from talos_stacks.topology.node import Node, Platform
from talos_stacks.topology.platforms.proxmox.node import Cpu, Mapping, ProxmoxNode, Vlan, serial_of
from talos_stacks.topology.types import Flag, Https, Interface, Text, distinct, text, typed
from talos_stacks.topology.volume import LocalVolume


def parse_image_format(raw: object) -> str:
    """Take a disk image format that Proxmox imports as it is."""
    form = text(raw, "an image format")
    if form.endswith(".xz"):
        refuse("is an image that Proxmox cannot unpack", "write qcow2 or raw; the Image Factory has both")
    if form not in ("qcow2", "raw"):
        refuse("is not an image format that Proxmox imports", "write qcow2 or raw")
    return form


ImageFormat = Annotated[str, *typed(parse_image_format, enum=["qcow2", "raw"])]


class ProxmoxSettings(Platform):
    """One Proxmox VE cluster, reached through its API. The token comes from the stack's encrypted configuration."""

    image_platform: ClassVar[str] = "nocloud"
    default_interface: ClassVar[str | None] = "eth0"

    kind: Literal["proxmox"]
    """Virtual machines of Proxmox VE."""
    endpoint: Https = Field(examples=["https://pve.example.internal:8006"])
    """The API's URL."""
    insecure: Flag = False
    """Whether to accept an API certificate that no trusted CA has signed."""
    host: Text = Field(examples=["pve"])
    """The Proxmox node that VMs are made on, where a node names no other."""
    datastore: Text = Field(examples=["local-lvm"])
    """Where the VMs' disks live."""
    image_datastore: Text = "local"
    """Where boot images are downloaded to; it must allow the content type import."""
    shared_datastores: Annotated[tuple[Text, ...], AfterValidator(distinct)] = Field(default=(), examples=[["nfs"]])
    """Which of datastore and imageDatastore all hosts share, such as NFS: one download of an image serves them all."""
    image_format: ImageFormat = "qcow2"
    """The format of the boot images: qcow2 or raw."""
    bridge: Interface = "vmbr0"
    """The bridge the VMs' network interface is on."""
    vlan: Vlan | None = None
    """The VLAN tag of that interface."""
    dhcp: Flag = False
    """Whether a DHCP server gives each VM its address, which is reserved there for the node's mac. Without it a
    cloud-init drive does."""
    pool: Text | None = None
    """The resource pool of the VMs; one with the cluster's name when left out."""
    cpu: Cpu = "x86-64-v2-AES"
    """The CPU type of the VMs, where a node names no other."""
    pci_mappings: Annotated[tuple[Mapping, ...], AfterValidator(distinct)] = ()
    """PCI resource mappings that exist in this Proxmox cluster and that nodes may use."""

    @property
    def leases(self) -> bool:
        """As the stack file says."""
        return self.dhcp

    def host_of(self, node: Node) -> str:
        """The Proxmox node a VM is made on."""
        return node.host or self.host if isinstance(node, ProxmoxNode) else self.host

    @property
    def shares_images(self) -> bool:
        """Whether a boot image that one host downloads is there for all."""
        return self.image_datastore in self.shared_datastores

    def image_host_of(self, node: Node) -> str:
        """The Proxmox node that downloads a VM's boot image."""
        return self.host if self.shares_images else self.host_of(node)

    def volumes_of(self, node: Node) -> abc.Mapping[str, LocalVolume]:
        """The volumes of a VM by name."""
        found = node.volumes if isinstance(node, ProxmoxNode) else {}
        return {
            name: LocalVolume.filling(Disk(serial=serial_of(name)), each.size, name, each.filesystem)
            for name, each in found.items()
            if each.filesystem != "none"
        }

    def cpu_of(self, node: Node) -> str:
        """The CPU type of a VM."""
        return node.cpu or self.cpu if isinstance(node, ProxmoxNode) else self.cpu
