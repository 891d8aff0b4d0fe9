# ruff: noqa: N802 - method names come from the gRPC service
"""In-process fake Talos nodes, served over real TLS on loopback addresses. Tests set what they respond."""

import asyncio
import base64
import gzip
import json
import ssl
import tarfile
from collections.abc import AsyncIterator, Callable
from contextlib import AsyncExitStack, asynccontextmanager
from dataclasses import dataclass, field
from typing import Any

import yaml
from google.protobuf.json_format import ParseDict
from grpclib.const import Handler, Status
from grpclib.exceptions import GRPCError
from grpclib.server import Server

from talos_stacks.clients.talos import Client, Credentials, tls
from talos_stacks.clients.talos.channel import NoDetails
from talos_stacks.clients.talos.gen import common_pb2, cosi_pb2, kubernetes_pb2, machine_pb2, resources_pb2
from talos_stacks.clients.talos.gen.cosi_grpc import StateBase
from talos_stacks.clients.talos.gen.machine_grpc import MachineServiceBase
from talos_stacks.clients.talos.pool import Ports
from tests.clients.talos.pki import Authority, Pair

_API_SERVER, _IMAGE = "kube-apiserver", "registry.k8s.io/kube-apiserver:v1.35.0"
_KUBERNETES_SECRETS = "KubernetesSecrets.secrets.talos.dev"
_POD = {"metadata": {"annotations": {"talos.dev/config-version": "1"}}, "spec": {"containers": [{"image": _IMAGE}]}}


@dataclass
class Etcd:
    """The etcd member list that nodes share: (hostname, is learner) by member ID."""

    members: dict[int, tuple[str, bool]] = field(default_factory=dict)


@dataclass
class FakeMachine:
    """The state of one fake node. ``before`` gets the name of every call, and may change the state, hang or raise."""

    name: str
    address: str
    etcd: Etcd
    member_id: int
    stage: int = resources_pb2.MACHINE_STAGE_RUNNING
    services: dict[str, tuple[str, bool]] = field(
        default_factory=lambda: {"etcd": ("Running", True), "kubelet": ("Running", True)}
    )
    service_message: str = "health message"
    readyz: int = 200
    synced: bool = True
    etcd_data: bool = False
    snapshot: bytes = b""
    boot_id: str = "first"
    kubeconfig: bytes = b""
    stored_kubeconfig: str = ""
    configuration: bytes = b""
    before: Callable[[str], Any] = lambda call: None
    calls: list[str] = field(default_factory=list)
    metadata: dict[str, Any] = field(default_factory=dict)
    applied: list[machine_pb2.ApplyConfigurationRequest] = field(default_factory=list)


