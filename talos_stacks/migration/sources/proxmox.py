"""Convert Proxmox VE VMs in an OpenTofu state to stack file settings that adopt them."""

import re
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from fnmatch import fnmatchcase
from ipaddress import IPv4Address, IPv4Network
from typing import Any, get_args

from talos_stacks.findings import Path, format_path
from talos_stacks.machineconfig.checks.disks import SYSTEM_DISK, evaluate_selector
from talos_stacks.machineconfig.disk_settings import ephemeral_selector, selected_slot
from talos_stacks.migration.shapes import Shape, list_of, record
from talos_stacks.migration.sources.attributes import (
    Attributes,
    first_block,
    first_ipv4,
    instances_of,
    subnet_with,
    without_none,
)
from talos_stacks.migration.talos import Machine, VirtualMachine
from talos_stacks.migration.yaml_writer import Blank
from talos_stacks.topology.platforms.proxmox.settings import EPHEMERAL, ScsiController, smbios_serial
from talos_stacks.topology.types import LABEL

_NOT_SETTINGS = (
    *("id", "vm_id", "node_name", "ipv?_addresses", "mac_addresses", "network_interface_names"),
    *("timeout_*", "migrate", "reboot", "reboot_after_update", "*_on_destroy", "clone.*"),
    *("agent.timeout", "agent.wait_for_ip.*", "*.file_format"),
    *("disk.file_id", "disk.import_from", "disk.path_in_datastore", "disk.interface"),
)
"""The VM's identity, what it reports or was created from, and the options of the provider."""
_OVERWRITTEN = ("name", "tags", "pool_id")
_OF_NEW_VMS: Mapping[str, Any] = {
    **dict.fromkeys(("acpi", "started", "tablet_device", "network_device.enabled", "initialization.upgrade"), True),
    **{f"disk.{name}": True for name in ("backup", "iothread", "replicate", "ssd")},
    "agent.enabled": True,  # with the image's extension
    "agent.type": "virtio",
    "boot_order": ["scsi0"],
    "cdrom.file_id": "none",
    "cdrom.interface": "ide3",
    "cpu.sockets": 1,
    "disk.aio": "io_uring",
    "disk.discard": "on",
    "efi_disk.type": "4m",
    "initialization.interface": "ide2",
    "keyboard_layout": "en-us",
    "machine": "q35",
    "network_device.model": "virtio",
    "operating_system.type": "l26",
    "tpm_state.version": "v2.0",
}
"""The values that a stack gives a new VM. Any other setting of such a VM is off or empty."""
_SMALL_DISKS = ("efi_disk", "initialization", "tpm_state")


class VmSettings:
    """The attributes of one VM. It remembers which of them were taken, so that it can list all others."""

    def __init__(self, attributes: Attributes, machine: Machine) -> None:
        self.attributes = attributes
        self._machine = machine
        self._taken: set[Path] = set()
        self._descriptions: list[str] = []

    def blocks(self, name: str) -> Sequence[Attributes]:
        return self.attributes.get(name) or ()

    def take(self, *path: str | int) -> Any:
        """Return the value of a setting that goes into the stack file, or None if the VM lacks it."""
        self._taken.add(path)
        return dict(_leaves(self.attributes)).get(path)

    def leave(self, path: Path, description: str) -> None:
        """List a block by one description instead of by its settings."""
        self._taken.update(leaf for leaf, _ in _leaves(self.attributes) if leaf[: len(path)] == path)
        self._descriptions.append(description)

    def take_small_disks(self, datastore: object) -> None:
        """Take the datastore of each small disk that is with the system disk, as on a new VM."""
        for path, value in _leaves(self.attributes):
            if path[0] in _SMALL_DISKS and path[-1] == "datastore_id" and value == datastore:
                self._taken.add(path)

    def kept(self) -> tuple[str, ...]:
        """Return the settings that were not taken and that a new VM would lack. A text may be secret, so none shows."""
        found = []
        for path, value in _leaves(self.attributes):
            name = ".".join(step for step in path if isinstance(step, str))
            if path in self._taken or name in _OVERWRITTEN or any(fnmatchcase(name, other) for other in _NOT_SETTINGS):
                continue
            if value is None or (value or None) == _OF_NEW_VMS.get(name):
                continue
            shown = f" = {str(value).lower()}" if isinstance(value, int | float) else ""
            found.append(format_path(path) + shown)
        return (*self._descriptions, *found)

    def overwritten(self) -> tuple[str, ...]:
        """Return the settings that the stack sets to its own values."""
        return tuple(
            name for name in _OVERWRITTEN if self.attributes.get(name) not in (None, "", [], self._machine.name)
        )


