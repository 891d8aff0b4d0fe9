"""Convert Proxmox VE VMs in an OpenTofu state to stack file settings that adopt them."""

import re
from collections import Counter
from collections.abc import Mapping, Sequence
from dataclasses import replace
from ipaddress import IPv4Address, IPv4Network
from typing import Any, get_args

from talos_stacks.cli.commands.import_.attributes import (
    Attributes,
    first_block,
    first_ipv4,
    instances_of,
    subnet_with,
    without_none,
)
from talos_stacks.cli.commands.import_.proxmox_disks import disk_keys
from talos_stacks.cli.commands.import_.proxmox_settings import VmSettings
from talos_stacks.migration.shapes import Shape, list_of, record
from talos_stacks.migration.talos import Machine, VirtualMachine
from talos_stacks.migration.yaml_writer import Blank
from talos_stacks.topology.platforms.proxmox.settings import ScsiController, smbios_serial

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
    if mappings := sorted({device["mapping"] for node in nodes for device in node.get("pci", ())}):
        platform["pciMappings"] = mappings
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
