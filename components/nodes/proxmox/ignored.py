"""What a VM keeps although a new one would differ: ignored inputs, its small drives, raw PCI devices and its UUID."""

import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass

import pulumi
import pulumi_proxmoxve as proxmoxve

from talos_stacks.core import tokens
from talos_stacks.state import Resource, StateIndex
from talos_stacks.topology import ProxmoxNode, ProxmoxSettings, Topology
from talos_stacks.topology.platforms.proxmox.settings import smbios_serial

from .deployed import DeployedVm
from .provider import settings_of, vm_of
from .queries import Queries

UNMANAGED_INPUTS = (
    *("acpi", "amdSev", "audioDevice", "bootOrders", "cdrom", "description", "hookScriptFileId", "hotplug"),
    *("keyboardLayout", "kvmArguments", "machine", "memory.floating", "numas"),
    *("operatingSystem", "protection", "rngs", "serialDevices", "smbios", "startup", "tabletDevice"),
    *("usbs", "vga", "virtiofs", "watchdog", "disks[0].importFrom", "disks[0].interface"),
    *(
        f"cpu.{name}"
        for name in ("affinity", "architecture", "flags", "hotplugged", "limit", "numa", "sockets", "units")
    ),
    *(f"memory.{name}" for name in ("hugepages", "keepHugepages", "shared")),
)
"""Inputs that the stack file cannot set, or sets only at creation. An imported VM keeps its own values."""
TIMEOUT_INPUTS = ("timeoutCreate", "timeoutShutdownVm", "timeoutStartVm", "timeoutStopVm")
"""This provider takes timeouts as inputs, not as resource options. Changing one must not update a VM."""
_DISK_OPTIONS = ("aio", "backup", "cache", "discard", "iothread", "queues", "replicate", "speed", "ssd")
"""The bridge adds a ``speed`` without limits to the inputs, which the provider reads back as none. That would update
every VM in every run, and such an update detaches the disks that the stack does not know."""
_NIC_OPTIONS = ("firewall", "model", "mtu", "queues", "rateLimit", "trunks", "disconnected")
_CLOUD_INIT_CONTENT = (
    *("dns", "interface", "ipConfigs", "type", "upgrade", "userAccount"),
    *(f"{name}DataFileId" for name in ("meta", "network", "user", "vendor")),
)
DRIVE_MOVES = "driveMoves"
"""The output of ``Platform`` that has the result of ``find_drive_moves``."""
_WRITTEN_FIELDS = ("family", "manufacturer", "product", "serial", "uuid", "version")
"""The fields that the provider writes. It never writes the SKU."""


def ignored_inputs(
    node: ProxmoxNode,
    settings: ProxmoxSettings,
    disks: Sequence[proxmoxve.VmLegacyDiskArgs],
    deployed: DeployedVm | None,
    *,
    has_agent: bool,
    has_unread_tpm: bool,
    is_moving: bool = False,
    moves_drives: bool = False,
) -> Iterator[str]:
    """Yield the paths to ignore. Pulumi warns about a path whose parent only the old or the new inputs have."""
    yield from (*UNMANAGED_INPUTS, *TIMEOUT_INPUTS)
    if not settings.scsi_controller_of(node):
        yield "scsiHardware"
    if deployed:
        yield "stopOnDestroy"  # not worth an update of every older VM
    yield from _device_options(node, disks, deployed)
    yield from _small_disks(node, settings, deployed, is_moving=is_moving, moves=moves_drives)
    # The provider powers the VM off for any change in ``agent``.
    if (deployed.has_agent == has_agent) if deployed else (node.adopt and not has_agent):
        yield "agent"
    elif node.adopt:
        yield from (f"agent.{name}" for name in ("timeout", "trim", "type", "waitForIp"))
    if has_unread_tpm:
        yield "tpmState"
    elif node.tpm and deployed and deployed.outputs.get("tpmState"):
        yield "tpmState.version"  # another version would replace the VM