class _Machine(MachineServiceBase):
    def __init__(self, machine: FakeMachine) -> None:
        self._machine = machine

    async def Version(self, stream: Any) -> None:
        await stream.recv_message()
        version = machine_pb2.Version(
            version=machine_pb2.VersionInfo(tag="v1.13.9", arch="amd64"),
            platform=machine_pb2.PlatformInfo(name="metal"),
        )
        await stream.send_message(machine_pb2.VersionResponse(messages=[version]))

    async def Hostname(self, stream: Any) -> None:
        await stream.recv_message()
        part = machine_pb2.Hostname(hostname=self._machine.name)
        if self._machine.metadata.get("node") == "gone":
            status = common_pb2.Status(code=Status.UNAVAILABLE.value)
            part = machine_pb2.Hostname(metadata=common_pb2.Metadata(error="no such host", status=status))
        await stream.send_message(machine_pb2.HostnameResponse(messages=[part]))

    async def ServiceList(self, stream: Any) -> None:
        await stream.recv_message()
        services = [
            machine_pb2.ServiceInfo(
                id=name,
                state=state,
                health=machine_pb2.ServiceHealth(healthy=healthy, last_message=self._machine.service_message),
            )
            for name, (state, healthy) in self._machine.services.items()
        ]
        await stream.send_message(
            machine_pb2.ServiceListResponse(messages=[machine_pb2.ServiceList(services=services)])
        )

    async def Containers(self, stream: Any) -> None:
        await stream.recv_message()
        pod = f"kube-system/{_API_SERVER}-{self._machine.name}"
        info = machine_pb2.ContainerInfo(
            id=f"{pod}:{_API_SERVER}:0a1b", pod_id=pod, name=_API_SERVER, status="CONTAINER_RUNNING"
        )
        await stream.send_message(machine_pb2.ContainersResponse(messages=[machine_pb2.Container(containers=[info])]))

    async def Logs(self, stream: Any) -> None:
        await stream.recv_message()

    async def EtcdAlarmList(self, stream: Any) -> None:
        raise GRPCError(Status.UNIMPLEMENTED, "only a `before` hook answers this call")

    EtcdForfeitLeadership = EtcdAlarmList

    async def EtcdStatus(self, stream: Any) -> None:
        await stream.recv_message()
        leader = next((id for id, (_, learner) in self._machine.etcd.members.items() if not learner), 0)
        _, is_learner = self._machine.etcd.members.get(self._machine.member_id, ("", False))
        status = machine_pb2.EtcdMemberStatus(member_id=self._machine.member_id, leader=leader, is_learner=is_learner)
        await stream.send_message(
            machine_pb2.EtcdStatusResponse(messages=[machine_pb2.EtcdStatus(member_status=status)])
        )

    async def Read(self, stream: Any) -> None:
        files = {
            "/proc/sys/kernel/random/boot_id": f"{self._machine.boot_id}\n",
            "/proc/stat": "cpu 0 0\nbtime 1000000000\n",
            "/proc/uptime": "60.5 1.0\n",
        } | ({"/var/lib/etcd/member/snap/db": "data"} if self._machine.etcd_data else {})
        path = (await stream.recv_message()).path
        if path not in files:
            raise GRPCError(Status.UNKNOWN, f"stat {path}: no such file or directory")
        await stream.send_message(common_pb2.Data(bytes=files[path].encode()))

    async def EtcdMemberList(self, stream: Any) -> None:
        await stream.recv_message()
        members = [
            machine_pb2.EtcdMember(
                id=id, hostname=name, is_learner=learner, peer_urls=[f"https://127.7.0.{id & 0xF}:2380"]
            )
            for id, (name, learner) in self._machine.etcd.members.items()
        ]
        await stream.send_message(
            machine_pb2.EtcdMemberListResponse(messages=[machine_pb2.EtcdMembers(members=members)])
        )

    async def Kubeconfig(self, stream: Any) -> None:
        await stream.recv_message()
        half = len(self._machine.kubeconfig) // 2
        for chunk in (self._machine.kubeconfig[:half], self._machine.kubeconfig[half:]):
            await stream.send_message(common_pb2.Data(bytes=chunk))

    async def ApplyConfiguration(self, stream: Any) -> None:
        request = await stream.recv_message()
        self._machine.applied.append(request)
        response = machine_pb2.ApplyConfiguration(mode=request.mode, mode_details="applied", warnings=["mind this"])
        await stream.send_message(machine_pb2.ApplyConfigurationResponse(messages=[response]))

    async def Bootstrap(self, stream: Any) -> None:
        raise GRPCError(Status.ALREADY_EXISTS, "etcd data directory is not empty")

    async def Reboot(self, stream: Any) -> None:
        await stream.cancel()

    async def Reset(self, stream: Any) -> None:
        await stream.recv_message()
        await stream.send_message(machine_pb2.ResetResponse())

    async def EtcdSnapshot(self, stream: Any) -> None:
        await stream.recv_message()
        snapshot = self._machine.snapshot
        for start in range(0, len(snapshot), 1024):
            await stream.send_message(common_pb2.Data(bytes=snapshot[start : start + 1024]))
        if not snapshot:
            await stream.send_message(common_pb2.Data(bytes=b"first"))
            raise GRPCError(Status.UNAVAILABLE, "etcd stopped")


