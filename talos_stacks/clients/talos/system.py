"""Read what a machine is: its model, processors, memory, firmware and TPM. Maintenance mode serves all of it.

Source: Talos v1.10.9 to v1.14.0-rc.1, controllers/hardware/system.go, controllers/perf/perf.go and
controllers/runtime/security_state.go. No resource names the firmware mode or the TPM, so they come from the files that
Talos itself looks for (bootloader/sdboot/sdboot.go and internal/pkg/tpm/tpm_linux.go).
"""

from dataclasses import dataclass

from talos_stacks.clients.talos.client import Client
from talos_stacks.clients.talos.errors import Code, TalosError
from talos_stacks.clients.talos.gen import resources_pb2 as specs
from talos_stacks.clients.talos.hardware import M, read_specs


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
    """Read the system. Raises TalosError."""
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


async def read_instance_id(client: Client) -> str:
    """Return the machine's ID in its cloud's metadata, or an empty string. Raises TalosError."""
    return (await _read_single(client, "runtime", "PlatformMetadatas", specs.PlatformMetadataSpec)).instance_id


async def read_security_state(client: Client) -> specs.SecurityStateSpec:
    """Return how the machine has booted. Secure Boot counts as off in the firmware's setup mode. Raises TalosError."""
    return await _read_single(client, "runtime", "SecurityStates", specs.SecurityStateSpec)


async def _read_board(client: Client) -> specs.SystemInformationSpec:
    return await _read_single(client, "hardware", "SystemInformations.hardware", specs.SystemInformationSpec)


async def _read_single(client: Client, namespace: str, kind: str, spec: type[M]) -> M:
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
