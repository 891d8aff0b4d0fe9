"""The Containers, Dmesg, Logs, List and ServiceRestart RPCs.

Sources: Talos v1.13.9 v1alpha1_server.go and internal/pkg/containers/cri/cri.go.
"""

from collections.abc import AsyncIterator, Iterator, Mapping
from datetime import UTC, datetime

from grpclib import GRPCError, Status

from talos_stacks.clients.talos.gen import common_pb2, machine_pb2
from talos_stacks.simulator.machine.api.dispatch import Call, RpcHandler
from talos_stacks.simulator.machine.boot_session import BootSession
from talos_stacks.simulator.machine.controllers.user_pods import UserPod, name_of
from talos_stacks.simulator.machine.documents import section
from talos_stacks.simulator.machine.pods import Container

_NAMESPACE = "k8s.io"
_LOG_LINKS = "/var/log/containers"


async def containers(call: Call) -> machine_pb2.ContainersResponse:
    """List the sandbox and the container of each static pod."""
    if (call.request.namespace, call.request.driver) != (_NAMESPACE, common_pb2.CRI):
        raise GRPCError(Status.UNIMPLEMENTED, "only the containers of Kubernetes are simulated")
    infos = [info for info, _ in _started(call.session)]
    return machine_pb2.ContainersResponse(messages=[machine_pb2.Container(containers=infos)])


async def logs(call: Call) -> AsyncIterator[common_pb2.Data]:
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
        yield common_pb2.Data(bytes=f"{line}\n".encode())


async def dmesg(call: Call) -> AsyncIterator[common_pb2.Data]:
    """Stream the kernel's log, which has only the lines about pulls here."""
    for line in list(call.session.kernel_log.lines):
        yield common_pb2.Data(bytes=f"{line}\n".encode())


def _has_started(session: BootSession, service: str) -> bool:
    if service == "kubelet":
        return session.kubelet_service.has_run
    return session.etcd is not None and session.etcd.has_run


async def list_files(call: Call) -> AsyncIterator[machine_pb2.FileInfo]:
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


async def restart_service(call: Call) -> machine_pb2.ServiceRestartResponse:
    """Restart the kubelet."""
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


CONTAINERS: Mapping[str, RpcHandler] = {
    "/machine.MachineService/Containers": containers,
    "/machine.MachineService/Dmesg": dmesg,
    "/machine.MachineService/Logs": logs,
    "/machine.MachineService/List": list_files,
    "/machine.MachineService/ServiceRestart": restart_service,
}
