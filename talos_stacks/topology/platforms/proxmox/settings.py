"""The platform settings for Proxmox VE. VMs boot the nocloud image and get addresses from a cloud-init drive."""

import re
from collections import abc
from typing import Annotated, ClassVar, Literal

from pydantic import AfterValidator, Field

from talos_stacks.topology.model import Exclusive, reject
from talos_stacks.topology.node import Node, Platform
from talos_stacks.topology.pasted_text import AsciiName, Bridge
from talos_stacks.topology.platforms.proxmox.node import (
    EPHEMERAL,
    CacheMode,
    Cpu,
    Mapping,
    ProxmoxNode,
    ScsiController,
    Vlan,
    VmDisk,
    serial_of,
)
from talos_stacks.topology.types import Flag, Https, distinct, text, typed
from talos_stacks.topology.volume import LocalVolume, SlottedDisk


def parse_image_format(raw: object) -> str:
    """Parse a disk image format that Proxmox can import directly."""
    image_format = text(raw, "an image format")
    if image_format.endswith(".xz"):
        reject("is compressed, and Proxmox cannot unpack it", "use qcow2 or raw; the Image Factory has both")
    if image_format not in ("qcow2", "raw"):
        reject("is not an image format that Proxmox can import", "use qcow2 or raw")
    return image_format


def parse_pool(raw: object) -> str:
    """Parse the name of a resource pool, as ``verify_poolname`` in pve-access-control does."""
    pool = text(raw, "a pool name")
    if not re.fullmatch(r"[A-Za-z0-9._-]+(/[A-Za-z0-9._-]+){0,2}", pool):
        reject("is not a pool name", "use letters, digits, `.`, `-` and `_`, and `/` between up to three levels")
    return pool


def starts_with_letter(pool: str) -> bool:
    """Return whether Proxmox VE 9 would create a pool with this name. It keeps those that 8.4 created."""
    return pool.rpartition("/")[2][:1].isalpha()


Pool = Annotated[str, *typed(parse_pool, minLength=1)]
ImageFormat = Annotated[str, *typed(parse_image_format, enum=["qcow2", "raw"])]