async def find_unread_tpms(topology: Topology, vms: Mapping[str, DeployedVm], queries: Queries) -> set[str]:
    """Return the nodes whose imported VM has a TPM that the state lacks, or may have one.

    An import does not read a TPM on the provider's default datastore. The provider would then put an empty TPM in its
    place, and the disks could no longer be unlocked.
    """

    def is_unknown(node: ProxmoxNode) -> bool:
        vm = vms.get(node.name)
        return vm.is_imported and not vm.outputs.get("tpmState") if vm else node.adopt

    nodes = [node for node in map(vm_of, topology.nodes) if node.tpm and is_unknown(node)]
    return {node.name for node in nodes if await queries.has_tpm(node) is not False}


def _device_options(
    node: ProxmoxNode, disks: Sequence[proxmoxve.VmLegacyDiskArgs], deployed: DeployedVm | None
) -> Iterator[str]:
    """Yield the options of the disks and network devices that keep their position."""
    stored = [disk.get("interface") for disk in deployed.devices("disks")] if deployed else None
    for index, disk in enumerate(disks):
        if stored is None or stored[index : index + 1] == [disk.interface] or index == 0:
            yield from (f"disks[{index}].{name}" for name in _DISK_OPTIONS if name != "cache" or not disk.cache)
    serials = {disk.get("interface"): disk.get("serial") for disk in deployed.devices("disks")} if deployed else {}
    for index, disk in enumerate(disks[1:], start=1):
        has_no_serial = stored and stored[index : index + 1] == [disk.interface] and not serials[disk.interface]
        if node.adopt or has_no_serial:  # as Proxmox VE creates a disk
            yield f"disks[{index}].serial"
    count = len(node.interfaces)
    for index in range(min(count, len(deployed.devices("networkDevices"))) if deployed else count):
        yield from (f"networkDevices[{index}].{name}" for name in _NIC_OPTIONS)


def _small_disks(
    node: ProxmoxNode, settings: ProxmoxSettings, deployed: DeployedVm | None, *, is_moving: bool, moves: bool
) -> Iterator[str]:
    """The EFI disk and the cloud-init drive keep their datastore, unless ``moves`` is set."""
    outputs = deployed.outputs if deployed else {}
    if node.bios == "ovmf" and outputs.get("efiDisk"):
        yield from ("efiDisk.preEnrolledKeys", "efiDisk.type", *(() if moves else ["efiDisk.datastoreId"]))
    elif node.bios == "ovmf" and (deployed is None or deployed.is_imported):
        yield "efiDisk"  # an import does not read one that has only default settings
    # A refresh reads the format of a drive on LVM as "", which is no valid input, so the next update must drop it.
    has_format = deployed and "fileFormat" in (deployed.inputs.get("initialization") or {})
    gets_address = is_moving and deployed and deployed.has_cloud_init_address
    if (moves or has_format or gets_address) and outputs.get("initialization") and not settings.dhcp:
        content = [name for name in _CLOUD_INIT_CONTENT if not (gets_address and name == "ipConfigs")]
        yield from (f"initialization.{name}" for name in (*content, *(() if moves else ["datastoreId"])))
    else:
        yield "initialization"


def find_drive_moves(topology: Topology, vms: Mapping[str, DeployedVm], state: Sequence[Resource]) -> list[str]:
    """Return the nodes whose system disk must move, or whose drives an unfinished move has left apart.

    Moving the EFI disk or the cloud-init drive stops the VM, so they move only with the system disk. The provider moves
    one drive after the other. After an interruption, the VM alone looks like one whose owner has put them apart, so
    ``Platform`` stores the moves that begin.
    """
    settings = settings_of(topology)
    begun = StateIndex(state).outputs(tokens.PROXMOX_PLATFORM).get(DRIVE_MOVES) or ()
    drives = ["efiDisk"] if settings.dhcp else ["efiDisk", "initialization"]
    names = []
    for node in map(vm_of, topology.nodes):
        vm = vms.get(node.name)
        if vm is None or node.adopt:
            continue
        datastore = settings.datastore_of(node)
        is_apart = any(vm.outputs[name].get("datastoreId") != datastore for name in drives if vm.outputs.get(name))
        if vm.must_move_to(datastore) or (is_apart and node.name in begun):
            names.append(node.name)
    return names


