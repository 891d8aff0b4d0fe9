"""The resources about the board, the processor, the memory and the firmware (pkg/machinery/resources)."""

from collections.abc import Iterator

from talos_stacks.clients.talos.gen import resources_pb2 as specs
from talos_stacks.simulator.machine import kernel
from talos_stacks.simulator.machine.resources.base import Item, ResourceContext, ResourceType

_CORES = 2


def _information(session: ResourceContext) -> Iterator[Item]:
    hardware = session.hardware
    spec = specs.SystemInformationSpec(product_name=hardware.model, uuid=hardware.uuid, serial_number=hardware.serial)
    yield Item.of("systeminformation", spec)


def _platform_metadata(session: ResourceContext) -> Iterator[Item]:
    """The fake clouds create each machine with the ID of its server."""
    hardware = session.hardware
    instance_id = hardware.uuid if hardware.platform in ("openstack", "scaleway") else ""
    yield Item.of("platformmetadata", specs.PlatformMetadataSpec(platform=hardware.platform, instance_id=instance_id))


def _processors(_: ResourceContext) -> Iterator[Item]:
    yield Item.of("CPU-0", specs.ProcessorSpec(product_name="Simulated CPU", core_count=_CORES))


def _cpu_stats(_: ResourceContext) -> Iterator[Item]:
    yield Item.of("latest", specs.CPUSpec(cpu=[specs.CPUSpec.Stat()] * _CORES), cpu=[{}] * _CORES)


def _memory_stats(session: ResourceContext) -> Iterator[Item]:
    yield Item.of("latest", specs.MemorySpec(mem_total=session.hardware.memory * 1024))


def _security_state(session: ResourceContext) -> Iterator[Item]:
    is_secure = session.hardware.secure_boot or kernel.is_secure_boot(session.entry.image)
    spec = specs.SecurityStateSpec(secure_boot=is_secure, booted_with_uki=is_secure or session.hardware.uefi)
    yield Item.of("securitystate", spec)


SYSTEM = (
    ResourceType("SystemInformations.hardware.talos.dev", "hardware", (), _information),
    ResourceType("PlatformMetadatas.talos.dev", "runtime", (), _platform_metadata),
    ResourceType("Processors.hardware.talos.dev", "hardware", (), _processors),
    ResourceType("CPUStats.perf.talos.dev", "perf", (), _cpu_stats),
    ResourceType("MemoryStats.perf.talos.dev", "perf", (), _memory_stats),
    ResourceType("SecurityStates.talos.dev", "runtime", (), _security_state),
)
