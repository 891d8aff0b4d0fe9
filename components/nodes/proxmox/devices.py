"""The devices of a VM: disks, guest agent, cloud-init drive, network interfaces and PCI passthrough."""

import pulumi_proxmoxve as proxmoxve

from talos_stacks.topology import ProxmoxNode, ProxmoxSettings, Topology
from talos_stacks.topology.platforms.proxmox.settings import PciDevice, interface_of, serial_of

from .deployed import DeployedVm
from .platform import Platform
from .positions import volume_order


def efi_disk(node: ProxmoxNode, settings: ProxmoxSettings) -> proxmoxve.VmLegacyEfiDiskArgs | None:
    """Return the disk for UEFI variables. It has no pre-enrolled keys, so a Secure Boot image can enroll its own."""
    if node.bios != "ovmf":
        return None
    return proxmoxve.VmLegacyEfiDiskArgs(datastore_id=settings.datastore_of(node), type="4m", pre_enrolled_keys=False)


def tpm(node: ProxmoxNode, settings: ProxmoxSettings) -> proxmoxve.VmLegacyTpmStateArgs | None:
    """Return the TPM state disk, or None if the node has no TPM."""
    return (
        proxmoxve.VmLegacyTpmStateArgs(datastore_id=settings.datastore_of(node), version="v2.0") if node.tpm else None
    )


def agent(is_in_image: bool, deployed: DeployedVm | None) -> proxmoxve.VmLegacyAgentArgs:
    """Return the guest agent's device. Nothing reads the addresses that it reports, so the provider must not wait.

    The device stays when the extension is removed. The VM changes before the upgrade, and until then Talos would not
    finish booting without the device.
    """
    return proxmoxve.VmLegacyAgentArgs(
        enabled=is_in_image or bool(deployed and deployed.has_agent),
        wait_for_ip=proxmoxve.VmLegacyAgentWaitForIpArgs(disabled=True),
    )


def system_disk(node: ProxmoxNode, settings: ProxmoxSettings, platform: Platform) -> proxmoxve.VmLegacyDiskArgs:
    """Return the system disk, which is imported from the boot image."""
    return proxmoxve.VmLegacyDiskArgs(
        interface="scsi0",
        datastore_id=settings.datastore_of(node),
        import_from=platform.image_id(node),
        size=node.disk_size,
        cache=settings.cache_of(node),
        discard="on",
        ssd=True,
        iothread=True,
    )


def data_disks(
    node: ProxmoxNode, settings: ProxmoxSettings, deployed: DeployedVm | None = None
) -> list[proxmoxve.VmLegacyDiskArgs]:
    """Return the data disks, with those of the ``deployed`` VM in their positions."""
    volumes = {name: node.extra_disks[name] for name in volume_order(node, deployed)}
    return [
        proxmoxve.VmLegacyDiskArgs(
            interface=interface_of(disk),
            datastore_id=settings.datastore_of(node, disk),
            cache=settings.cache_of(node, disk),
            size=disk.size,
            serial=serial_of(name),
            discard="on",
            ssd=True,
            iothread=True,
        )
        for name, disk in volumes.items()
    ]


def network_devices(node: ProxmoxNode, settings: ProxmoxSettings) -> list[proxmoxve.VmLegacyNetworkDeviceArgs]:
    """Return the primary interface, followed by the additional ones."""
    macs = (node.mac, *(device.mac for device in node.network_devices))
    untagged = 0 if node.adopt else None  # the import check compares only the inputs that are set
    return [
        proxmoxve.VmLegacyNetworkDeviceArgs(bridge=bridge, vlan_id=vlan or untagged, mac_address=mac and mac.upper())
        for (bridge, vlan), mac in zip(settings.networks_of(node), macs, strict=True)
    ]


def cloud_init(
    topology: Topology, node: ProxmoxNode, settings: ProxmoxSettings, *, moves: bool = False
) -> proxmoxve.VmLegacyInitializationArgs:
    """Return the cloud-init drive, which sets the VM's address before it has a machine config.

    ``moves`` says that an existing drive changes its datastore.
    """
    site = topology.site_of(node)
    return proxmoxve.VmLegacyInitializationArgs(
        datastore_id=settings.datastore_of(node),
        # A move keeps the format. A directory's default, qcow2, fails on LVM after the old drive is deleted.
        file_format="raw" if moves else None,
        dns=proxmoxve.VmLegacyInitializationDnsArgs(servers=[str(server) for server in site.nameservers]),
        ip_configs=[_ip_config(topology, node)],
    )


def _ip_config(topology: Topology, node: ProxmoxNode) -> proxmoxve.VmLegacyInitializationIpConfigArgs:
    """Return the addresses and default gateways of the primary interface."""
    gateways = {address.version: str(address) for address in topology.site_of(node).gateways}
    addresses = {address.version: topology.with_prefix(address) for address in node.addresses}
    ipv4, ipv6 = proxmoxve.VmLegacyInitializationIpConfigIpv4Args, proxmoxve.VmLegacyInitializationIpConfigIpv6Args
    return proxmoxve.VmLegacyInitializationIpConfigArgs(
        ipv4=ipv4(address=addresses[4], gateway=gateways.get(4)) if 4 in addresses else None,
        ipv6=ipv6(address=addresses[6], gateway=gateways.get(6)) if 6 in addresses else None,
    )


def pci(device: PciDevice) -> proxmoxve.VmLegacyHostpciArgs:
    """Return the passthrough settings of a host PCI device."""
    return proxmoxve.VmLegacyHostpciArgs(
        device=str(device.device),
        mapping=device.mapping,
        pcie=device.pcie,
        rombar=device.rombar,
        xvga=device.xvga,
    )
