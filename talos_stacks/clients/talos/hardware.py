"""Read what a machine is: its disks, volumes and links, and its model, processors, memory, firmware and TPM."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from ipaddress import IPv4Address, IPv6Address, ip_address
from typing import Any

from google.protobuf.message import DecodeError, Message

from talos_stacks.clients.talos.client import Client
from talos_stacks.clients.talos.decode import installs_unattended
from talos_stacks.clients.talos.errors import Code, TalosError
from talos_stacks.clients.talos.gen import resources_pb2 as specs

Content = specs.DiscoveredVolumeSpec
Disk = specs.DiskSpec
Link = specs.LinkStatusSpec
VolumeStatus = specs.VolumeStatusSpec
Links = Mapping[str, Link]
MBR = "mbr"
"""The format of a disk with partitions that only the kernel has found. Talos reads only GPT, and reports no format."""
_ETHERNET = 1


@dataclass(frozen=True)
class Hardware:
    """The disks and links of one machine. A container has no disks."""

    disks: tuple[Disk, ...]
    system_disk: str
    """The device that Talos is installed on, or an empty string."""
    contents: tuple[Content, ...]
    """The format of each disk and partition."""
    links: Links


async def read_hardware(client: Client) -> Hardware:
    """Read the disks, their contents and the links. Raises TalosError."""
    contents = await read_contents(client)
    disks, system_disk = await read_disks(client), await read_system_disk(client)
    return Hardware(disks, system_disk, contents, await read_links(client))


async def read_contents(client: Client) -> tuple[Content, ...]:
    """Return the format of each disk and partition that Talos has probed."""
    contents = await read_specs(client, "runtime", "DiscoveredVolumes.block", Content)
    for device in (await read_specs(client, "runtime", "BlockDevices.block", specs.DeviceSpec)).values():
        disk = contents.get(device.parent)
        if disk is not None and not disk.name and not device.partition_name:  # MBR has no partition names
            disk.name = MBR
    return tuple(contents.values())


async def read_discovered(client: Client) -> tuple[Content, ...]:
    """Return the size of each disk and partition, with one call. Unlike `read_contents`, this recognizes no MBR."""
    return tuple((await read_specs(client, "runtime", "DiscoveredVolumes.block", Content)).values())


async def read_disks(client: Client) -> tuple[Disk, ...]:
    """Return all block devices, including loop devices and CD-ROM drives."""
    return tuple((await read_specs(client, "runtime", "Disks.block", Disk)).values())


async def read_system_disk(client: Client) -> str:
    """Return the device that Talos is installed on, or an empty string."""
    listed = await read_specs(client, "runtime", "SystemDisks.block", specs.SystemDiskSpec)
    return next((disk.dev_path for disk in listed.values()), "")


async def read_volumes(client: Client) -> dict[str, VolumeStatus]:
    """Return the status of each volume by ID, such as EPHEMERAL or u-local."""
    return await read_specs(client, "runtime", "VolumeStatuses.block", VolumeStatus)


async def read_links(client: Client) -> Links:
    return await read_specs(client, "network", "LinkStatuses.net", Link)


async def read_addresses(client: Client) -> set[tuple[str, str]]:
    """Return the kernel's addresses, each as the link's name and the address with its prefix length."""
    listed = await read_specs(client, "network", "AddressStatuses.net", specs.AddressStatusSpec)
    return {(spec.link_name, _prefix(spec.address)) for spec in listed.values()}


async def read_routes(client: Client) -> set[tuple[str, str]]:
    """Return the kernel's routes as destination and gateway. A default route has an empty destination."""
    listed = await read_specs(client, "network", "RouteStatuses.net", specs.RouteStatusSpec)
    return {(_prefix(spec.destination), str(_address(spec.gateway.ip) or "")) for spec in listed.values()}


