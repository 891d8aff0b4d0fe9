"""Read-only RPCs: version, hostname, services, disks, memory and a few files."""

import asyncio
import math
import time
from collections.abc import AsyncIterator, Mapping

from grpclib import GRPCError, Status

from talos_stacks.clients.talos.gen import machine_pb2, storage_pb2
from talos_stacks.clients.talos.gen.common_pb2 import Data
from talos_stacks.simulator.machine.api.dispatch import Call, RpcHandler
from talos_stacks.simulator.machine.devices import Disk
from talos_stacks.simulator.machine.kubernetes import audit
from talos_stacks.simulator.machine.services.registry import services

_PATH = "/machine.MachineService"
_CHUNK = 1024  # bytes: the default of Talos's pkg/chunker/stream
_DATABASE = "/var/lib/etcd/member/snap/db"
_DIRECTORIES = ("/", "/etc", "/proc", "/var", "/var/lib")


async def version(call: Call) -> machine_pb2.VersionResponse:
    """Return the running Talos version. ``features`` is set only on a configured machine."""
    machine = call.session.machine
    info = machine_pb2.VersionInfo(
        tag=call.session.entry.version,
        sha="lab",
        built="",
        go_version="none: simulated",
        os="linux",
        arch=machine.hardware.architecture,
    )
    platform = machine_pb2.PlatformInfo(
        name=machine.hardware.platform, mode="metal" if machine.hardware.platform == "metal" else "cloud"
    )
    message = machine_pb2.Version(version=info, platform=platform)
    if call.session.configured:
        message.features.rbac = True
    return machine_pb2.VersionResponse(messages=[message])


async def hostname(call: Call) -> machine_pb2.HostnameResponse:
    """Return the hostname."""
    return machine_pb2.HostnameResponse(messages=[machine_pb2.Hostname(hostname=call.session.hostname)])


async def memory(call: Call) -> machine_pb2.MemoryResponse:
    """Return the machine's memory, in KiB."""
    total = call.session.hardware.memory * 1024
    info = machine_pb2.MemInfo(memtotal=total, memfree=total // 2, memavailable=total // 2)
    return machine_pb2.MemoryResponse(messages=[machine_pb2.Memory(meminfo=info)])


async def service_list(call: Call) -> machine_pb2.ServiceListResponse:
    """List every service with its health."""
    infos = [service.to_message(call.session.started) for service in services(call.session)]
    return machine_pb2.ServiceListResponse(messages=[machine_pb2.ServiceList(services=infos)])


async def disks(call: Call) -> storage_pb2.DisksResponse:
    """List the machine's disks."""
    machine = call.session.machine
    infos = [_disk(disk, disk.name == machine.partitions.system_disk) for disk in machine.hardware.block_devices]
    return storage_pb2.DisksResponse(messages=[storage_pb2.Disks(disks=infos)])


async def read(call: Call) -> AsyncIterator[Data]:
    """Stream one of the few files that clients read. Any other path is NOT_FOUND."""
    session = call.session
    booted = int(session.started)  # the kernel clock uses real time, like certificates and resources
    files = {
        "/proc/sys/kernel/random/boot_id": f"{session.boot_id}\n",
        "/proc/cmdline": f"{' '.join(session.entry.cmdline)}\n",
        "/proc/uptime": f"{time.time() - booted:.2f} 0.00\n",
        "/proc/stat": f"cpu 0 0 0 0\nbtime {booted + session.fault_value('clock-skew', 'seconds'):.0f}\n",
    }
    # With workloadIsolation, CRI has its own PID namespace (v1.14.0-rc.1, services/cri.go and sandboxd/runner.go).
    for pod in () if session.settings.has_workload_isolation else session.user_pods.started.values():
        files[f"/proc/{pod.pid}/stat"] = f"{pod.pid} (pod) S{' 0' * 18} {math.ceil((pod.started - booted) * 100)} 0\n"
    directory = session.machine.directory
    real_files = {_DATABASE: directory / "etcd/member/snap/db", audit.LOG_ON_TALOS: audit.log_file(directory)}
    if (file := real_files.get(call.request.path)) and file.exists():
        content = file.read_bytes()
        for start in range(0, len(content), _CHUNK):
            yield Data(bytes=content[start : start + _CHUNK])
            await asyncio.sleep(0)  # most clients cancel after the first message
        return
    if call.request.path in _DIRECTORIES:
        raise GRPCError(Status.UNKNOWN, "path must be a regular file")
    if call.request.path not in files:
        raise GRPCError(Status.NOT_FOUND, f"stat {call.request.path}: no such file or directory")
    yield Data(bytes=files[call.request.path].encode())


def _disk(disk: Disk, system: bool) -> storage_pb2.Disk:
    """Source: ``Disks`` in Talos v1.13.9, internal/app/storaged/server.go."""
    other = "HDD" if disk.rotational else "SSD" if disk.transport else "UNKNOWN"
    kind = "CD" if disk.cdrom else {"nvme": "NVME", "mmc": "SD"}.get(disk.transport, other)
    return storage_pb2.Disk(
        size=disk.size,
        model=disk.model,
        device_name=disk.name,
        modalias=disk.modalias,
        uuid=disk.uuid,
        readonly=disk.readonly,
        serial=disk.serial,
        wwid=disk.wwid,
        type=storage_pb2.Disk.DiskType.Value(kind),
        bus_path=disk.bus_path,
        system_disk=system,
        subsystem="/sys/class/block",
    )


INSPECT: Mapping[str, RpcHandler] = {
    f"{_PATH}/Version": version,
    f"{_PATH}/Hostname": hostname,
    f"{_PATH}/Memory": memory,
    f"{_PATH}/ServiceList": service_list,
    f"{_PATH}/Read": read,
    "/storage.StorageService/Disks": disks,
}
