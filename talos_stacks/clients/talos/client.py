"""The calls this project makes of one machine, with typed answers."""

import contextlib
import ssl
from collections.abc import AsyncIterator, Awaitable, Callable
from functools import partial
from types import TracebackType
from typing import Any, Self, TypeVar

from google.protobuf.empty_pb2 import Empty
from grpclib.client import ServiceMethod

from talos_stacks.clients.talos import decode as answers
from talos_stacks.clients.talos import tls
from talos_stacks.clients.talos.connection import Answer, Connection, Request
from talos_stacks.clients.talos.credentials import Credentials
from talos_stacks.clients.talos.errors import SILENT, Code, TalosError
from talos_stacks.clients.talos.gen import common_pb2, cosi_pb2, image_pb2, lifecycle_pb2, machine_pb2
from talos_stacks.clients.talos.gen.cosi_grpc import StateStub
from talos_stacks.clients.talos.gen.image_grpc import ImageServiceStub
from talos_stacks.clients.talos.gen.lifecycle_grpc import LifecycleServiceStub
from talos_stacks.clients.talos.gen.machine_grpc import MachineServiceStub
from talos_stacks.clients.talos.gen.storage_grpc import StorageServiceStub
from talos_stacks.clients.talos.hedging import hedged
from talos_stacks.clients.talos.kubernetes_images import KUBELET, Component
from talos_stacks.clients.talos.models import (
    Applied,
    ApplyMode,
    ClusterMember,
    Container,
    Disk,
    EtcdAlarm,
    EtcdMember,
    EtcdStatus,
    Installed,
    MachineStatus,
    RebootMode,
    Resource,
    Running,
    Service,
    Version,
    WipeMode,
)

PORT = 50000
_SCHEMATIC, _MODULES = "schematic", "modules.dep"
"""The layers of an image that are no extensions: one has its id, one lists kernel modules."""
_INSTALLERS = common_pb2.ContainerdInstance(driver=common_pb2.CRI, namespace=common_pb2.NS_SYSTEM)
"""Where talosctl keeps installer images too."""
_KUBERNETES_NAMESPACE = "k8s.io"
_CUT = frozenset({Code.UNAVAILABLE})
T = TypeVar("T")


