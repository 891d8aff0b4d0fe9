"""What must go together on Proxmox VE."""

import re
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence

from talos_stacks.findings import NOTHING, Finding, Path, near
from talos_stacks.topology.platforms.proxmox.node import ProxmoxNode, serial_of
from talos_stacks.topology.platforms.proxmox.settings import ProxmoxSettings
from talos_stacks.topology.quorum import Loss
from talos_stacks.topology.topology import Topology

_CONTROLPLANE_MEMORY = 2048
_CONTROLPLANE_CORES = 2
_KEYS_IN_IMAGES = 14
"""The first minor version of Talos whose disk images enter their keys for secure boot into a firmware without any."""


def _nodes(topology: Topology) -> Iterator[tuple[int, ProxmoxNode]]:
    return ((index, node) for index, node in enumerate(topology.nodes) if isinstance(node, ProxmoxNode))


def architecture_is_amd64(topology: Topology) -> Iterator[Finding]:
    """The q35 machines made here are x86 machines."""
    images = ((("images", name, "architecture"), image.architecture) for name, image in topology.images.items())
    for path, architecture in ((("architecture",), topology.architecture), *images):
        if architecture not in ("amd64", None):
            yield Finding.at(path, architecture, "is not the architecture of q35 VMs", "write amd64")


def addresses_have_a_gateway(topology: Topology) -> Iterator[Finding]:
    """The cloud-init drive gives each VM its address before Talos runs; without a route it reaches no factory.

    Over IPv6 routers advertise themselves.
    """
    wanted = topology.family == 4 and not topology.platform.leases
    if wanted and any(topology.site_of(node).gateway is None for node in topology.nodes):
        cure = "give the default route of the node network, such as 192.168.1.1"
        yield Finding.at(("network", "gateway"), NOTHING, "is missing, and the VMs get their addresses from here", cure)


def leased_addresses_have_a_mac(topology: Topology) -> Iterator[Finding]:
    """A DHCP server knows a VM by its MAC address, and another VM under the node's name must have the same."""
    without = [node.name for _, node in _nodes(topology) if node.mac is None]
    if topology.platform.leases and without:
        message = f"is for nodes with a mac, and {', '.join(without)} {'has' if len(without) == 1 else 'have'} none"
        cure = "give each node the mac that its address is reserved for"
        yield Finding.at(("platform", "dhcp"), True, message, cure)


def leases_bring_the_route(topology: Topology) -> Iterator[Finding]:
    """A machine that asks a DHCP server for its address is told its gateway too."""
    zones = ((("zones", name, "gateway"), zone.gateways) for name, zone in topology.zones.items())
    for path, gateways in ((("network", "gateway"), topology.network.gateways), *zones):
        if topology.platform.leases and gateways:
            message = "does nothing: with platform.dhcp machines ask for their gateway, too"
            yield Finding.at(path, gateways[0], message, "take it out")


def interfaces_are_there(topology: Topology) -> Iterator[Finding]:
    """The kernel counts a VM's interfaces; one with images of its own may call them otherwise."""
    found: dict[Path, Finding] = {}
    for index, node in _nodes(topology):
        name = node.interface or topology.network.interface
        if name and re.fullmatch("eth[0-9]+", name) and name not in node.interfaces:
            path: Path = ("nodes", index, "interface") if node.interface else ("network", "interface")
            message = f"is no interface of {node.name}, which has {', '.join(node.interfaces)}"
            found.setdefault(path, Finding.at(path, name, message, "leave it out, or give the VM networkDevices"))
    yield from found.values()


def leases_are_kept(topology: Topology) -> Iterator[Finding]:
    """With its reservation a machine loses the address that it is known by, to etcd too."""
    if topology.platform.leases:
        message = "leaves the nodes' addresses to a DHCP server: nobody finds a machine whose reservation is lost"
        yield Finding.at(("platform", "dhcp"), True, message, "keep the reservations for as long as the nodes")