async def read_time_servers(client: Client) -> list[str]:
    """Return the time servers in use, whether they come from the config, DHCP, the platform or Talos's default."""
    listed = await read_specs(client, "network", "TimeServerStatuses.net", specs.TimeServerStatusSpec)
    return [server for spec in listed.values() for server in spec.ntp_servers]


async def read_specs[M: Message](client: Client, namespace: str, kind: str, spec: type[M]) -> dict[str, M]:
    """Return the decoded resources of a type by ID. ``kind`` is the type without ``.talos.dev``. Raises TalosError."""
    listed = await client.resources(namespace, f"{kind}.talos.dev")
    try:
        return {name: spec.FromString(resource.spec) for name, resource in listed.items()}
    except DecodeError:
        raise TalosError(client.address, Code.INTERNAL, f"cannot decode {kind}") from None


def is_physical(link: Link) -> bool:
    """Return whether a link is a network port, rather than a bond, a VLAN or another logical link."""
    return link.type == _ETHERNET and not link.kind


def mac_address(link: Link) -> str:
    """Return a link's own MAC address. A member of a bond uses that of the bond instead."""
    return (link.permanent_addr or link.hardware_addr).hex(":")


def is_drive(disk: Disk) -> bool:
    """Return whether a block device is more than one of the read-only images that Talos runs from."""
    return not disk.readonly or bool(disk.transport)


def selector_fields(spec: Disk | Link) -> dict[str, Any]:
    """Return the fields of a disk or link as a selector sees them."""
    values = {field.name: getattr(spec, field.name) for field in spec.DESCRIPTOR.fields if not field.message_type}
    return {name: value if isinstance(value, str | bytes | int) else list(value) for name, value in values.items()}


def describe_volume(status: VolumeStatus) -> str:
    phase = VolumeStatus.Phase.Name(status.phase) if status.phase in VolumeStatus.Phase.values() else "unknown"
    return f"is in phase {phase.lower()}" + (f": {status.error_message}" if status.error_message else "")


def _address(packed: bytes) -> IPv4Address | IPv6Address | None:
    address = ip_address(packed[:16]) if packed else None  # an IPv6 zone may follow
    return getattr(address, "ipv4_mapped", None) or address


def _prefix(prefix: specs.NetIPPrefix) -> str:
    return f"{_address(prefix.ip)}/{prefix.prefix_length}" if prefix.prefix_length > 0 else ""


@dataclass(frozen=True)
class System:
    """A machine apart from its disks and links. A value that the machine does not report is None.

    Before Talos 1.13, maintenance mode reports neither the architecture nor the TPM, and cannot confirm a BIOS.
    """

    talos: str
    architecture: str | None = None
    manufacturer: str | None = None
    model: str | None = None
    serial: str | None = None
    uuid: str | None = None
    cpu: str | None = None
    cores: int | None = None
    threads: int | None = None
    memory: int | None = None
    """The bytes that the kernel can use."""
    firmware: str | None = None
    """Either uefi or bios."""
    secure_boot: bool = False
    tpm: bool | None = None
    """Whether the kernel has a TPM 2.0 device."""


async def read_system(client: Client) -> System:
    """Read the system. Raises TalosError.

    Source: Talos v1.10.9 to v1.14.0-rc.1, controllers/hardware/system.go, controllers/perf/perf.go and
    controllers/runtime/security_state.go. No resource names the firmware mode or the TPM, so they come from the files
    that Talos itself looks for (bootloader/sdboot/sdboot.go and internal/pkg/tpm/tpm_linux.go).
    """
    version = await client.version()
    board = await _read_board(client)
    sockets = (await read_specs(client, "hardware", "Processors.hardware", specs.ProcessorSpec)).values()
    security = await read_security_state(client)
    has_efi = security.secure_boot or security.booted_with_uki or await _has_entry(client, "/sys/firmware", "efi")
    return System(
        talos=version.tag,
        architecture=version.arch or None,
        manufacturer=board.manufacturer.strip() or None,
        model=board.product_name.strip() or None,
        serial=board.serial_number.strip() or None,
        uuid=board.uuid or None,
        cpu=next(filter(None, (socket.product_name.strip() for socket in sockets)), None),
        cores=sum(socket.core_count for socket in sockets) or None,
        threads=len((await _read_single(client, "perf", "CPUStats.perf", specs.CPUSpec)).cpu) or None,
        memory=(await _read_single(client, "perf", "MemoryStats.perf", specs.MemorySpec)).mem_total * 1024 or None,
        firmware=None if has_efi is None else "uefi" if has_efi else "bios",
        secure_boot=security.secure_boot,
        tpm=await _has_entry(client, "/dev", "tpmrm0"),
    )


