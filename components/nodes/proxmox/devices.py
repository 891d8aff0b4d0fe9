"""What a VM has: disks, a cloud-init drive, network interfaces, devices of its host."""

import pulumi_proxmoxve as proxmoxve

from talos_stacks.topology import ProxmoxNode, ProxmoxSettings, Topology
from talos_stacks.topology.platforms.proxmox.node import PciDevice, serial_of

from .platform import Platform


def efi_disk(node: ProxmoxNode, settings: ProxmoxSettings) -> proxmoxve.VmLegacyEfiDiskArgs | None:
    """Return where UEFI keeps its variables. Without keys, an image for secure boot may enter its own."""
    if node.bios != "ovmf":
        return None
    return proxmoxve.VmLegacyEfiDiskArgs(datastore_id=settings.datastore, type="4m", pre_enrolled_keys=False)


def tpm(node: ProxmoxNode, settings: ProxmoxSettings) -> proxmoxve.VmLegacyTpmStateArgs | None:
    """Return its TPM, if it is to have one."""
    return proxmoxve.VmLegacyTpmStateArgs(datastore_id=settings.datastore, version="v2.0") if node.tpm else None


def system_disk(node: ProxmoxNode, settings: ProxmoxSettings, platform: Platform) -> proxmoxve.VmLegacyDiskArgs:
    """Return the disk that Talos is on, which is made of the boot image."""
    return proxmoxve.VmLegacyDiskArgs(
        interface="scsi0",
        datastore_id=settings.datastore,
        import_from=platform.image(node).id,
        size=node.disk_size,
        discard="on",
        ssd=True,
        iothread=True,
    )


def data_disks(node: ProxmoxNode, settings: ProxmoxSettings) -> list[proxmoxve.VmLegacyDiskArgs]:
    """Return those of the volumes, in the order of their slots, which is the provider's."""
    return [
        proxmoxve.VmLegacyDiskArgs(
            interface=f"scsi{disk.slot}",
            datastore_id=disk.datastore or settings.datastore,
            size=disk.size,
            serial=serial_of(name),
            discard="on",
            ssd=True,
            iothread=True,
        )
        for name, disk in sorted(node.volumes.items(), key=lambda each: each[1].slot)
    ]


def network_devices(node: ProxmoxNode, settings: ProxmoxSettings) -> list[proxmoxve.VmLegacyNetworkDeviceArgs]:
    """Return the interface with the node's address, and the others behind it."""
    first = proxmoxve.VmLegacyNetworkDeviceArgs(
        bridge=settings.bridge, vlan_id=settings.vlan, mac_address=node.mac and node.mac.upper()
    )
    others = (
        proxmoxve.VmLegacyNetworkDeviceArgs(
            bridge=each.bridge or settings.bridge, vlan_id=each.vlan, mac_address=each.mac and each.mac.upper()
        )
        for each in node.network_devices
    )
    return [first, *others]


def cloud_init(
    topology: Topology, node: ProxmoxNode, settings: ProxmoxSettings
) -> proxmoxve.VmLegacyInitializationArgs:
    """Return the drive that gives it its address before it has a configuration."""
    site = topology.site_of(node)
    return proxmoxve.VmLegacyInitializationArgs(
        datastore_id=settings.datastore,
        dns=proxmoxve.VmLegacyInitializationDnsArgs(servers=[str(server) for server in site.nameservers]),
        ip_configs=[_ip_config(topology, node)],
    )


def _ip_config(topology: Topology, node: ProxmoxNode) -> proxmoxve.VmLegacyInitializationIpConfigArgs:
    """Return the addresses and default routes of the first interface, by family."""
    gateways = {each.version: str(each) for each in topology.site_of(node).gateways}
    given = {each.version: topology.with_prefix(each) for each in node.addresses}
    ipv4, ipv6 = proxmoxve.VmLegacyInitializationIpConfigIpv4Args, proxmoxve.VmLegacyInitializationIpConfigIpv6Args
    return proxmoxve.VmLegacyInitializationIpConfigArgs(
        ipv4=ipv4(address=given[4], gateway=gateways.get(4)) if 4 in given else None,
        ipv6=ipv6(address=given[6], gateway=gateways.get(6)) if 6 in given else None,
    )


def pci(device: PciDevice) -> proxmoxve.VmLegacyHostpciArgs:
    """Return a device of the host that is passed through."""
    return proxmoxve.VmLegacyHostpciArgs(
        device=str(device.device),
        mapping=device.mapping,
        pcie=device.pcie,
        rombar=device.rombar,
        xvga=device.xvga,
    )