def vm_ids(topology: Topology) -> Mapping[str, Sequence[str]]:
    """The VM ids that a stack takes on its Proxmox cluster."""
    settings = topology.platform
    where = settings.endpoint.rstrip("/") if isinstance(settings, ProxmoxSettings) else ""
    return {"nodes.vmId": [f"{node.vm_id} on {where}" for _, node in _nodes(topology)]}


def shared_datastores_are_used(topology: Topology) -> Iterator[Finding]:
    """A datastore that is said to be shared is one that images or disks are on."""
    settings = topology.platform
    if isinstance(settings, ProxmoxSettings):
        used = dict.fromkeys((settings.image_datastore, settings.datastore))
        for index, name in enumerate(settings.shared_datastores):
            if name not in used:
                cure = f"name {' or '.join(used)}, or take it out{near(name, used)}"
                message = "is neither imageDatastore nor datastore"
                yield Finding.at(("platform", "sharedDatastores", index), name, message, cure)


def vm_ids_are_unique(topology: Topology) -> Iterator[Finding]:
    """A VM id belongs to one VM of the Proxmox cluster, and is 100 or more."""
    seen: dict[int, str] = {}
    for index, node in _nodes(topology):
        loc: Path = ("nodes", index, "vmId")
        if node.vm_id < 100:
            message = f"is the end of {node.address}, and Proxmox's VM ids start at 100"
            ends = ", or an address that ends in 100 or more" if node.address.version == 4 else ""
            cure = f"give the node a vmId{ends}"
            yield Finding.at(loc, node.vm_id, message, cure, also=(("nodes", index, "address"),))
        elif node.vm_id in seen:
            cure = "give every node a vmId of its own (it is the address's last octet when left out)"
            rests_on = () if "vm_id" in node.model_fields_set else (("nodes", index, "address"),)
            yield Finding.at(loc, node.vm_id, f"is also the VM id of {seen[node.vm_id]}", cure, also=rests_on)
        seen.setdefault(node.vm_id, node.name)


def control_planes_have_what_talos_needs(topology: Topology) -> Iterator[Finding]:
    """etcd and the API server do not fit into less."""
    for index, node in _nodes(topology):
        if node.is_controlplane and node.memory < _CONTROLPLANE_MEMORY:
            cure = f"give {node.name} {_CONTROLPLANE_MEMORY} or more"
            yield Finding.at(("nodes", index, "memory"), node.memory, "MiB is too little for a control plane", cure)
        if node.is_controlplane and node.cores < _CONTROLPLANE_CORES:
            cure = f"give {node.name} {_CONTROLPLANE_CORES} or more"
            yield Finding.at(("nodes", index, "cores"), node.cores, "core is not enough for a control plane", cure)


def control_planes_survive_the_loss_of_a_host(topology: Topology) -> Iterator[Finding]:
    """Where VMs are on several hosts, none of these takes the majority of three control planes or more with it."""
    settings, total = topology.platform, len(topology.controlplanes)
    if not isinstance(settings, ProxmoxSettings) or total < 3 or len({*map(settings.host_of, topology.nodes)}) == 1:
        return
    held = Counter(map(settings.host_of, topology.controlplanes))
    for host, count in held.items():
        loss = Loss(host, count, total)
        if not loss.survives:
            own = (
                (at, each) for at, each in _nodes(topology) if each.is_controlplane and settings.host_of(each) == host
            )
            index, node = next(own)
            path: Path = ("nodes", index, "host") if node.host else ("platform", "host")
            most = total - loss.majority
            cure = f"put at most {most} of them on one host, which takes {-(-total // most)} hosts"
            yield Finding.at(path, host, loss.words("control planes"), cure)


def mappings_are_declared(topology: Topology) -> Iterator[Finding]:
    """A device is passed through by a mapping the platform declares; a wrong one fails with the VM half made."""
    declared = topology.platform.pci_mappings if isinstance(topology.platform, ProxmoxSettings) else ()
    for index, node in _nodes(topology):
        for at, device in enumerate(node.pci):
            if device.mapping not in declared:
                cure = f"declare it in platform.pciMappings{near(device.mapping, declared)}"
                yield Finding.at(
                    ("nodes", index, "pci", at, "mapping"), device.mapping, "is not a declared mapping", cure
                )


