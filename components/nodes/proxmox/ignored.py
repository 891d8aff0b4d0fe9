"""The inputs of a VM whose changes Pulumi ignores. A replacement still gets them as the program declares them."""

from collections.abc import Iterator, Mapping, Sequence

import pulumi_proxmoxve as proxmoxve

from talos_stacks.topology import ProxmoxNode, ProxmoxSettings, Topology

from .deployed import DeployedVm
from .provider import vm_of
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