def _leaves(value: Any, path: Path = ()) -> Iterator[tuple[Path, Any]]:
    if isinstance(value, Mapping):
        for key, item in value.items():
            yield from _leaves(item, (*path, key))
    elif isinstance(value, list) and any(isinstance(item, Mapping) for item in value):
        for index, item in enumerate(value):
            yield from _leaves(item, (*path, index))
    else:
        yield path, value


_FIRST_DISKS = ("scsi0", "virtio0", "sata0", "ide0")
_GIB = 1024**3


def disk_keys(vm: VmSettings, machine: Machine) -> dict[str, Any]:
    """Return the keys for the system disk, the disk for /var and the data disks.

    A data disk has no filesystem in the stack file, because the imported patches already say how Talos uses it. Its
    name must equal its serial number, if it has one.
    """
    disks = vm.blocks("disk")
    if not disks:
        return {}
    system = _system_disk(disks, vm.attributes.get("boot_order") or ())
    datastore = vm.take("disk", system, "datastore_id")
    cache = vm.take("disk", system, "cache") or "none"
    vm.take_small_disks(datastore)
    keys = {"diskSize": vm.take("disk", system, "size"), "datastore": datastore, "diskCache": cache}
    slots = _data_disk_slots(vm, disks, system)
    ephemeral = _ephemeral_disk(machine, disks, slots)
    for index, slot in slots.items():
        own_datastore = vm.take("disk", index, "datastore_id")
        own_cache = vm.take("disk", index, "cache") or "none"
        entry = {
            "slot": slot,
            "size": vm.take("disk", index, "size"),
            "datastore": None if own_datastore == datastore else own_datastore,
            "cache": None if own_cache == cache else own_cache,
        }
        serial = vm.take("disk", index, "serial") or ""
        if serial == EPHEMERAL or (index == ephemeral and not serial):
            keys["ephemeral"] = without_none(entry)
        else:
            name = serial or f"scsi{slot}"
            keys.setdefault("volumes", {})[name] = {**without_none(entry), "filesystem": "none"}
    return keys


def _system_disk(disks: Sequence[Attributes], boot_order: Sequence[str]) -> int:
    """Return the position of the disk that the VM boots from."""
    interfaces = [disk.get("interface") for disk in disks]
    for name in (*boot_order, *_FIRST_DISKS):
        if name in interfaces:
            return interfaces.index(name)
    return 0


def _data_disk_slots(vm: VmSettings, disks: Sequence[Attributes], system: int) -> dict[int, int]:
    """Return the SCSI slot of each data disk by its position. Report the disks that a stack file cannot describe."""
    slots = {}
    for index, disk in enumerate(disks):
        if index == system:
            continue
        slot = _own_slot(disk, vm.attributes["vm_id"])
        serial = disk.get("serial") or ""
        has_usable_serial = serial in ("", EPHEMERAL) or re.fullmatch(LABEL, serial)
        if slot and has_usable_serial:
            slots[index] = slot
        else:
            where = disk.get("datastore_id") or "the host"
            vm.leave(("disk", index), f"the disk {disk.get('interface')} ({disk.get('size')} GiB on {where})")
    return slots


def _own_slot(disk: Attributes, vm_id: int) -> int:
    """Return the SCSI slot of a disk that belongs to the VM, or 0 for another bus or a disk of a host or CSI driver."""
    match = re.fullmatch(r"scsi(\d+)", disk.get("interface") or "")
    volume = disk.get("path_in_datastore")
    is_own = not volume or f"vm-{vm_id}-disk-" in str(volume)
    return int(match[1]) if match and is_own else 0


def _ephemeral_disk(machine: Machine, disks: Sequence[Attributes], slots: Mapping[int, int]) -> int | None:
    """Return the position of the only disk that the config's selector for EPHEMERAL can match, if there is one."""
    selector = ephemeral_selector(machine.configuration)
    interfaces = [str(disk.get("interface")) for disk in disks]
    scsi_slots = sorted(int(name.removeprefix("scsi")) for name in interfaces if re.fullmatch(r"scsi\d+", name))
    matches = []
    for index, slot in slots.items():
        attributes = {
            SYSTEM_DISK: False,
            "size": (disks[index].get("size") or 0) * _GIB,
            "dev_path": f"/dev/sd{chr(ord('a') + scsi_slots.index(slot))}",
        }
        names_another_slot = selected_slot(selector) not in (None, slot)
        if not names_another_slot and evaluate_selector(selector, attributes) is not False:  # None means unknown
            matches.append(index)
    return matches[0] if len(matches) == 1 else None