def mappings_are_used(topology: Topology) -> Iterator[Finding]:
    """A mapping that no node names is one whose node was removed, or names another one."""
    used = {device.mapping for _, node in _nodes(topology) for device in node.pci}
    declared = topology.platform.pci_mappings if isinstance(topology.platform, ProxmoxSettings) else ()
    for index, mapping in enumerate(declared):
        if mapping not in used:
            message = "does nothing: no node has a device of this mapping"
            cure = "name it in the pci of a node, or take it out"
            yield Finding.at(("platform", "pciMappings", index), mapping, message, cure)


def pci_slots_are_unique(topology: Topology) -> Iterator[Finding]:
    """A slot of a VM takes one device."""
    for index, node in _nodes(topology):
        slots = [device.device for device in node.pci]
        for at, slot in enumerate(slots):
            if slot in slots[:at]:
                cure = "give every device of a node a slot of its own, or leave device out of all"
                message = f"is also the slot of nodes[{index}].pci[{slots.index(slot)}]"
                yield Finding.at(("nodes", index, "pci", at, "device"), slot, message, cure)


def mac_addresses_are_unique(topology: Topology) -> Iterator[Finding]:
    """Two interfaces with one MAC address disturb each other."""
    seen: dict[str, str] = {}
    for index, node in _nodes(topology):
        own = [(("nodes", index, "mac"), node.mac)]
        others = (
            (("nodes", index, "networkDevices", at, "mac"), each.mac) for at, each in enumerate(node.network_devices)
        )
        for path, mac in (*own, *others):
            if mac and (other := seen.get(mac.upper())):
                cure = "give each one of its own, or let Proxmox VE make one up"
                yield Finding.at(path, mac, f"is also a MAC address of {other}", cure)
            elif mac:
                seen[mac.upper()] = node.name


def secure_boot_has_uefi(topology: Topology) -> Iterator[Finding]:
    """Secure boot is a matter of UEFI."""
    for index, node in _nodes(topology):
        image = topology.images.get(node.image)
        if node.bios == "seabios" and image and image.secure_boot:
            message = f"does not boot the image {node.image} of {node.name}, which is for secure boot"
            yield Finding.at(("nodes", index, "bios"), node.bios, message, "write ovmf, or take another image")


def secure_boot_is_in_force(topology: Topology) -> Iterator[Finding]:
    """A new VM has no keys: a disk image brings them along from Talos 1.14 on."""
    used = {node.image for node in topology.nodes}
    for name, image in topology.images.items():
        talos = topology.talos_in(image)
        if image.secure_boot and name in used and talos.minor < _KEYS_IN_IMAGES:
            message = f"is not in force on VMs made with Talos {talos}, whose disk images bring no keys"
            cure = f"make them with Talos v1.{_KEYS_IN_IMAGES}.0 or newer, or enter the keys in the firmware of each"
            yield Finding.at(("images", name, "secureBoot"), True, message, cure)


def volumes_have_slots_and_serials_of_their_own(topology: Topology) -> Iterator[Finding]:
    """Each has a slot of its own, and a serial number, which is the beginning of its name."""
    for index, node in _nodes(topology):
        slots: dict[int, str] = {}
        serials: dict[str, str] = {}
        for name, disk in node.volumes.items():
            path = ("nodes", index, "volumes", name)
            if other := slots.get(disk.slot, ""):
                yield Finding.at((*path, "slot"), disk.slot, f"is also the slot of {other}", "give each one of its own")
            if other := serials.get(serial_of(name), ""):
                message = f"begins like {other}, and its disk would have the same serial number"
                yield Finding.at(path, NOTHING, message, "let them differ in their first 20 characters")
            slots.setdefault(disk.slot, name)
            serials.setdefault(serial_of(name), name)
