"""The resources about a machine's hardware: disks and volumes, links and routes, and the board."""

import json
from collections.abc import Iterator
from ipaddress import IPv4Interface, IPv6Interface, ip_address, ip_interface

from talos_stacks.clients.talos.gen import resources_pb2 as specs
from talos_stacks.simulator.machine import releases, system_disk
from talos_stacks.simulator.machine.context import time_servers
from talos_stacks.simulator.machine.links import KernelNetwork
from talos_stacks.simulator.machine.partitions import UNATTENDED
from talos_stacks.simulator.machine.resources.base import Item, ResourceContext, ResourceType

_FORMATS_WITH_UUID = frozenset(("xfs", "ext4", "btrfs", "luks", "swap", "gpt"))
"""Source: the probers in blkid/internal/filesystems of siderolabs/go-blockdevice v2.0.32."""

_CORES = 2


def _id(path: str) -> str:
    return path.removeprefix("/dev/")


def _disks(session: ResourceContext) -> Iterator[Item]:
    for disk in session.hardware.block_devices:
        yield Item(_id(disk.name), specs.DiskSpec(**disk.spec).SerializeToString(), json.dumps(disk.spec))


def _system_disk(session: ResourceContext) -> Iterator[Item]:
    if path := session.machine.partitions.system_disk:
        spec = specs.SystemDiskSpec(disk_id=_id(path), dev_path=path)
        yield Item("system-disk", spec.SerializeToString(), json.dumps({"diskID": spec.disk_id, "devPath": path}))


def _devices(session: ResourceContext) -> Iterator[Item]:
    for disk in session.hardware.block_devices:
        yield Item.of(_id(disk.name), specs.DeviceSpec())
        for partition in session.machine.partitions.on(disk.name):
            if partition.number:
                spec = specs.DeviceSpec(partition_name=partition.label, parent=_id(disk.name))
                yield Item.of(_id(partition.path), spec)


def _discovered_volumes(session: ResourceContext) -> Iterator[Item]:
    partitions = session.machine.partitions
    has_offsets = releases.minor(session.entry.version) >= releases.PARTITION_OFFSETS
    for disk in session.hardware.block_devices:
        if disk.size:
            name = "squashfs" if disk.name.startswith("/dev/loop") else partitions.format_of(disk.name)
            spec = specs.DiscoveredVolumeSpec(dev_path=disk.name, size=disk.size, name=name)
            if name in _FORMATS_WITH_UUID:
                spec.uuid = partitions.on(disk.name)[0].uuid
            yield _discovered(spec)
        for partition in partitions.on(disk.name):
            if partition.number:
                yield _discovered(
                    specs.DiscoveredVolumeSpec(
                        dev_path=partition.path,
                        size=partition.size,
                        name=partition.format,
                        partition_label=partition.label,
                        partition_uuid=partition.uuid,
                        parent_dev_path=disk.name,
                        offset=partitions.offset_of(partition) if has_offsets else 0,
                    )
                )


def _discovered(spec: specs.DiscoveredVolumeSpec) -> Item:
    yaml_spec = {field.name: value for field, value in spec.ListFields()}
    return Item(_id(spec.dev_path), spec.SerializeToString(), json.dumps(yaml_spec))


def _volume_statuses(session: ResourceContext) -> Iterator[Item]:
    for name, status in sorted(session.volumes.statuses.items()):
        yield Item.of(name, status, phase=status.Phase.Name(status.phase).lower())


def _install_status(session: ResourceContext) -> Iterator[Item]:
    if any(session.settings.kind(UNATTENDED)):
        status = session.install_status
        yield Item.of("unattended-install", status, phase=status.Phase.Name(status.phase).lower().replace("_", "-"))