class Client:
    """An async context manager for calls to one machine; every method raises TalosError.

    Without credentials it speaks to a machine in maintenance mode, whose certificate proves nothing. ``relay_to`` asks
    the machine at ``address`` to pass the calls on. ``timeout`` is the deadline of each call in seconds; calls that
    only read are made up to ``attempts`` times while the connection breaks or nothing comes back, and those that pull
    an image while it breaks.
    """

    def __init__(
        self,
        address: str,
        credentials: Credentials | None,
        *,
        port: int = PORT,
        name: str | None = None,
        relay_to: str | None = None,
        timeout: float = 10.0,
        attempts: int = 1,
    ) -> None:
        """Check the credentials (raises CredentialsError) and connect to nothing yet; ``name`` is for messages."""
        self.address = address
        self._port = port
        self._context: ssl.SSLContext = credentials.context() if credentials else tls.insecure_context()
        self._name = name or relay_to or address
        self._relay_to = relay_to
        self._timeout = timeout
        self._attempts = attempts
        self._prefers_stored_kubeconfig = False

    async def __aenter__(self) -> Self:
        """Make the channel; it connects with the first call."""
        self._connection = Connection(self._name, self.address, self._port, self._context, self._relay_to)
        self._machine = MachineServiceStub(self._connection.channel)
        return self

    async def __aexit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        """Close the connection."""
        self._connection.close()

    async def version(self) -> Version:
        """Return the running Talos version, in maintenance mode too.

        Before Talos 1.13, maintenance mode rejects the Version call. The tag then comes from the Version resource, and
        the other fields are empty.
        """
        try:
            response = await self._ask(self._machine.Version, Empty())
        except TalosError as error:
            if error.code is not Code.UNIMPLEMENTED:
                raise
            spec = await self._spec("runtime", "Versions.runtime.talos.dev", "version")
            return self._readable(answers.version_resource(spec), "its version")
        return answers.version(self._connection.single(response.messages))

    async def hostname(self) -> str:
        """Ask for the machine's host name."""
        response = await self._ask(self._machine.Hostname, Empty())
        return self._connection.single(response.messages).hostname

    async def services(self) -> dict[str, Service]:
        """Ask for Talos's services by id: etcd, kubelet, apid and so on."""
        response = await self._ask(self._machine.ServiceList, Empty())
        listed = self._connection.single(response.messages).services
        return {service.id: answers.service(service) for service in listed}

    async def restart_service(self, name: str) -> None:
        """Stop a service and start it again."""
        request = machine_pb2.ServiceRestartRequest(id=name)
        self._connection.single((await self._connection.call(self._machine.ServiceRestart, [request], 60.0)).messages)

    async def containers(self) -> tuple[Container, ...]:
        """Return the containers of the machine's pods, exited ones too, as the container runtime has them now."""
        request = machine_pb2.ContainersRequest(namespace=_KUBERNETES_NAMESPACE, driver=common_pb2.CRI)
        response = await self._ask(self._machine.Containers, request)
        return answers.containers(self._connection.single(response.messages).containers)

    async def logs(self, name: str, *, container: bool = False, tail: int) -> str:
        """Return the last lines of the log of a service, or of a container by its path. They may hold secrets."""
        request = machine_pb2.LogsRequest(namespace="system", id=name, tail_lines=tail)
        if container:
            request.namespace, request.driver = _KUBERNETES_NAMESPACE, common_pb2.CRI
        return (await self._collect(self._machine.Logs, request)).decode(errors="replace")

    async def resources(self, namespace: str, kind: str) -> dict[str, Resource]:
        """Return all resources of a type by ID."""
        listed = await self._list(cosi_pb2.ListRequest(namespace=namespace, type=kind))
        return {message.metadata.id: answers.resource(message) for message in listed}

    async def disks(self) -> tuple[Disk, ...]:
        """Ask for the machine's disks; answered in maintenance mode too."""
        method = StorageServiceStub(self._connection.channel).Disks
        response = await self._ask(method, Empty())
        return tuple(answers.disk(disk) for disk in self._connection.single(response.messages).disks)

    async def machine_status(self) -> MachineStatus:
        """Ask which stage of its life the machine is in, such as running or rebooting."""
        spec = await self._spec("runtime", "MachineStatuses.runtime.talos.dev", "machine")
        return self._readable(answers.machine_status(spec), "its machine status")

    async def time_synchronised(self) -> bool:
        """Ask whether the machine's time follows its time servers, or is not meant to."""
        spec = await self._spec("runtime", "TimeStatuses.v1alpha1.talos.dev", "node")
        return self._readable(answers.time_status(spec), "the status of its time")

    async def machine_configuration(self) -> str:
        """Ask which configuration the machine runs with, secrets in it; NOT_FOUND when it has none."""
        spec = await self._spec("config", "MachineConfigs.config.talos.dev", "v1alpha1")
        return self._readable(answers.machine_configuration(spec), "its machine configuration")

    async def machine_configurations(self) -> dict[str, str]:
        """Ask for its configurations by id, secrets in them: v1alpha1 is in force, persistent is on its disk."""
        request = cosi_pb2.ListRequest(namespace="config", type="MachineConfigs.config.talos.dev")
        listed = await self._list(request)
        found = {each.metadata.id: answers.machine_configuration(each.spec.proto_spec) for each in listed}
        return {name: text for name, text in found.items() if text is not None}

    @property
    def certificate(self) -> bytes | None:
        """The certificate that the machine showed, as DER; None before the first call."""
        return self._connection.certificate

    async def passes_kernel_arguments(self) -> bool:
        """Ask whether its configuration has kernel arguments, which `install` leaves out and `upgrade` does not."""
        return answers.passes_kernel_arguments(await self.machine_configuration())

    async def read(self, path: str) -> bytes:
        """Read a file of the machine."""
        request = machine_pb2.ReadRequest(path=path)
        return await self._collect(self._machine.Read, request)

    async def has(self, path: str) -> bool:
        """Tell whether the machine has a file, without reading more than its beginning."""
        chunks = self._connection.stream(self._machine.Read, machine_pb2.ReadRequest(path=path), self._timeout)
        try:
            async with contextlib.aclosing(chunks):
                return await anext(chunks, None) is not None
        except TalosError as error:
            if error.code is Code.NOT_FOUND or "no such file or directory" in error.message:
                return False
            raise

    async def boot_id(self) -> str:
        """Return what differs after every boot."""
        return (await self.read("/proc/sys/kernel/random/boot_id")).decode("ascii", "replace").strip()

    async def apply(
        self, configuration: str, *, mode: ApplyMode = ApplyMode.AUTO, dry_run: bool = False, timeout: float = 60.0
    ) -> Applied:
        """Give the machine its configuration; refused ones are INVALID_ARGUMENT."""
        request = machine_pb2.ApplyConfigurationRequest(data=configuration.encode(), mode=mode.value, dry_run=dry_run)
        response = await self._connection.call(self._machine.ApplyConfiguration, [request], timeout)
        return answers.applied(self._connection.single(response.messages))

    async def bootstrap(self, *, recover: bool = False, skip_hash_check: bool = False, timeout: float = 60.0) -> None:
        """Start the cluster's etcd on this machine; ALREADY_EXISTS when it has etcd's data already."""
        request = machine_pb2.BootstrapRequest(recover_etcd=recover, recover_skip_hash_check=skip_hash_check)
        response = await self._connection.call(self._machine.Bootstrap, [request], timeout)
        self._connection.single(response.messages)

    async def reboot(self, mode: RebootMode = RebootMode.DEFAULT) -> str:
        """Ask for a reboot and return the id its events carry."""
        request = machine_pb2.RebootRequest(mode=mode.value)
        response = await self._connection.call(self._machine.Reboot, [request], self._timeout)
        return self._connection.single(response.messages).actor_id

    async def shutdown(self, *, force: bool = False) -> str:
        """Ask for a shutdown and return the id its events carry."""
        request = machine_pb2.ShutdownRequest(force=force)
        response = await self._connection.call(self._machine.Shutdown, [request], self._timeout)
        return self._connection.single(response.messages).actor_id

    async def reset(
        self,
        *,
        graceful: bool = True,
        reboot: bool = False,
        mode: WipeMode = WipeMode.ALL,
        labels: tuple[str, ...] = (),
        user_disks: tuple[str, ...] = (),
    ) -> str:
        """Ask for the machine to be wiped, only the partitions of these labels if any; return the id of its events."""
        request = machine_pb2.ResetRequest(
            graceful=graceful,
            reboot=reboot,
            system_partitions_to_wipe=[machine_pb2.ResetPartitionSpec(label=label, wipe=True) for label in labels],
            user_disks_to_wipe=user_disks,
            mode=mode.value,
        )
        response = await self._connection.call(self._machine.Reset, [request], self._timeout)
        return self._connection.single(response.messages).actor_id

    async def partitions(self) -> frozenset[str]:
        """Return the ids of the volumes that have a block device, unlike those that are directories."""
        listed = await self._list(cosi_pb2.ListRequest(namespace="runtime", type="VolumeStatuses.block.talos.dev"))
        locations = {each.metadata.id: answers.volume_location(each.spec.proto_spec) for each in listed}
        return frozenset(name for name, location in locations.items() if self._readable(location, f"volume {name}"))

    async def schematic(self) -> str:
        """Ask for the id of the schematic that the running image was built from; empty where no factory built it."""
        return (await self._layers()).get(_SCHEMATIC, "")

    async def extensions(self) -> tuple[str, ...]:
        """Ask for the names of the system extensions in the running image."""
        return tuple(sorted((await self._layers()).keys() - {_SCHEMATIC, _MODULES}))

    async def _layers(self) -> dict[str, str]:
        request = cosi_pb2.ListRequest(namespace="runtime", type="ExtensionStatuses.runtime.talos.dev")
        return answers.layers([each.spec.proto_spec for each in await self._list(request)])

    async def pull(self, image: str, *, timeout: float = 600.0) -> None:
        """Pull an installer image and keep it for `install`; NOT_FOUND where there is none of that name."""
        request = image_pb2.ImageServicePullRequest(containerd=_INSTALLERS, image_ref=image)

        async def pulled() -> None:
            async for _ in self._connection.stream(ImageServiceStub(self._connection.channel).Pull, request, timeout):
                pass

        try:
            await self._repeated(pulled, _CUT)
        except TalosError as error:
            if error.code is not Code.UNIMPLEMENTED:
                raise
            await self._pull_into(common_pb2.NS_SYSTEM, image, timeout)  # before Talos 1.13

    async def pull_component(self, component: Component, image: str, *, timeout: float = 600.0) -> None:
        """Pull the image of a part of Kubernetes; NOT_FOUND where there is none of that name."""
        await self._pull_into(common_pb2.NS_SYSTEM if component is KUBELET else common_pb2.NS_CRI, image, timeout)

    async def _pull_into(self, namespace: Any, image: str, timeout: float) -> None:
        request = machine_pb2.ImagePullRequest(namespace=namespace, reference=image)
        ask = partial(self._connection.call, self._machine.ImagePull, [request], timeout)
        self._connection.single((await self._repeated(ask, _CUT)).messages)

    async def component(self, component: Component) -> Running:
        """Ask with which image a part of Kubernetes is to run; NOT_FOUND where it is not to run at all."""
        resource = await self._resource(component.namespace, component.resource, component.name)
        image = self._readable(answers.component_image(component, resource.spec.proto_spec), component.name)
        return Running(image, resource.metadata.version)

    async def manifests(self) -> dict[str, list[dict[str, Any]]]:
        """Ask a control plane for the objects that Talos makes in Kubernetes, secrets in them, by their manifest."""
        request = cosi_pb2.ListRequest(namespace="controlplane", type="Manifests.kubernetes.talos.dev")
        listed = sorted(await self._list(request), key=lambda each: each.metadata.id)
        specs = {each.metadata.id: answers.manifest(each.spec.proto_spec) for each in listed}
        return {name: self._readable(objects, "a manifest") for name, objects in specs.items()}

    async def install(self, image: str, *, timeout: float = 600.0) -> Installed:
        """Install a pulled image beside what runs, to be booted next; from Talos 1.13 on, UNIMPLEMENTED before.

        ``timeout`` is for each line of the installer. FAILED_PRECONDITION where an installer is at work already.
        """
        source = lifecycle_pb2.InstallArtifactsSource(image_name=image)
        request = lifecycle_pb2.LifecycleServiceUpgradeRequest(containerd=_INSTALLERS, source=source)
        method = LifecycleServiceStub(self._connection.channel).Upgrade
        parts = [part.progress async for part in self._connection.stream(method, request, timeout)]
        return answers.installed(parts)

    async def upgrade(self, image: str, *, stage: bool = False, force: bool = False, timeout: float = 600.0) -> str:
        """Ask for an upgrade to this installer image, reboot included, and return the id of its events.

        An answer says that the image is there and etcd may spare the machine, not that anything was installed.
        """
        request = machine_pb2.UpgradeRequest(image=image, stage=stage, force=force)
        response = await self._connection.call(self._machine.Upgrade, [request], timeout)
        return self._connection.single(response.messages).actor_id

    async def kubeconfig(self) -> str:
        """Ask a control plane for an administrator's kubeconfig, which is a secret."""
        text = answers.kubeconfig(await self._collect(self._machine.Kubeconfig, Empty()))
        if text is None:
            raise self._connection.error(Code.INTERNAL, "its kubeconfig is not an archive with a file kubeconfig")
        return text

    async def session_kubeconfig(self) -> str:
        """Return an admin kubeconfig for this process's own calls, without waiting for a slow key generation.

        With an RSA CA, such as kubeadm's, Talos generates an RSA 4096 key for each Kubeconfig call. That takes seconds,
        longer than most deadlines. If the answer is late, the stored kubeconfig is used, and is preferred from then on.
        """
        if self._prefers_stored_kubeconfig and (text := await self._stored_kubeconfig(self._timeout)):
            return text
        # A timeout closes the connection, so the fallback must outlast the call's two deadlines: request and answer.
        return await hedged(self.kubeconfig(), partial(self._stored_kubeconfig, 2 * self._timeout))

    async def cluster_members(self) -> tuple[ClusterMember, ...]:
        """List the nodes that cluster discovery knows; there are none if it is disabled."""
        listed = await self._list(cosi_pb2.ListRequest(namespace="cluster", type="Members.cluster.talos.dev"))
        return tuple(self._readable(answers.cluster_member(item.spec.proto_spec), "a member") for item in listed)

    async def etcd_members(self, *, local: bool = False) -> tuple[EtcdMember, ...]:
        """Ask a control plane for etcd's members; ``local`` asks its own member alone."""
        request = machine_pb2.EtcdMemberListRequest(query_local=local)
        call = self._ask(self._machine.EtcdMemberList, request)
        response = await (self._if_etcd_runs(call) if local else call)
        return tuple(answers.etcd_member(member) for member in self._connection.single(response.messages).members)

    async def etcd_status(self) -> EtcdStatus:
        """Ask a control plane's own member how it is."""
        response = await self._if_etcd_runs(self._ask(self._machine.EtcdStatus, Empty()))
        return answers.etcd_status(self._connection.single(response.messages).member_status)

    async def forfeit_leadership(self) -> None:
        """Let another member lead etcd, where this one does."""
        request = machine_pb2.EtcdForfeitLeadershipRequest()
        call = self._connection.call(self._machine.EtcdForfeitLeadership, [request], self._timeout)
        response = await self._if_etcd_runs(call)
        self._connection.single(response.messages)

    async def remove_member(self, member: int) -> None:
        """Take another member out of etcd by its id; NOT_FOUND where there is none."""
        request = machine_pb2.EtcdRemoveMemberByIDRequest(member_id=member)
        response = await self._connection.call(self._machine.EtcdRemoveMemberByID, [request], self._timeout)
        self._connection.single(response.messages)

    async def etcd_snapshot(self, *, timeout: float = 60.0) -> AsyncIterator[bytes]:
        """Stream a snapshot of etcd, which holds every secret of the cluster."""
        request = machine_pb2.EtcdSnapshotRequest()
        async with contextlib.aclosing(self._connection.download(self._machine.EtcdSnapshot, request, timeout)) as data:
            async for batch in data:
                yield batch

    async def etcd_recover(self, snapshot: AsyncIterator[bytes], *, timeout: float = 600.0) -> None:
        """Give a control plane a snapshot to start etcd from; FAILED_PRECONDITION where it has no disk for it yet."""
        pieces = (common_pb2.Data(bytes=piece) async for piece in snapshot)
        response = await self._connection.upload(self._machine.EtcdRecover, pieces, timeout)
        self._connection.single(response.messages)

    async def etcd_defragment(self, *, timeout: float = 300.0) -> None:
        """Let a control plane's own member give free space back; it answers nobody meanwhile."""
        response = await self._connection.call(self._machine.EtcdDefragment, [Empty()], timeout)
        self._connection.single(response.messages)

    async def etcd_alarms(self) -> tuple[EtcdAlarm, ...]:
        """Ask a control plane which alarms are raised, of all members."""
        response = await self._if_etcd_runs(self._ask(self._machine.EtcdAlarmList, Empty()))
        return answers.etcd_alarms(self._connection.single(response.messages).member_alarms)

    async def etcd_disarm(self) -> None:
        """End all alarms."""
        response = await self._connection.call(self._machine.EtcdAlarmDisarm, [Empty()], self._timeout)
        self._connection.single(response.messages)

    async def _if_etcd_runs(self, call: Awaitable[T]) -> T:
        """Await a call to the machine's own etcd member; raise FAILED_PRECONDITION early if etcd is not running.

        Talos holds such a call until its deadline. The service list is queried only when the answer is late, and only
        helps a role that may read it.
        """

        async def check_service() -> None:
            try:
                etcd = (await self.services()).get("etcd")
            except TalosError:
                return
            if etcd and etcd.state != "Running":
                cure = f"`talosctl -n {self._relay_to or self.address} service etcd` says why it is not running"
                raise self._connection.error(
                    Code.FAILED_PRECONDITION, f"etcd is {etcd.state}: {etcd.message}", cure=cure
                )

        return await hedged(call, check_service)

    async def _stored_kubeconfig(self, timeout: float) -> str | None:
        """Return the admin kubeconfig that Talos keeps for its own controllers; None if it cannot be read."""
        request = cosi_pb2.GetRequest(namespace="secrets", type="KubernetesSecrets.secrets.talos.dev", id="k8s-certs")
        try:
            response = await self._connection.call(StateStub(self._connection.channel).Get, [request], timeout)
        except TalosError:
            return None
        text = answers.stored_kubeconfig(response.resource.spec.proto_spec)
        self._prefers_stored_kubeconfig = text is not None
        return text

    async def _ask(self, method: ServiceMethod[Request, Answer], request: Request) -> Answer:
        return await self._repeated(lambda: self._connection.call(method, [request], self._timeout))

    async def _spec(self, namespace: str, kind: str, name: str) -> bytes:
        """Ask for a resource of the machine's state, as the bytes of its spec."""
        return (await self._resource(namespace, kind, name)).spec.proto_spec

    async def _resource(self, namespace: str, kind: str, name: str) -> cosi_pb2.Resource:
        request = cosi_pb2.GetRequest(namespace=namespace, type=kind, id=name)
        return (await self._ask(StateStub(self._connection.channel).Get, request)).resource

    async def _list(self, request: cosi_pb2.ListRequest) -> list[cosi_pb2.Resource]:
        """Ask for all resources of a kind."""
        method = StateStub(self._connection.channel).List

        async def listed() -> list[cosi_pb2.Resource]:
            answer = self._connection.stream(method, request, self._timeout)
            return [part.resource async for part in answer]

        return await self._repeated(listed)

    def _readable(self, value: T | None, what: str) -> T:
        if value is None:
            raise self._connection.error(Code.INTERNAL, f"{what} cannot be read")
        return value

    async def _collect(self, method: ServiceMethod[Request, common_pb2.Data], request: Request) -> bytes:
        async def collect() -> bytes:
            chunks = self._connection.stream(method, request, self._timeout)
            return b"".join([chunk.bytes async for chunk in chunks])

        return await self._repeated(collect)

    async def _repeated(self, ask: Callable[[], Awaitable[T]], after: frozenset[Code] = SILENT) -> T:
        for _ in range(self._attempts - 1):
            try:
                return await ask()
            except TalosError as error:
                if error.refused or error.code not in after:
                    raise
        return await ask()
