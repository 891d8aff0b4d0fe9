"""Validation rules for Proxmox VE."""

import re
from collections import Counter
from collections.abc import Iterator

from talos_stacks.findings import NOTHING, Finding, Path, did_you_mean, join_names
from talos_stacks.machinery.releases.talos_features import enrolls_secure_boot_keys
from talos_stacks.topology.network import Loss
from talos_stacks.topology.platforms.proxmox.settings import (
    ProxmoxNode,
    ProxmoxSettings,
    key_of,
    serial_of,
    starts_with_letter,
)
from talos_stacks.topology.topology import Topology

_CONTROLPLANE_MEMORY = 2048
_CONTROLPLANE_CORES = 2
_BOOT_DISK_SIZE, _FULL_DISK_SIZE = 5, 10
"""The GiB that Talos needs for a system disk without /var, and for one that holds it."""


def _nodes(topology: Topology) -> Iterator[tuple[int, ProxmoxNode]]:
    return ((index, node) for index, node in enumerate(topology.nodes) if isinstance(node, ProxmoxNode))


def check_architecture(topology: Topology) -> Iterator[Finding]:
    """Require amd64, because the VMs use the x86 machine type q35."""
    images = ((("images", name, "architecture"), image.architecture) for name, image in topology.images.items())
    for path, architecture in ((("architecture",), topology.architecture), *images):
        if architecture not in ("amd64", None):
            yield Finding.at(path, architecture, "is not supported by q35 VMs", "use amd64")


def check_static_gateway(topology: Topology) -> Iterator[Finding]:
    """Require a gateway for static IPv4 addresses, because a VM without a route cannot reach the Image Factory.

    The cloud-init drive supplies the address and route at first boot. IPv6 routers advertise themselves.
    """
    is_static_ipv4 = topology.family == 4 and not topology.platform.leases
    if is_static_ipv4 and any(topology.site_of(node).gateway is None for node in topology.nodes):
        hint = "set the node network's gateway, such as 192.168.1.1"
        yield Finding.at(("network", "gateway"), NOTHING, "is required for the VMs' static addresses", hint)


def check_dhcp_macs(topology: Topology) -> Iterator[Finding]:
    """Require a MAC address with DHCP, so that the reservation also matches a replacement VM."""
    missing = [node.name for _, node in _nodes(topology) if node.mac is None]
    if topology.platform.leases and missing:
        message = f"requires a mac on every node, but none is set on {join_names(missing)}"
        hint = "set each node's mac to the one in its DHCP reservation"
        yield Finding.at(("platform", "dhcp"), True, message, hint)


def check_gateway_with_dhcp(topology: Topology) -> Iterator[Finding]:
    """Warn about a gateway that is ignored because DHCP supplies the route."""
    zones = ((("zones", name, "gateway"), zone.gateways) for name, zone in topology.zones.items())
    for path, gateways in ((("network", "gateway"), topology.network.gateways), *zones):
        if topology.platform.leases and gateways:
            message = "has no effect, because with platform.dhcp the gateway comes from DHCP"
            yield Finding.at(path, gateways[0], message, "remove it")


def check_pool_name(topology: Topology) -> Iterator[Finding]:
    """Warn about a pool name that does not start with a letter. The preview rejects it unless the pool exists."""
    settings = topology.platform
    if isinstance(settings, ProxmoxSettings) and not starts_with_letter(pool := settings.pool_of(topology.name)):
        path = ("platform", "pool") if settings.pool else ("name",)
        message = "cannot name a new resource pool, because Proxmox VE 9 requires a letter first"
        yield Finding.at(path, pool, message, "set platform.pool to a name that starts with a letter")


def check_interfaces_exist(topology: Topology) -> Iterator[Finding]:
    """Reject an ethN name that the VM does not have. Other names are allowed, since a custom image may use them."""
    findings: dict[Path, Finding] = {}
    for index, node in _nodes(topology):
        name = node.interface or topology.network.interface
        if name and re.fullmatch("eth[0-9]+", name) and name not in node.interfaces:
            path: Path = ("nodes", index, "interface") if node.interface else ("network", "interface")
            message = f"is not an interface of {node.name}, which has {', '.join(node.interfaces)}"
            findings.setdefault(path, Finding.at(path, name, message, "remove it, or add networkDevices to the VM"))
    yield from findings.values()


def check_dhcp_reservations(topology: Topology) -> Iterator[Finding]:
    """Warn that a node that loses its DHCP reservation also loses the address that etcd and others know it by."""
    if topology.platform.leases:
        message = "makes node addresses depend on DHCP, and a node that loses its reservation becomes unreachable"
        yield Finding.at(("platform", "dhcp"), True, message, "keep each reservation for as long as its node exists")