KIND = "proxmox_virtual_environment_vm"
SHAPES: dict[str, Shape] = {
    KIND: record(
        **dict.fromkeys(("cpu", "memory", "smbios"), list_of(dict)),
        node_name=str,
        scsi_hardware=str,
        boot_order=list_of(str),
        disk=list_of(record(interface=str, datastore_id=str, cache=str, serial=str)),
        network_device=list_of(record(bridge=str)),
        initialization=list_of(record(ip_config=list_of(record(ipv4=list_of(record(address=str)))))),
        hostpci=list_of(record(mapping=str)),
        ipv4_addresses=list_of(list_of(str)),
    )
}
_BIOS = "seabios"
"""The default firmware of a VM."""
_ENDPOINT = Blank("the URL of the API, such as https://pve.example.internal:8006", "https://fill-in:8006")
_CORES = Blank("the number of the VM's CPU cores", 2)
_MEMORY = Blank("the VM's memory in MiB", 2048)
_MAC = "the MAC address of the VM's first network device, as in its DHCP reservation"
_PLATFORM_DEFAULTS: Mapping[str, Any] = {
    "host": None,
    "datastore": None,
    "bridge": None,
    "vlan": 0,
    "scsiController": "virtio-scsi-single",
    "diskCache": "none",
    "onBoot": True,
    "smbiosSerial": None,
}
"""The node keys that `platform` has too, each with the value that need not be written."""
_ROLE_KEYS = (*(key for key in _PLATFORM_DEFAULTS if key != "host"), "cpu", "bios")


def virtual(machine: Machine, resources: Sequence[Attributes]) -> VirtualMachine | None:
    """Return the settings for the VM with a machine's name or address, or None if there is none."""
    vms = instances_of(KIND, resources)
    match = next((vm for vm in vms if vm.get("name") == machine.name or str(machine.address) in _addresses(vm)), None)
    if match is None:
        match = next((vm for vm in vms if str(machine.address) in _cloud_init_addresses(vm)), None)
    if match is None:
        return None
    vm = VmSettings(match, machine)
    node = {
        "vmId": match["vm_id"],
        "host": match["node_name"],
        "adopt": True,
        "cores": vm.take("cpu", 0, "cores") or _CORES,
        "cpu": vm.take("cpu", 0, "type"),
        "memory": vm.take("memory", 0, "dedicated") or _MEMORY,
        "bios": _BIOS if (vm.take("bios") or _BIOS) == _BIOS else None,
        "tpm": True if match.get("tpm_state") else None,
        "onBoot": vm.take("on_boot") is not False,
        "pci": _pci_devices(vm) or None,
        **disk_keys(vm, machine),
        **_network_keys(vm),
    }
    if match.get("scsi_hardware") in get_args(ScsiController):
        node["scsiController"] = vm.take("scsi_hardware")
    if first_block(match, "smbios").get("serial") == smbios_serial(machine.name, match["vm_id"]):
        node["smbiosSerial"] = bool(vm.take("smbios", 0, "serial"))
    subnet, gateway = _static_addressing(vm, machine)
    platform: dict[str, Any] = {"kind": "proxmox", "endpoint": _ENDPOINT}
    if _uses_dhcp(match, machine):
        platform["dhcp"] = True
    return VirtualMachine(
        platform,
        without_none(node),
        kept=vm.kept(),
        overwritten=vm.overwritten(),
        name=str(match.get("name", "")),
        subnet=subnet,
        gateway=gateway,
    )