_DISK_COLUMNS = (
    *(("Size", "{.pretty_size}"), ("Read Only", "{.readonly}"), ("Transport", "{.transport}")),
    *(("Rotational", "{.rotational}"), ("WWID", "{.wwid}"), ("Model", "{.model}"), ("Serial", "{.serial}")),
)
_DISCOVERED_COLUMNS = (("Discovered", "{.name}"), ("PartitionLabel", "{.partition_label}"))
_VOLUME_COLUMNS = (("Phase", "{.phase}"), ("Location", "{.location}"))
BLOCK = (
    ResourceType("Disks.block.talos.dev", "runtime", (), _disks, columns=_DISK_COLUMNS),
    ResourceType("SystemDisks.block.talos.dev", "runtime", (), _system_disk, columns=(("Disk", "{.diskID}"),)),
    ResourceType("DiscoveredVolumes.block.talos.dev", "runtime", (), _discovered_volumes, columns=_DISCOVERED_COLUMNS),
    ResourceType("BlockDevices.block.talos.dev", "runtime", (), _devices),
    ResourceType("VolumeStatuses.block.talos.dev", "runtime", (), _volume_statuses, columns=_VOLUME_COLUMNS),
    ResourceType("UnattendedInstallStatuses.runtime.talos.dev", "runtime", (), _install_status, since=14),
)


def _network(session: ResourceContext) -> KernelNetwork:
    return KernelNetwork(session.settings.documents, session.hardware.ports, session.links.items())


def _links(session: ResourceContext) -> Iterator[Item]:
    for name, link in sorted(_network(session).links.items()):
        yield Item.of(name, link, vlan={"vlanID": link.vlan.vid})


def _addresses(session: ResourceContext) -> Iterator[Item]:
    addresses = [*_network(session).addresses(session.address)]
    primary = next(link for link, address in addresses if address.ip == ip_address(session.address))
    addresses += [(primary, ip_interface(vip.ip)) for vip in session.vips if vip.held]
    if session.hardware.has_public_link:
        addresses.append((session.hardware.ports[-1].name, ip_interface(session.hardware.public_address)))
    for link, address in addresses:
        spec = specs.AddressStatusSpec(address=_prefix(address), link_name=link)
        yield Item.of(f"{link}/{address}", spec, address=str(address))


def _routes(session: ResourceContext) -> Iterator[Item]:
    for network, gateway in _network(session).routes():
        destination = "" if network.endswith("/0") else network
        spec = specs.RouteStatusSpec(
            destination=_prefix(ip_interface(destination)) if destination else None,
            gateway=specs.NetIP(ip=ip_address(gateway).packed) if gateway else None,
        )
        family = "inet6" if ":" in network + gateway else "inet4"
        yield Item.of(f"{family}/{gateway}/{destination}/1024", spec, dst=destination, gateway=gateway)


def _time_servers(session: ResourceContext) -> Iterator[Item]:
    servers = time_servers(session)
    spec = specs.TimeServerStatusSpec(ntp_servers=servers)
    yield Item("timeservers", spec.SerializeToString(), json.dumps({"timeServers": servers}))


def _prefix(address: IPv4Interface | IPv6Interface) -> specs.NetIPPrefix:
    return specs.NetIPPrefix(ip=address.packed, prefix_length=address.network.prefixlen)


_LINK_COLUMNS = (("Alias", "{.alias}"), ("Kind", "{.kind}"), ("Hw Addr", "{.hardwareAddr}"))
_ADDRESS_COLUMNS = (("Address", "{.address}"), ("Link", "{.linkName}"))
_ROUTE_COLUMNS = (("Destination", "{.dst}"), ("Gateway", "{.gateway}"))
NETWORK = (
    ResourceType("LinkStatuses.net.talos.dev", "network", ("link", "links"), _links, columns=_LINK_COLUMNS),
    ResourceType(
        "AddressStatuses.net.talos.dev", "network", ("address", "addresses"), _addresses, columns=_ADDRESS_COLUMNS
    ),
    ResourceType("RouteStatuses.net.talos.dev", "network", ("route", "routes"), _routes, columns=_ROUTE_COLUMNS),
    ResourceType(
        "TimeServerStatuses.net.talos.dev",
        "network",
        ("timeserver", "timeservers"),
        _time_servers,
        columns=(("Timeservers", "{.timeServers}"),),
    ),
)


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
    is_secure = session.hardware.secure_boot or system_disk.is_secure_boot(session.entry.image)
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