def check_shared_datastores(topology: Topology) -> Iterator[Finding]:
    """Reject a shared datastore that holds neither the images nor the disks."""
    settings = topology.platform
    if isinstance(settings, ProxmoxSettings):
        used = dict.fromkeys((settings.image_datastore, settings.datastore))
        for _, node in _nodes(topology):
            disks = (None, *node.extra_disks.values())
            used |= dict.fromkeys(settings.datastore_of(node, disk) for disk in disks)
        for index, name in enumerate(settings.shared_datastores):
            if name not in used:
                hint = f"use {' or '.join(used)}, or remove it{did_you_mean(name, used)}"
                message = "is neither imageDatastore nor datastore"
                yield Finding.at(("platform", "sharedDatastores", index), name, message, hint)


def check_system_disk_size(topology: Topology) -> Iterator[Finding]:
    """Require a system disk of 10 GiB, or 5 GiB with `ephemeral`. A VM to import is taken as it is."""
    for index, node in _nodes(topology):
        minimum = _BOOT_DISK_SIZE if node.ephemeral else _FULL_DISK_SIZE
        if node.disk_size < minimum and not node.adopt:
            hint = f"use {minimum} or more"
            depends_on = (("nodes", index, "ephemeral"),)
            yield Finding.at(("nodes", index, "diskSize"), node.disk_size, "is too small", hint, also=depends_on)


def check_vm_ids(topology: Topology) -> Iterator[Finding]:
    """Require VM IDs to be unique and at least 100."""
    owners: dict[int, str] = {}
    for index, node in _nodes(topology):
        loc: Path = ("nodes", index, "vmId")
        if "vm_id" not in node.model_fields_set and topology.unknown.is_in(node.address):
            yield Finding.at(loc, NOTHING, "is required if the node's address is an Output", "set a free VM ID")
        elif node.vm_id < 100:
            message = f"is the last octet of {node.address}, but Proxmox VM IDs start at 100"
            alternative = ", or use an address that ends in 100 or more" if node.address.version == 4 else ""
            hint = f"set vmId on the node{alternative}"
            yield Finding.at(loc, node.vm_id, message, hint, also=(("nodes", index, "address"),))
        elif node.vm_id in owners:
            hint = "give each node its own vmId (the default is the last octet of its address)"
            depends_on = () if "vm_id" in node.model_fields_set else (("nodes", index, "address"),)
            yield Finding.at(loc, node.vm_id, f"is also the VM ID of {owners[node.vm_id]}", hint, also=depends_on)
        owners.setdefault(node.vm_id, node.name)


def check_control_plane_resources(topology: Topology) -> Iterator[Finding]:
    """Require enough memory and cores on control plane nodes for etcd and the API server.

    An imported cluster already runs with less, so it gets a warning.
    """
    for index, node in _nodes(topology):
        if node.is_controlplane and node.memory < _CONTROLPLANE_MEMORY:
            hint = f"give {node.name} at least {_CONTROLPLANE_MEMORY}"
            message = "MiB is not enough for a control plane node"
            yield Finding.at(("nodes", index, "memory"), node.memory, message, hint)
        if node.is_controlplane and node.cores < _CONTROLPLANE_CORES:
            hint = f"give {node.name} at least {_CONTROLPLANE_CORES}"
            message = "core is not enough for a control plane node"
            yield Finding.at(("nodes", index, "cores"), node.cores, message, hint)


def check_host_quorum(topology: Topology) -> Iterator[Finding]:
    """Warn when losing one of several hosts would cost etcd its quorum, unless etcd has only one member."""
    settings, total = topology.platform, len(topology.controlplanes)
    if not isinstance(settings, ProxmoxSettings) or total < 2 or len({*map(settings.host_of, topology.nodes)}) == 1:
        return
    per_host = Counter(map(settings.host_of, topology.controlplanes))
    for host, count in per_host.items():
        loss = Loss(host, count, total)
        if not loss.survives:
            index, node = next(
                (index, vm) for index, vm in _nodes(topology) if vm.is_controlplane and settings.host_of(vm) == host
            )
            path: Path = ("nodes", index, "host") if node.host else ("platform", "host")
            limit = total - loss.majority
            hint = "use three control plane nodes on three hosts"
            if limit:
                hint = f"put at most {limit} on each host, which requires {-(-total // limit)} hosts"
            yield Finding.at(path, host, loss.words("control plane nodes"), hint)