def with_common_values(machines: Sequence[Machine]) -> list[Machine]:
    """Move the most common value of each key to `platform`, and an exception that a whole role shares to that role."""
    vms = [machine.virtual for machine in machines if machine.virtual]
    platform, nodes = dict(vms[0].platform), [dict(vm.node) for vm in vms]
    if all("dhcp" in vm.platform for vm in vms):
        for index, node in enumerate(nodes):
            node.setdefault("mac", Blank(_MAC, f"02:00:00:00:{index // 256:02X}:{index % 256:02X}"))
    else:  # The configs of the other nodes keep DHCP.
        platform.pop("dhcp", None)
    for key, default in _PLATFORM_DEFAULTS.items():
        values = [node[key] for node in nodes if key in node]
        # A VM without a value keeps one that the stack file cannot express, so it must not inherit any.
        common = Counter(values).most_common(1)[0][0] if len(values) == len(nodes) else default
        if common != default:
            platform[key] = common
        for node in nodes:
            if key in node and node[key] == common:
                del node[key]
    roles = {}
    for is_control_plane in (True, False):
        peers = [
            node for machine, node in zip(machines, nodes, strict=True) if machine.is_control_plane == is_control_plane
        ]
        roles[is_control_plane] = _extract_shared(peers)
    return [
        replace(machine, virtual=replace(vm, platform=platform, node=node, role=roles[machine.is_control_plane]))
        for machine, vm, node in zip(machines, vms, nodes, strict=True)
    ]


def _extract_shared(nodes: Sequence[dict[str, Any]]) -> dict[str, Any]:
    """Remove the keys that several nodes all have with one value, and return them."""
    shared = {}
    for key in _ROLE_KEYS if len(nodes) > 1 else ():
        if key in nodes[0] and all(node.get(key) == nodes[0][key] for node in nodes):
            shared[key] = nodes[0][key]
            for node in nodes:
                del node[key]
    return shared


def _network_keys(vm: VmSettings) -> dict[str, Any]:
    """Return the keys of all network devices. DHCP reservations and link selectors may depend on a MAC address."""
    devices = []
    for index in range(len(vm.blocks("network_device"))):
        mac = str(vm.take("network_device", index, "mac_address") or "")
        devices.append(
            {
                "bridge": vm.take("network_device", index, "bridge") or "vmbr0",
                "vlan": vm.take("network_device", index, "vlan_id") or None,
                "mac": mac if re.fullmatch("([0-9A-Fa-f]{2}:){5}[0-9A-Fa-f]{2}", mac) else None,
            }
        )
    if not devices:
        return {}
    first, *others = devices
    return {**first, "vlan": first["vlan"] or 0, "networkDevices": [*map(without_none, others)] or None}


def _static_addressing(vm: VmSettings, machine: Machine) -> tuple[IPv4Network | None, IPv4Address | None]:
    """Return the subnet and the gateway of the node's address on the cloud-init drive, or the gateway of its config."""
    own_gateways = machine.gateways if machine.static_address else []
    addresses = _cloud_init_addresses(vm.attributes)
    if str(machine.address) not in addresses:
        if addresses[:1] == ["dhcp"] and not machine.static_address:
            vm.take("initialization", 0, "ip_config", 0, "ipv4", 0, "address")
        return None, first_ipv4(*own_gateways)
    path = ("initialization", 0, "ip_config", addresses.index(str(machine.address)), "ipv4", 0)
    subnet = subnet_with(machine.address, [vm.take(*path, "address")])
    return subnet, first_ipv4(*own_gateways, vm.take(*path, "gateway"))


def _uses_dhcp(vm: Attributes, machine: Machine) -> bool:
    """Return whether nothing else can give a node its address. The state lacks the contents of a network snippet."""
    has_snippet = first_block(vm, "initialization").get("network_data_file_id")
    return not (machine.static_address or has_snippet or str(machine.address) in _cloud_init_addresses(vm))


def _pci_devices(vm: VmSettings) -> list[dict[str, Any]]:
    """Return the devices that have a resource mapping. An API token cannot set the others."""
    keys = ("mapping", "device", "pcie", "rombar", "xvga")
    mapped = (index for index, device in enumerate(vm.blocks("hostpci")) if device.get("mapping"))
    return [without_none({key: vm.take("hostpci", index, key) for key in keys}) for index in mapped]


def _addresses(vm: Attributes) -> list[str]:
    """Return the addresses that the guest agent reported."""
    return [address for interface in vm.get("ipv4_addresses") or () for address in interface]


def _cloud_init_addresses(vm: Attributes) -> list[str]:
    """Return the static addresses. They identify a VM without a guest agent whose name Pulumi has generated."""
    configs = first_block(vm, "initialization").get("ip_config") or ()
    return [(first_block(config, "ipv4").get("address") or "").partition("/")[0] for config in configs]