class _State(StateBase):
    def __init__(self, machine: FakeMachine) -> None:
        self._machine = machine

    async def Get(self, stream: Any) -> None:
        request = await stream.recv_message()
        spec: Any = resources_pb2.MachineStatusSpec(stage=self._machine.stage)  # type: ignore[arg-type]  # any number
        if (request.namespace, request.type, request.id) == ("config", "MachineConfigs.config.talos.dev", "v1alpha1"):
            if not self._machine.configuration:
                raise GRPCError(Status.NOT_FOUND, "resource doesn't exist")
            spec = resources_pb2.MachineConfigSpec(yaml_marshalled=self._machine.configuration)
        if (request.namespace, request.type, request.id) == ("secrets", _KUBERNETES_SECRETS, "k8s-certs"):
            if not self._machine.stored_kubeconfig:
                raise GRPCError(Status.NOT_FOUND, "resource doesn't exist")
            spec = kubernetes_pb2.KubernetesCertsSpec(admin_kubeconfig=self._machine.stored_kubeconfig)
        if request.type == "TimeStatuses.v1alpha1.talos.dev":
            spec = resources_pb2.TimeStatusSpec(synced=self._machine.synced)
        await stream.send_message(
            cosi_pb2.GetResponse(resource=cosi_pb2.Resource(spec=cosi_pb2.Spec(proto_spec=spec.SerializeToString())))
        )

    async def List(self, stream: Any) -> None:
        """The only static pod is an API server that runs with its current configuration."""
        kind = (await stream.recv_message()).type.partition(".")[0]
        specs = {
            "StaticPods": ParseDict({"pod": _POD}, kubernetes_pb2.StaticPodSpec()),
            "APIServerConfigs": resources_pb2.APIServerConfigSpec(image=_IMAGE),
        }
        if kind in specs:
            metadata = cosi_pb2.Metadata(id=_API_SERVER, version="1")
            spec = cosi_pb2.Spec(proto_spec=specs[kind].SerializeToString())
            await stream.send_message(cosi_pb2.ListResponse(resource=cosi_pb2.Resource(metadata=metadata, spec=spec)))


class _Watched:
    """Wraps a service to record each call and run the ``before`` hook."""

    def __init__(self, machine: FakeMachine, service: Any) -> None:
        self._machine = machine
        self._service = service

    def __mapping__(self) -> dict[str, Handler]:
        return {path: self._watch(path, handler) for path, handler in self._service.__mapping__().items()}

    def _watch(self, path: str, handler: Handler) -> Handler:
        async def watched(stream: Any) -> None:
            call = path.rpartition("/")[2]
            self._machine.calls.append(call)
            self._machine.metadata = dict(stream.metadata)
            waiting = self._machine.before(call)
            if waiting is not None:
                await waiting
            await handler.func(stream)

        return handler._replace(func=watched)


@dataclass
class FakeCluster:
    """Fake nodes that share a CA, with the credentials and ports to reach them."""

    authority: Authority
    credentials: Credentials
    etcd: Etcd
    machines: list[FakeMachine]
    ports: Ports


@asynccontextmanager
async def cluster(size: int = 3, *, network: str = "127.7.0") -> AsyncIterator[FakeCluster]:
    """Run ``size`` control planes, each on its own address and all on the same two free ports."""
    authority, kubernetes = Authority(), Authority("kubernetes")
    admin = authority.client()
    etcd = Etcd()
    machines = [FakeMachine(f"cp-{n}", f"{network}.{n}", etcd, member_id=0xA0 + n) for n in range(1, size + 1)]
    etcd.members = {machine.member_id: (machine.name, False) for machine in machines}
    async with AsyncExitStack() as stack:
        talos_port = kubernetes_port = 0
        for machine in machines:
            machine.kubeconfig = archive(kubeconfig_text(kubernetes.pem, kubernetes.client()))
            context = server_context(authority, authority.server(machine.address))
            talos_port = await stack.enter_async_context(serve_talos(machine, context, talos_port))
            context = server_context(kubernetes, kubernetes.server(machine.address))
            kubernetes_port = await stack.enter_async_context(serve_kubernetes(machine, context, kubernetes_port))
        credentials = Credentials(authority.pem, admin.crt, admin.key)
        yield FakeCluster(authority, credentials, etcd, machines, Ports(talos_port, kubernetes_port))