async def read_identity(client: Client) -> tuple[str, str]:
    """Return the UUID and the serial number, either of which may be empty. Raises TalosError."""
    board = await _read_board(client)
    return board.uuid, board.serial_number.strip()


async def read_platform(client: Client) -> str:
    """Return the Talos platform that the machine has booted. Raises TalosError."""
    if platform := (await client.version()).platform:  # Before Talos 1.13, maintenance mode has only the metadata.
        return platform
    return (await _read_single(client, "runtime", "PlatformMetadatas", specs.PlatformMetadataSpec)).platform


async def read_instance_id(client: Client) -> str:
    """Return the machine's ID in its cloud's metadata, or an empty string. Raises TalosError."""
    return (await _read_single(client, "runtime", "PlatformMetadatas", specs.PlatformMetadataSpec)).instance_id


async def read_security_state(client: Client) -> specs.SecurityStateSpec:
    """Return how the machine has booted. Secure Boot counts as off in the firmware's setup mode. Raises TalosError."""
    return await _read_single(client, "runtime", "SecurityStates", specs.SecurityStateSpec)


async def _read_board(client: Client) -> specs.SystemInformationSpec:
    return await _read_single(client, "hardware", "SystemInformations.hardware", specs.SystemInformationSpec)


async def _read_single[M: Message](client: Client, namespace: str, kind: str, spec: type[M]) -> M:
    """Return the only resource of a type, or an empty one."""
    return next(iter((await read_specs(client, namespace, kind, spec)).values()), spec())


async def _has_entry(client: Client, folder: str, name: str) -> bool | None:
    """Return whether a folder has an entry, or None if the machine does not list that folder."""
    try:
        return name in await client.modification_times(folder)
    except TalosError as error:
        if error.code in (Code.UNIMPLEMENTED, Code.UNKNOWN, Code.NOT_FOUND):
            return None
        raise


VAR_VOLUMES = ("ETCD", "CRI", "KUBELET", "LOG")
"""Directories on EPHEMERAL, which from Talos 1.14 on can be partitions. Wiping EPHEMERAL spares such a partition."""


async def labels_to_wipe(client: Client, labels: Sequence[str]) -> tuple[str, ...]:
    """Return the labels of a reset, adding to EPHEMERAL the volumes under /var that the node has as partitions."""
    missing = [label for label in VAR_VOLUMES if label not in labels]
    if "EPHEMERAL" not in labels or not missing:
        return tuple(labels)
    partitions = await client.partitions()
    return (*labels, *(label for label in missing if label in partitions))


async def mounts_outside_ephemeral(client: Client) -> list[str]:
    """Return the mount points of the ready user volumes that are partitions or disks. Wiping EPHEMERAL keeps them."""
    return sorted(
        f"/var/mnt/{name.removeprefix('u-')}"
        for name, status in (await read_volumes(client)).items()
        if name.startswith("u-") and status.location and status.phase == status.READY
    )


async def awaits_installation(client: Client) -> bool:
    """Return whether a configured node has no STATE volume, and keeps trying to install Talos without rebooting."""
    state = (await read_volumes(client)).get("STATE")
    # In a container, STATE is a ready directory, which has no location.
    if state is not None and (state.location or state.phase == state.READY):
        return False
    return installs_unattended(await client.machine_configuration())