class ProxmoxSettings(Platform):
    """One Proxmox VE cluster. The API token is the stack secret `proxmoxApiToken`."""

    image_platform: ClassVar[str] = "nocloud"
    default_interface: ClassVar[str | None] = "eth0"

    kind: Literal["proxmox"]
    """Create the nodes as Proxmox VE virtual machines."""
    endpoint: Https = Field(examples=["https://pve.example.internal:8006"])
    """The URL of the Proxmox VE API."""
    insecure: Flag = False
    """Skip TLS certificate verification for the Proxmox VE API."""
    host: AsciiName = Field(examples=["pve"])
    """The default Proxmox host. A node can override it. Changing it migrates the other VMs that are on the old one,
    unless that host is offline."""
    datastore: AsciiName = Field(examples=["local-lvm"])
    """The datastore for the VM disks. A node can override it."""
    image_datastore: AsciiName = "local"
    """The datastore that boot images are downloaded to. It must allow the content type import."""
    shared_datastores: Annotated[tuple[AsciiName, ...], AfterValidator(distinct)] = Field(
        default=(), examples=[["nfs"]]
    )
    """Which of the stack's datastores all hosts share, such as over NFS. An image on a shared datastore is
    downloaded only once, and the VMs with a disk on it are created one at a time."""
    image_format: ImageFormat = "qcow2"
    """The format of the boot images."""
    bridge: Bridge = "vmbr0"
    """The bridge for each VM's primary network device. A node can override it."""
    vlan: Vlan | None = None
    """The VLAN tag for each VM's primary network device. By default, it is untagged. A node can override it."""
    dhcp: Flag = False
    """Get each node's address from a DHCP reservation for its `mac`. By default, a cloud-init drive sets it."""
    pool: Annotated[Pool | None, Exclusive("pool", lambda settings, _: settings.on_server(settings.pool))] = None
    """The resource pool to create for the VMs, which must not exist yet. Its name starts with a letter. Defaults
    to the cluster name."""
    cpu: Cpu = "x86-64-v2-AES"
    """The default CPU type for VMs, which must support x86-64-v2. A node can override it."""
    scsi_controller: ScsiController | None = None
    """The SCSI controller of the VMs. Without it, a new VM gets virtio-scsi-single, and an existing one keeps its
    controller. A node can override it."""
    disk_cache: CacheMode | None = None
    """The cache mode of the VM disks. Without it, a new disk gets none, and an existing one keeps its mode. A node or a
    disk can override it."""
    on_boot: Flag = True
    """Start each VM when its host boots. A node can override it."""
    smbios_serial: Flag | None = None
    """Give each VM the SMBIOS serial number `h=NAME;i=VMID`, from which the Proxmox CSI driver learns the VM's ID.
    False removes the serial number, and without the key a VM keeps its own. A node can override it."""
    pci_mappings: Annotated[tuple[Mapping, ...], AfterValidator(distinct)] = ()
    """The existing PCI resource mappings in the Proxmox cluster that nodes may use."""

    @property
    def leases(self) -> bool:
        """Whether ``dhcp`` is set."""
        return self.dhcp

    def on_server(self, name: object) -> list[str]:
        """Qualify the name of a VM or a pool, if there is one, with its Proxmox VE cluster."""
        return [f"{name} on {self.endpoint.rstrip('/')}"] if name else []

    def pool_of(self, cluster_name: str) -> str:
        """Return the name of the stack's resource pool."""
        return self.pool or cluster_name

    def host_of(self, node: Node) -> str:
        """Return the Proxmox host that the stack file gives a VM."""
        return node.host or self.host if isinstance(node, ProxmoxNode) else self.host

    @property
    def shares_images(self) -> bool:
        """Whether a boot image that one host downloads is available to all hosts."""
        return self.image_datastore in self.shared_datastores

    def image_host_of(self, node: Node) -> str:
        """Return the Proxmox host that downloads a VM's boot image."""
        return self.host if self.shares_images else self.host_of(node)

    def volumes_of(self, node: Node) -> abc.Mapping[str, LocalVolume]:
        """Return a VM's mounted volumes by name."""
        volumes = node.volumes if isinstance(node, ProxmoxNode) else {}
        mounted = {}
        for name, volume in volumes.items():
            if volume.filesystem != "none":
                disk = SlottedDisk(slot=volume.slot, serial=serial_of(name))
                mounted[name] = LocalVolume.filling(disk, volume.size, name, volume.filesystem)
        return mounted

    def ephemeral_of(self, node: Node) -> SlottedDisk | None:
        """Return a VM's separate disk for /var."""
        if isinstance(node, ProxmoxNode) and node.ephemeral:
            return SlottedDisk(slot=node.ephemeral.slot, serial=EPHEMERAL)
        return None

    def datastore_of(self, node: ProxmoxNode, disk: VmDisk | None = None) -> str:
        """Return the datastore of one of a VM's extra disks, or else of its system disk."""
        return (disk and disk.datastore) or node.datastore or self.datastore

    def cache_of(self, node: ProxmoxNode, disk: VmDisk | None = None) -> CacheMode | None:
        """Return the cache mode that the stack file gives an extra disk, or else the system disk."""
        return (disk and disk.cache) or node.disk_cache or self.disk_cache

    def bridge_of(self, node: ProxmoxNode) -> str:
        """Return the bridge of a VM's primary network device."""
        return node.bridge or self.bridge

    def vlan_of(self, node: ProxmoxNode) -> int | None:
        """Return the VLAN tag of a VM's primary network device, or None if it is untagged."""
        return self.vlan if node.vlan is None else node.vlan or None

    def networks_of(self, node: ProxmoxNode) -> list[tuple[str, int | None]]:
        """Return the bridge and the VLAN tag of each of a VM's network devices."""
        bridge = self.bridge_of(node)
        others = ((device.bridge or bridge, device.vlan) for device in node.network_devices)
        return [(bridge, self.vlan_of(node)), *others]

    def starts_on_boot(self, node: ProxmoxNode) -> bool:
        """Return whether a VM starts with its host."""
        return self.on_boot if node.on_boot is None else node.on_boot

    def has_smbios_serial(self, node: ProxmoxNode) -> bool | None:
        """Return whether a VM is to have its name and ID as its serial number, or None if it keeps its own."""
        return self.smbios_serial if node.smbios_serial is None else node.smbios_serial

    def scsi_controller_of(self, node: ProxmoxNode) -> ScsiController | None:
        """Return the SCSI controller that the stack file gives a VM, if any."""
        return node.scsi_controller or self.scsi_controller

    def cpu_of(self, node: Node) -> str:
        """Return a VM's CPU type."""
        return node.cpu or self.cpu if isinstance(node, ProxmoxNode) else self.cpu