@asynccontextmanager
async def serve_talos(machine: FakeMachine, context: ssl.SSLContext, port: int = 0) -> AsyncIterator[int]:
    services = [_Machine(machine), _State(machine)]
    server = Server([_Watched(machine, service) for service in services], status_details_codec=NoDetails())
    await server.start(machine.address, port, ssl=context)
    try:
        yield port or server._server.sockets[0].getsockname()[1]  # type: ignore[union-attr]
    finally:
        server.close()
        await server.wait_closed()


@asynccontextmanager
async def serve_kubernetes(machine: FakeMachine, context: ssl.SSLContext, port: int = 0) -> AsyncIterator[int]:
    async def handle(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        request = await reader.readuntil(b"\r\n\r\n")
        status, body = (
            machine.readyz,
            b"[+]ping ok\n[-]etcd failed: reason withheld\n" if machine.readyz != 200 else b"ok",
        )
        if b"/pods?" in request:
            status, body = 200, json.dumps({"items": [_mirror_pod(machine)]}).encode()
        writer.write(b"HTTP/1.1 %d X\r\nContent-Length: %d\r\n\r\n%s" % (status, len(body), body))
        await writer.drain()
        writer.close()

    server = await asyncio.start_server(handle, machine.address, port, ssl=context)
    async with server:
        yield server.sockets[0].getsockname()[1]


def _mirror_pod(machine):
    return {
        "metadata": {**_POD["metadata"], "name": f"{_API_SERVER}-{machine.name}"},
        "status": {
            "conditions": [{"type": "Ready", "status": "True"}],
            "containerStatuses": [{"containerID": "containerd://0a1b2c"}],
        },
    }


def server_context(authority: Authority | None, pair: Pair) -> ssl.SSLContext:
    """Return a server context. Without a CA it requests no client certificate, as in maintenance mode."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.set_alpn_protocols(["h2", "http/1.1"])
    tls.load_identity(context, pair.crt, pair.key)
    if authority:
        tls.trust(context, authority.pem)
        context.verify_mode = ssl.CERT_REQUIRED
    return context


def kubeconfig_text(ca: bytes, pair: Pair) -> str:
    def text(pem: bytes) -> str:
        return base64.b64encode(pem).decode()

    user = {"client-certificate-data": text(pair.crt), "client-key-data": text(tls.loadable_key(pair.key))}
    return yaml.safe_dump(
        {
            "current-context": "admin@lab",
            "contexts": [{"name": "admin@lab", "context": {"cluster": "lab", "user": "admin"}}],
            "clusters": [{"name": "lab", "cluster": {"certificate-authority-data": text(ca)}}],
            "users": [{"name": "admin", "user": user}],
        }
    )


def archive(text: str, name: str = "kubeconfig") -> bytes:
    """A tar.gz as Talos sends it: one header and the file, without padding or end blocks."""
    entry = tarfile.TarInfo(name)
    entry.size = len(text.encode())
    return gzip.compress(entry.tobuf(tarfile.USTAR_FORMAT) + text.encode())


def client(cluster: FakeCluster, **options: object) -> Client:
    machine = cluster.machines[0]
    options = {"name": machine.name, "port": cluster.ports.talos, **options}
    return Client(machine.address, options.pop("credentials", cluster.credentials), **options)  # type: ignore[arg-type]