async def find_raw_pci(topology: Topology, vms: Mapping[str, DeployedVm], queries: Queries) -> set[str]:
    """Return the nodes without `pci` whose VM has such devices, and none with a resource mapping."""
    names = set()
    for node in map(vm_of, topology.nodes):
        if node.pci or node.hold:
            continue
        if vm := vms.get(node.name):
            is_mapped = [bool(device.get("mapping")) for device in vm.devices("hostpcis")]
        else:
            is_mapped = await _query_raw_pci(node, queries) if node.adopt else []
        if is_mapped and not any(is_mapped):
            names.add(node.name)
    return names


async def _query_raw_pci(node: ProxmoxNode, queries: Queries) -> list[bool]:
    """Return whether each PCI device of a VM to import has a mapping."""
    vm = (await queries.observations.first(node.vm_id)).vm
    config = vm.next_config if vm else {}
    return ["mapping=" in value for key, value in config.items() if re.fullmatch(r"hostpci\d+", key)]


@dataclass(frozen=True)
class Smbios:
    """The SMBIOS settings of a VM whose serial number the stack file decides."""

    inputs: proxmoxve.VmLegacySmbiosArgs
    is_managed: bool
    """Whether the VM is new or is to change. Otherwise, only its replacement gets the inputs."""


async def find_smbios(topology: Topology, vms: Mapping[str, DeployedVm], queries: Queries) -> dict[str, Smbios]:
    """Return the settings by node name. Raises ``pulumi.RunError`` if a VM that is to change has an unknown UUID.

    The provider writes all SMBIOS fields at once, and generates a UUID unless it gets one (``vmGetSMBIOS``). The state
    has the UUID only if the VM has another field. Talos derives the disk key ``nodeID`` from the UUID, and a KMS and
    the CSI driver identify the node by it.
    """
    found = {}
    for node in map(vm_of, topology.nodes):
        has_serial, vm = settings_of(topology).has_smbios_serial(node), vms.get(node.name)
        if has_serial is None or node.hold:
            continue
        serial = smbios_serial(node.name, node.desired_vm_id(vm.vm_id if vm else None)) if has_serial else ""
        if vm is None and node.adopt:
            fields = await _read_fields(node, node.vm_id, queries)
            must_change = fields.get("serial", "") != serial
        elif vm and not vm.is_replaced_by(node) and _serial_of(vm) != serial:
            fields = await _read_fields(node, vm.vm_id, queries)
            must_change = True
        else:
            fields = {}
            must_change = False
        if must_change:
            found[node.name] = Smbios(proxmoxve.VmLegacySmbiosArgs(**{**fields, "serial": serial}), is_managed=True)
        elif serial:
            found[node.name] = Smbios(proxmoxve.VmLegacySmbiosArgs(serial=serial), vm is None and not node.adopt)
    return found


def _serial_of(vm: DeployedVm) -> str:
    return str((vm.outputs.get("smbios") or {}).get("serial") or "")


async def _read_fields(node: ProxmoxNode, vm_id: int, queries: Queries) -> dict[str, str]:
    observation = await queries.observations.first(vm_id)
    if observation.error:
        raise pulumi.RunError(f"smbiosSerial: cannot be applied to {node.name}: {observation.error}")
    if observation.vm is None or not observation.vm.uuid:
        raise pulumi.RunError(
            f"smbiosSerial: cannot be applied to {node.name}, because the UUID of VM {vm_id} is unknown and must not"
            f" change; make sure that the token can read `smbios1` in `qm config {vm_id}`, or remove the key"
        )
    return {name: value for name, value in observation.vm.smbios.items() if name in _WRITTEN_FIELDS}