def check_mappings_declared(topology: Topology) -> Iterator[Finding]:
    """Reject a PCI mapping that `platform.pciMappings` leaves out, if the stack file has that list."""
    declared = topology.platform.pci_mappings if isinstance(topology.platform, ProxmoxSettings) else ()
    for index, node in _nodes(topology):
        for position, device in enumerate(node.pci):
            if declared and device.mapping not in declared:
                hint = f"add it to platform.pciMappings{did_you_mean(device.mapping, declared)}"
                yield Finding.at(
                    ("nodes", index, "pci", position, "mapping"), device.mapping, "is not a declared mapping", hint
                )


def check_unused_mappings(topology: Topology) -> Iterator[Finding]:
    """Warn about a PCI mapping that no node uses, which suggests a removed node or a wrong name."""
    used = {device.mapping for _, node in _nodes(topology) for device in node.pci}
    declared = topology.platform.pci_mappings if isinstance(topology.platform, ProxmoxSettings) else ()
    for index, mapping in enumerate(declared):
        if mapping not in used:
            message = "has no effect, because no node uses this mapping"
            hint = "use it in a node's pci list, or remove it"
            yield Finding.at(("platform", "pciMappings", index), mapping, message, hint)


def check_unique_pci_slots(topology: Topology) -> Iterator[Finding]:
    """Reject two PCI devices in the same slot of a VM."""
    for index, node in _nodes(topology):
        slots = [device.device for device in node.pci]
        for position, slot in enumerate(slots):
            if slot in slots[:position]:
                hint = "give each device its own slot, or remove the device key from all of them"
                message = f"is also the slot of nodes[{index}].pci[{slots.index(slot)}]"
                yield Finding.at(("nodes", index, "pci", position, "device"), slot, message, hint)


def check_unique_macs(topology: Topology) -> Iterator[Finding]:
    """Reject a MAC address that two interfaces use."""
    owners: dict[str, str] = {}
    for index, node in _nodes(topology):
        own = [(("nodes", index, "mac"), node.mac)]
        others = (
            (("nodes", index, "networkDevices", position, "mac"), device.mac)
            for position, device in enumerate(node.network_devices)
        )
        for path, mac in (*own, *others):
            if mac and (other := owners.get(mac.upper())):
                hint = "give each interface its own MAC address, or let Proxmox VE generate one"
                yield Finding.at(path, mac, f"is also a MAC address of {other}", hint)
            elif mac:
                owners[mac.upper()] = node.name


def check_secure_boot_firmware(topology: Topology) -> Iterator[Finding]:
    """Require UEFI firmware for a Secure Boot image."""
    for index, node in _nodes(topology):
        image = topology.images.get(node.image)
        if node.has_legacy_bios and image and image.secure_boot:
            message = f"cannot boot the Secure Boot image {node.image} of {node.name}"
            yield Finding.at(("nodes", index, "bios"), node.bios, message, "use ovmf, or another image")


def check_secure_boot_keys(topology: Topology) -> Iterator[Finding]:
    """Warn that Secure Boot stays off before Talos 1.14, whose disk images are the first to enroll their keys."""
    used = {node.image for node in topology.nodes}
    for name, image in topology.images.items():
        talos = topology.talos_in(image)
        if image.secure_boot and name in used and not enrolls_secure_boot_keys(talos):
            message = f"fails the health gate of new VMs with Talos {talos}, whose disk images do not enroll keys"
            hint = (
                f"create them with Talos {enrolls_secure_boot_keys.contract}.0 or later, or enroll the keys in each VM"
            )
            if any(node.has_tpm for node in topology.nodes if node.image == name):
                message += ", and a new VM with a TPM key gets no config until they are enrolled"
                hint += (
                    " before it gets its config; if a running VM has a TPM key, that key no longer unlocks its disks"
                    " once Secure Boot is on (docs/how-to/bare-metal.md#secure-boot)"
                )
            yield Finding.at(("images", name, "secureBoot"), True, message, hint)


def check_volume_slots_and_serials(topology: Topology) -> Iterator[Finding]:
    """Require a VM's volumes to have unique slots and serial numbers. The serial is the start of the name."""
    for index, node in _nodes(topology):
        slots: dict[int, str] = {}
        serials: dict[str, str] = {}
        for name, disk in node.extra_disks.items():
            path = ("nodes", index, *key_of(name))
            if other := slots.get(disk.slot, ""):
                yield Finding.at((*path, "slot"), disk.slot, f"is also the slot of {other}", "use another slot")
            if other := serials.get(serial_of(name), ""):
                message = f"starts with the same characters as {other}, so both disks would get one serial number"
                yield Finding.at(path, NOTHING, message, "make the names differ within their first 20 characters")
            slots.setdefault(disk.slot, name)
            serials.setdefault(serial_of(name), name)
