"""The RPCs that show what a machine is and runs: version, services, disks, files, containers, logs and events.

Sources: Talos v1.13.9 v1alpha1_server.go and internal/pkg/containers/cri/cri.go.
"""

import asyncio
import math
import time
from collections.abc import AsyncIterator, Iterator, Mapping
from datetime import UTC, datetime

from google.protobuf.any_pb2 import Any as AnyMessage
from grpclib import GRPCError, Status

from talos_stacks.clients.talos.gen import common_pb2, machine_pb2, storage_pb2
from talos_stacks.clients.talos.gen.common_pb2 import Data
from talos_stacks.clients.talos.gen.machine_pb2 import Event, MachineStatusEvent, SequenceEvent
from talos_stacks.simulator.machine.api.dispatch import Call, RpcHandler
from talos_stacks.simulator.machine.boot_session import BootSession
from talos_stacks.simulator.machine.controllers.kubelet import UserPod, name_of
from talos_stacks.simulator.machine.documents import section
from talos_stacks.simulator.machine.hardware import Disk
from talos_stacks.simulator.machine.kubernetes import arguments
from talos_stacks.simulator.machine.services import status
from talos_stacks.simulator.machine.views import Container

_PATH = "/machine.MachineService"
_CHUNK = 1024  # bytes: the default of Talos's pkg/chunker/stream
_DATABASE = "/var/lib/etcd/member/snap/db"
_DIRECTORIES = ("/", "/etc", "/proc", "/var", "/var/lib")

_NAMESPACE = "k8s.io"
_LOG_LINKS = "/var/log/containers"

_POLL = 0.02  # real seconds; must be shorter than the time that the API port lingers before it closes


async def _version(call: Call) -> machine_pb2.VersionResponse:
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


async def _hostname(call: Call) -> machine_pb2.HostnameResponse:
    return machine_pb2.HostnameResponse(messages=[machine_pb2.Hostname(hostname=call.session.hostname)])


async def _memory(call: Call) -> machine_pb2.MemoryResponse:
    """Return the machine's memory, in KiB."""
    total = call.session.hardware.memory * 1024
    info = machine_pb2.MemInfo(memtotal=total, memfree=total // 2, memavailable=total // 2)
    return machine_pb2.MemoryResponse(messages=[machine_pb2.Memory(meminfo=info)])


async def _service_list(call: Call) -> machine_pb2.ServiceListResponse:
    infos = [service.to_message(call.session.started) for service in status.services(call.session)]
    return machine_pb2.ServiceListResponse(messages=[machine_pb2.ServiceList(services=infos)])


async def _disks(call: Call) -> storage_pb2.DisksResponse:
    machine = call.session.machine
    infos = [_disk(disk, disk.name == machine.partitions.system_disk) for disk in machine.hardware.block_devices]
    return storage_pb2.DisksResponse(messages=[storage_pb2.Disks(disks=infos)])


async def _read(call: Call) -> AsyncIterator[Data]:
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
    real_files = {_DATABASE: directory / "etcd/member/snap/db", arguments.LOG_ON_TALOS: arguments.log_file(directory)}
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


async def _containers(call: Call) -> machine_pb2.ContainersResponse:
    """List the sandbox and the container of each static pod."""
    if (call.request.namespace, call.request.driver) != (_NAMESPACE, common_pb2.CRI):
        raise GRPCError(Status.UNIMPLEMENTED, "only the containers of Kubernetes are simulated")
    infos = [info for info, _ in _started(call.session)]
    return machine_pb2.ContainersResponse(messages=[machine_pb2.Container(containers=infos)])


async def _logs(call: Call) -> AsyncIterator[Data]:
    """Stream the last lines of the log of the kubelet or of a static pod's container."""
    request, session = call.request, call.session
    now = datetime.now(UTC)
    if request.id in ("etcd", "kubelet") and not _has_started(session, request.id):
        raise GRPCError(Status.UNKNOWN, f'log "{request.id}" was not registered')
    if request.id == "kubelet":
        quoted = session.kubelet_service.error.replace('"', '\\"')
        failed = f'E{now:%m%d %H:%M:%S.%f} 1 run.go:72] "command failed" err="failed to parse kubelet flag: {quoted}"'
        lines = [failed] if quoted else []
    elif request.id == "controller-runtime":
        lines = list(session.controller_log.lines)
    elif request.namespace != _NAMESPACE:
        raise GRPCError(Status.UNIMPLEMENTED, f"the log of {request.id} is not simulated")
    elif container := next(
        (candidate for candidate in session.containers if _container_id(session, candidate) == request.id), None
    ):
        lines = [f"{now:%Y-%m-%dT%H:%M:%S.%fZ} stderr F {line}" for line in container.log().splitlines()]
    else:
        raise GRPCError(Status.UNKNOWN, f'container "{request.id}" not found')
    for line in lines if request.tail_lines < 0 else lines[max(len(lines) - request.tail_lines, 0) :]:
        yield Data(bytes=f"{line}\n".encode())


async def _dmesg(call: Call) -> AsyncIterator[Data]:
    """Stream the kernel's log, which has only the lines about pulls here."""
    for line in list(call.session.kernel_log.lines):
        yield Data(bytes=f"{line}\n".encode())


def _has_started(session: BootSession, service: str) -> bool:
    if service == "kubelet":
        return session.kubelet_service.has_run
    return session.etcd is not None and session.etcd.has_run


async def _list_files(call: Call) -> AsyncIterator[machine_pb2.FileInfo]:
    """List one of the few folders that clients read."""
    root, hardware = call.request.root, call.session.hardware
    folders = {
        _LOG_LINKS: dict(_log_links(call.session)),
        "/dev": dict.fromkeys(("null", "tpm0", "tpmrm0") if hardware.tpm else ("null",), 0),
        "/sys/firmware": dict.fromkeys(("acpi", "efi") if hardware.uefi else ("acpi",), 0),
    }
    if root not in folders:
        raise GRPCError(Status.UNIMPLEMENTED, f"only {', '.join(folders)} are simulated")
    yield machine_pb2.FileInfo(name=root, relative_name=".")
    for name, modified in folders[root].items():
        yield machine_pb2.FileInfo(name=f"{root}/{name}", relative_name=name, modified=modified)


def _log_links(session: BootSession) -> Iterator[tuple[str, int]]:
    """Yield the link that the kubelet creates as it starts each container (Kubernetes, kuberuntime/legacy.go)."""
    for info, started in _started(session):
        if info.id != info.pod_id:
            namespace, pod = info.pod_id.split("/")
            yield f"{pod}_{namespace}_{info.name}-{info.id.rpartition(':')[2]:0<64}.log", int(started)


async def _restart_service(call: Call) -> machine_pb2.ServiceRestartResponse:
    if call.request.id != "kubelet":
        raise GRPCError(Status.UNIMPLEMENTED, f"restarting {call.request.id} is not simulated")
    call.session.kubelet_service.restart()
    return machine_pb2.ServiceRestartResponse(messages=[machine_pb2.ServiceRestart(resp='Service "kubelet" restarted')])


def _started(session: BootSession) -> Iterator[tuple[machine_pb2.ContainerInfo, float]]:
    for container in session.containers:
        yield from ((info, container.started) for info in _control_plane_infos(session, container))
    for pod in session.user_pods.started.values():
        yield from ((info, pod.started) for info in _user_pod_infos(session, pod))


def _control_plane_infos(session: BootSession, container: Container) -> Iterator[machine_pb2.ContainerInfo]:
    container_id = _container_id(session, container)
    yield _sandbox(container_id.partition(":")[0])
    yield _container(container_id, container.pod.image, running=container.running)


def _user_pod_infos(session: BootSession, pod: UserPod) -> Iterator[machine_pb2.ContainerInfo]:
    name = f"{name_of(pod.manifest)}-{session.hostname}"
    yield _sandbox(name)
    for spec in section(pod.manifest.get("spec")).get("containers") or ():
        container_id = f"{name}:{spec.get('name')}:{pod.pid:012x}"
        yield _container(container_id, spec.get("image", ""), running=pod.running, pid=pod.pid)


def _sandbox(pod: str) -> machine_pb2.ContainerInfo:
    return machine_pb2.ContainerInfo(namespace=_NAMESPACE, id=pod, pod_id=pod, name=pod, status="SANDBOX_READY")


def _container(container_id: str, image: str, *, running: bool, pid: int = 0) -> machine_pb2.ContainerInfo:
    pod, name, _ = container_id.split(":")
    status = "CONTAINER_RUNNING" if running else "CONTAINER_EXITED"
    return machine_pb2.ContainerInfo(
        namespace=_NAMESPACE, id=container_id, pod_id=pod, name=name, image=image, status=status, pid=pid
    )


def _container_id(session: BootSession, container: Container) -> str:
    return f"kube-system/{container.pod.name}-{session.hostname}:{container.pod.name}:{container.id[:12]}"


async def events(call: Call) -> AsyncIterator[Event]:
    """Stream an empty event as an acknowledgment, past events if requested, and then every change.

    The stream never ends normally. The connection is aborted when the machine goes down.
    """
    session = call.session
    sequences = session.sequences
    yield Event()
    tail = bool(call.request.tail_events)
    previous = b"" if tail else _status(session)
    sent = 0 if tail else len(sequences.events)
    while True:
        ended = session.ended_with.done()
        if (current := _status(session)) != previous:
            previous = current
            yield _event("MachineStatusEvent", current, len(sequences.events))
        for event in sequences.events[sent:]:
            yield event
        sent = len(sequences.events)
        if ended:
            break
        await asyncio.sleep(_POLL)
    # TaskEvent has its name in the same field number as SequenceEvent, so that message can encode it.
    task = SequenceEvent(sequence="stopAllServices").SerializeToString()
    yield _event("TaskEvent", task, sent, session.actor)
    await asyncio.Event().wait()


def _event(name: str, value: bytes, number: int, actor: str = "") -> Event:
    data = AnyMessage(type_url=f"talos/runtime/machine.{name}", value=value)
    return Event(data=data, id=f"lab{number:017d}", actor_id=actor)


def _status(session: BootSession) -> bytes:
    missing = status.unmet_conditions(session)
    readiness = MachineStatusEvent.MachineStatus(ready=not missing)
    for name, reason in missing:
        readiness.unmet_conditions.add(name=name, reason=reason)
    stage = MachineStatusEvent.MachineStage.Value(session.stage.upper())
    return MachineStatusEvent(stage=stage, status=readiness).SerializeToString()


HANDLERS: Mapping[str, RpcHandler] = {
    f"{_PATH}/Events": events,
    f"{_PATH}/Version": _version,
    f"{_PATH}/Hostname": _hostname,
    f"{_PATH}/Memory": _memory,
    f"{_PATH}/ServiceList": _service_list,
    f"{_PATH}/Read": _read,
    "/storage.StorageService/Disks": _disks,
    f"{_PATH}/Containers": _containers,
    f"{_PATH}/Dmesg": _dmesg,
    f"{_PATH}/Logs": _logs,
    f"{_PATH}/List": _list_files,
    f"{_PATH}/ServiceRestart": _restart_service,
}
