"""The Talos API calls that this project uses, with typed results."""

import contextlib
import ssl
from collections.abc import AsyncIterator, Awaitable, Callable
from functools import partial
from typing import Any, Self

from google.protobuf.empty_pb2 import Empty
from google.protobuf.message import Message
from grpclib.client import ServiceMethod

from talos_stacks.clients.talos import decode, tls
from talos_stacks.clients.talos.connection import Connection
from talos_stacks.clients.talos.credentials import Credentials
from talos_stacks.clients.talos.errors import INTERRUPTED, Code, RouteLostError, TalosError, WrongMachineError
from talos_stacks.clients.talos.gen import common_pb2, cosi_pb2, image_pb2, lifecycle_pb2, machine_pb2, storage_pb2
from talos_stacks.clients.talos.gen.cosi_grpc import StateStub
from talos_stacks.clients.talos.gen.image_grpc import ImageServiceStub
from talos_stacks.clients.talos.gen.lifecycle_grpc import LifecycleServiceStub
from talos_stacks.clients.talos.gen.machine_grpc import MachineServiceStub
from talos_stacks.clients.talos.gen.storage_grpc import StorageServiceStub
from talos_stacks.clients.talos.guard import Guard, changes_machine
from talos_stacks.clients.talos.machine_config import KUBELET, Component
from talos_stacks.clients.talos.models import (
    ApplyMode,
    ApplyResult,
    ClusterMember,
    ComponentImage,
    Container,
    Disk,
    EtcdAlarm,
    EtcdMember,
    EtcdMembership,
    EtcdStatus,
    InstallResult,
    MachineStatus,
    RebootMode,
    Resource,
    Service,
    Version,
    WipeMode,
)
from talos_stacks.core.concurrency import hedged
from talos_stacks.core.machine_identity import MachineIdentity, Roster
from talos_stacks.core.ports import TALOS_API_PORT

_SCHEMATIC, _MODULES = "schematic", "modules.dep"
"""Image layers that are not extensions: one holds the schematic ID, the other lists kernel modules."""
_INSTALLERS = common_pb2.ContainerdInstance(driver=common_pb2.CRI, namespace=common_pb2.NS_SYSTEM)
"""The containerd namespace for installer images. talosctl uses the same one."""
_FIRST_INSTALLER = common_pb2.ContainerdInstance(driver=common_pb2.CONTAINERD, namespace=common_pb2.NS_SYSTEM)
_KUBERNETES_NAMESPACE = "k8s.io"
_CONNECTION_LOST = frozenset({Code.UNAVAILABLE})


class Client:
    """An async context manager for calls to one node. Every method raises TalosError.

    A method that changes the machine first calls `require_identity`.

    Args:
        credentials: None for a node in maintenance mode, whose self-signed certificate is not verified.
        name: The node's name in messages.
        relay_to: The target node, if the node at ``address`` is only the endpoint that proxies the calls.
        timeout: The deadline of each call, in seconds.
        attempts: How often to try a read-only call after a broken connection or a timeout, and an image pull after
            a broken connection.
    """

    def __init__(
        self,
        address: str,
        credentials: Credentials | None,
        *,
        port: int = TALOS_API_PORT,
        name: str | None = None,
        relay_to: str | None = None,
        timeout: float = 10.0,
        attempts: int = 1,
    ) -> None:
        """Load the credentials without connecting. Raises CredentialsError."""
        self.address = address
        self._port = port
        self._context: ssl.SSLContext = credentials.context() if credentials else tls.insecure_context()
        self._name = name or relay_to or address
        self._relay_to = relay_to
        self._roster = credentials.roster if credentials else Roster()
        self.guard = Guard(self.require_identity, (self._name, address), credentials.lost_calls if credentials else {})
        self._timeout = timeout
        self._attempts = attempts
        self._prefers_stored_kubeconfig = False

    async def __aenter__(self) -> Self:
        """Create the channel, which connects on the first call."""
        self._connection = Connection(self._name, self.address, self._port, self._context, self._relay_to)
        self._machine = MachineServiceStub(self._connection.channel)
        return self

    async def __aexit__(self, *_: object) -> None:
        self._connection.close()

    async def version(self) -> Version:
        """Return the running Talos version, in maintenance mode too.

        Before Talos 1.13, maintenance mode rejects the Version call. The tag then comes from the Version resource, and
        the other fields are empty.
        """
        try:
            response = await self._query(self._machine.Version, Empty())
        except TalosError as error:
            if error.code is not Code.UNIMPLEMENTED:
                raise
            spec = await self._spec("runtime", "Versions.runtime.talos.dev", "version")
            return self._require(decode.version_resource(spec), "the version")
        return decode.version(self._connection.single(response.messages))

    async def hostname(self) -> str:
        """Return the node's hostname."""
        response = await self._query(self._machine.Hostname, Empty())
        return self._connection.single(response.messages).hostname

    async def require_identity(self) -> None:
        """Raise WrongMachineError if the machine contradicts what the credentials' roster expects of this node."""
        if self._name not in self._roster.identities:
            return
        reported = await self._identity()
        contradictions = self._roster.contradictions(self._name, reported)
        # A hostname from DHCP or the platform is in no config, so it only shows a machine that is another node.
        if not reported.hostname and (other := self._roster.other_node(self._name, await self.hostname())):
            contradictions.append(f"its hostname is {other}, not {self._name}")
        if contradictions:
            raise WrongMachineError(f"{self._name} ({self._relay_to or self.address})", contradictions)

    async def _identity(self) -> MachineIdentity:
        """Only os:admin may read the config. Other roles can read the cluster name, which Talos copies from it."""
        try:
            return decode.machine_identity(await self.machine_configuration())
        except TalosError as error:
            if error.code is not Code.PERMISSION_DENIED:
                raise
        listed = await self._list("cluster", "Infos.cluster.talos.dev")
        if not listed:
            return MachineIdentity()
        return MachineIdentity(self._require(decode.cluster_name(listed[0].spec.proto_spec), "the cluster name"))

    async def services(self) -> dict[str, Service]:
        """Return the Talos services by ID, such as etcd, kubelet and apid."""
        response = await self._query(self._machine.ServiceList, Empty())
        listed = self._connection.single(response.messages).services
        return {service.id: decode.service(service) for service in listed}

    @changes_machine
    async def restart_service(self, name: str) -> None:
        """Restart a Talos service."""
        request = machine_pb2.ServiceRestartRequest(id=name)
        self._connection.single((await self._connection.call(self._machine.ServiceRestart, request, 60.0)).messages)

    async def containers(self, *, timeout: float = 0) -> tuple[Container, ...]:
        """Return the containers of the node's pods from the container runtime, including exited ones.

        Talos asks the runtime about each container in turn, so a full node may need a longer ``timeout`` than usual.
        """
        request = machine_pb2.ContainersRequest(namespace=_KUBERNETES_NAMESPACE, driver=common_pb2.CRI)
        response = await self._query(self._machine.Containers, request, timeout)
        return decode.containers(self._connection.single(response.messages).containers)

    async def logs(self, name: str, *, container: bool = False, tail: int) -> str:
        """Return the last lines of the log of a service, or of a container by its path. They may hold secrets."""
        request = machine_pb2.LogsRequest(namespace="system", id=name, tail_lines=tail)
        if container:
            request.namespace, request.driver = _KUBERNETES_NAMESPACE, common_pb2.CRI
        return (await self._collect(self._machine.Logs, request)).decode(errors="replace")

    async def dmesg(self) -> str:
        """Return the kernel's log, which also has Talos's own messages. It may hold secrets."""

        async def read_all() -> bytes:
            batches = self._connection.download(self._machine.Dmesg, machine_pb2.DmesgRequest(), self._timeout)
            return b"".join([batch async for batch in batches])

        return (await self._with_retries(read_all)).decode(errors="replace")

    async def resources(self, namespace: str, kind: str) -> dict[str, Resource]:
        """Return all resources of a type by ID."""
        listed = await self._list(namespace, kind)
        return {message.metadata.id: decode.resource(message) for message in listed}

    async def disks(self) -> tuple[Disk, ...]:
        """Return the node's disks. Works in maintenance mode too."""
        method = StorageServiceStub(self._connection.channel).Disks
        response = await self._query(method, Empty())
        return tuple(decode.disk(disk) for disk in self._connection.single(response.messages).disks)

    @changes_machine
    async def wipe_disk(self, path: str, *, timeout: float = 300.0) -> None:
        """Wipe a disk's signatures, even if it has volumes. Maintenance mode allows this from Talos 1.11 on."""
        request = storage_pb2.BlockDeviceWipeRequest()
        request.devices.add(device=path.removeprefix("/dev/"), skip_volume_check=True)
        method = StorageServiceStub(self._connection.channel).BlockDeviceWipe
        await self._connection.call(method, request, timeout)

    async def machine_status(self) -> MachineStatus:
        """Return the machine stage, such as running or rebooting, and its readiness."""
        spec = await self._spec("runtime", "MachineStatuses.runtime.talos.dev", "machine")
        return self._require(decode.machine_status(spec), "the machine status")

    async def time_synchronised(self) -> bool:
        """Return whether the node's clock is synchronized, or time sync is disabled."""
        spec = await self._spec("runtime", "TimeStatuses.v1alpha1.talos.dev", "node")
        return self._require(decode.time_status(spec), "the time sync status")

    async def machine_configuration(self) -> str:
        """Return the active machine config, including its secrets. Fails with NOT_FOUND if there is none."""
        spec = await self._spec("config", "MachineConfigs.config.talos.dev", "v1alpha1")
        return self._require(decode.machine_configuration(spec), "the machine config")

    async def machine_configurations(self) -> dict[str, str]:
        """Return the machine configs by ID, including secrets: ``v1alpha1`` is active, ``persistent`` is on disk."""
        listed = await self._list("config", "MachineConfigs.config.talos.dev")
        texts = {item.metadata.id: decode.machine_configuration(item.spec.proto_spec) for item in listed}
        return {name: text for name, text in texts.items() if text is not None}

    @property
    def certificate(self) -> bytes | None:
        """The node's server certificate as DER; None before the first call, and through an endpoint."""
        return self._connection.certificate

    async def passes_kernel_arguments(self) -> bool:
        """Return whether the machine config has extra kernel arguments, which `upgrade` applies but `install` drops."""
        return decode.passes_kernel_arguments(await self.machine_configuration())

    async def read(self, path: str) -> bytes:
        """Read a file on the node."""
        return await self._collect(self._machine.Read, machine_pb2.ReadRequest(path=path))

    def download(self, path: str, *, timeout: float = 60.0) -> AsyncIterator[bytes]:
        """Stream a large file from the node."""
        return self._connection.download(self._machine.Read, machine_pb2.ReadRequest(path=path), timeout)

    async def modification_times(self, folder: str) -> dict[str, int]:
        """Return the Unix time at which each entry of a folder was modified, by name. Links are not followed."""

        entries = await self._query_all(self._machine.List, machine_pb2.ListRequest(root=folder))
        return {entry.relative_name: entry.modified for entry in entries if not entry.error}

    async def has(self, path: str) -> bool:
        """Return whether a file exists on the node. Only its first chunk is read."""
        chunks = self._connection.stream(self._machine.Read, machine_pb2.ReadRequest(path=path), self._timeout)
        try:
            async with contextlib.aclosing(chunks):
                return await anext(chunks, None) is not None
        except TalosError as error:
            if error.code is Code.NOT_FOUND or "no such file or directory" in error.message:
                return False
            raise

    async def boot_id(self) -> str:
        """Return the kernel's boot ID, which changes with every boot."""
        return (await self.read("/proc/sys/kernel/random/boot_id")).decode("ascii", "replace").strip()

    @changes_machine
    async def apply(
        self,
        configuration: str,
        *,
        mode: ApplyMode = ApplyMode.AUTO,
        dry_run: bool = False,
        timeout: float = 60.0,
        try_for: int = 0,
    ) -> ApplyResult:
        """Apply a machine config. Fails with INVALID_ARGUMENT if Talos rejects it.

        In try mode, Talos reverts the config after ``try_for`` seconds, or by default after a minute.
        """
        request = machine_pb2.ApplyConfigurationRequest(data=configuration.encode(), mode=mode.value, dry_run=dry_run)
        if try_for:
            request.try_mode_timeout.FromSeconds(try_for)
        response = await self._connection.call(self._machine.ApplyConfiguration, request, timeout)
        return decode.applied(self._connection.single(response.messages))

    @changes_machine
    async def bootstrap(self, *, recover: bool = False, skip_hash_check: bool = False, timeout: float = 60.0) -> None:
        """Bootstrap etcd on this node. Fails with ALREADY_EXISTS if the node has etcd data."""
        request = machine_pb2.BootstrapRequest(recover_etcd=recover, recover_skip_hash_check=skip_hash_check)
        response = await self._connection.call(self._machine.Bootstrap, request, timeout)
        self._connection.single(response.messages)

    @changes_machine
    async def reboot(self, mode: RebootMode = RebootMode.DEFAULT) -> str:
        """Request a reboot, and return the actor ID of its events."""
        request = machine_pb2.RebootRequest(mode=mode.value)
        response = await self._connection.call(self._machine.Reboot, request, self._timeout)
        return self._connection.single(response.messages).actor_id

    @changes_machine
    async def rollback(self) -> None:
        """Make the other boot entry the default, and reboot. A second call undoes the first."""
        response = await self._connection.call(self._machine.Rollback, machine_pb2.RollbackRequest(), self._timeout)
        self._connection.single(response.messages)

    @changes_machine
    async def shutdown(self, *, force: bool = False) -> str:
        """Request a shutdown, and return the actor ID of its events."""
        request = machine_pb2.ShutdownRequest(force=force)
        response = await self._connection.call(self._machine.Shutdown, request, self._timeout)
        return self._connection.single(response.messages).actor_id

    @changes_machine
    async def reset(
        self,
        *,
        graceful: bool = True,
        reboot: bool = False,
        mode: WipeMode = WipeMode.ALL,
        labels: tuple[str, ...] = (),
        user_disks: tuple[str, ...] = (),
    ) -> str:
        """Request a reset, and return the actor ID of its events. ``labels`` limits the wipe to those partitions."""
        request = machine_pb2.ResetRequest(
            graceful=graceful,
            reboot=reboot,
            system_partitions_to_wipe=[machine_pb2.ResetPartitionSpec(label=label, wipe=True) for label in labels],
            user_disks_to_wipe=user_disks,
            mode=mode.value,
        )
        response = await self._connection.call(self._machine.Reset, request, self._timeout)
        return self._connection.single(response.messages).actor_id

    async def partitions(self) -> frozenset[str]:
        """Return the IDs of the volumes that are backed by a block device rather than a directory."""
        listed = await self._list("runtime", "VolumeStatuses.block.talos.dev")
        locations = {item.metadata.id: decode.volume_location(item.spec.proto_spec) for item in listed}
        return frozenset(name for name, location in locations.items() if self._require(location, f"volume {name}"))

    async def schematic(self) -> str:
        """Return the schematic ID of the running image; empty if it was not built by an Image Factory."""
        return decode.layers(await self._layers()).get(_SCHEMATIC, "")

    async def schematic_yaml(self) -> str:
        """Return the schematic of the running image; empty if its Image Factory did not record it."""
        return decode.layer_details(await self._layers()).get(_SCHEMATIC, "")

    async def extensions(self) -> tuple[str, ...]:
        """Return the names of the system extensions in the running image."""
        return tuple(sorted(decode.layers(await self._layers()).keys() - {_SCHEMATIC, _MODULES}))

    async def _layers(self) -> list[bytes]:
        return [item.spec.proto_spec for item in await self._list("runtime", "ExtensionStatuses.runtime.talos.dev")]

    async def system_images(self) -> list[str]:
        """Return the names of the images that the node has for its services and its upgrades."""
        request = machine_pb2.ImageListRequest(namespace=common_pb2.NS_SYSTEM)
        return [image.name for image in await self._query_all(self._machine.ImageList, request)]

    async def pull(self, image: str, *, timeout: float = 600.0, is_installed: bool = True) -> None:
        """Pull the image of an installer or a service. Fails with NOT_FOUND if the image does not exist.

        A node that is not installed runs only Talos's own containerd, into which the API can pull from 1.13 on.
        """
        containerd = _INSTALLERS if is_installed else _FIRST_INSTALLER
        request = image_pb2.ImageServicePullRequest(containerd=containerd, image_ref=image)

        async def pull_image() -> None:
            async for _ in self._connection.stream(ImageServiceStub(self._connection.channel).Pull, request, timeout):
                pass

        try:
            await self._with_retries(pull_image, _CONNECTION_LOST)
        except TalosError as error:
            if error.code is not Code.UNIMPLEMENTED or not is_installed:
                raise
            await self._pull_into(common_pb2.NS_SYSTEM, image, timeout)  # before Talos 1.13

    async def pull_component(self, component: Component, image: str, *, timeout: float = 600.0) -> None:
        """Pull the image of a Kubernetes component. Fails with NOT_FOUND if the image does not exist."""
        await self._pull_into(common_pb2.NS_SYSTEM if component is KUBELET else common_pb2.NS_CRI, image, timeout)

    async def _pull_into(self, namespace: Any, image: str, timeout: float) -> None:
        request = machine_pb2.ImagePullRequest(namespace=namespace, reference=image)
        call = partial(self._connection.call, self._machine.ImagePull, request, timeout)
        self._connection.single((await self._with_retries(call, _CONNECTION_LOST)).messages)

    async def component(self, component: Component) -> ComponentImage:
        """Return the image that Talos runs a Kubernetes component with. Fails with NOT_FOUND if it does not run it."""
        resource = await self._resource(component.namespace, component.resource, component.name)
        image = self._require(decode.component_image(component, resource.spec.proto_spec), component.name)
        return ComponentImage(image, resource.metadata.version)

    async def manifests(self) -> dict[str, list[dict[str, Any]]]:
        """Return a control plane's bootstrap manifests: the Kubernetes objects, including secrets, by manifest ID."""
        listed = await self._list("controlplane", "Manifests.kubernetes.talos.dev")
        specs = {item.metadata.id: decode.manifest(item.spec.proto_spec) for item in listed}
        return {name: self._require(objects, "a manifest") for name, objects in sorted(specs.items())}

    @changes_machine
    async def install(self, image: str, *, timeout: float = 600.0) -> InstallResult:
        """Install a pulled image into the other boot slot, without rebooting. ``timeout`` is for each line of output.

        Fails with UNIMPLEMENTED before Talos 1.13, and with FAILED_PRECONDITION if an installer is already running.
        """
        source = lifecycle_pb2.InstallArtifactsSource(image_name=image)
        request = lifecycle_pb2.LifecycleServiceUpgradeRequest(containerd=_INSTALLERS, source=source)
        method = LifecycleServiceStub(self._connection.channel).Upgrade
        parts = [part.progress async for part in self._connection.stream(method, request, timeout)]
        return decode.installed(parts)

    @changes_machine
    async def upgrade(
        self, image: str, *, stage: bool = False, force: bool = False, timeout: float = 600.0, power_cycle: bool = False
    ) -> str:
        """Request an upgrade, which includes the reboot, and return the actor ID of its events.

        Success only means that the image was pulled and Talos's etcd check passed. Nothing is installed yet.
        """
        mode = machine_pb2.UpgradeRequest.POWERCYCLE if power_cycle else machine_pb2.UpgradeRequest.DEFAULT
        request = machine_pb2.UpgradeRequest(image=image, stage=stage, force=force, reboot_mode=mode)
        response = await self._connection.call(self._machine.Upgrade, request, timeout)
        return self._connection.single(response.messages).actor_id

    async def kubeconfig(self) -> str:
        """Return a new admin kubeconfig from a control plane. It is a secret."""
        text = decode.kubeconfig(await self._collect(self._machine.Kubeconfig, Empty()))
        if text is None:
            raise self._connection.error(Code.INTERNAL, "the Kubeconfig response is not an archive with a kubeconfig")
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
        listed = await self._list("cluster", "Members.cluster.talos.dev")
        return tuple(self._require(decode.cluster_member(item.spec.proto_spec), "a member") for item in listed)

    async def etcd_members(self, *, local: bool = False) -> tuple[EtcdMember, ...]:
        """Return the etcd members. With ``local``, query only this node's member."""
        request = machine_pb2.EtcdMemberListRequest(query_local=local)
        call = self._query(self._machine.EtcdMemberList, request)
        response = await (self._if_etcd_runs(call) if local else call)
        return tuple(decode.etcd_member(member) for member in self._connection.single(response.messages).members)

    async def etcd_membership(self) -> EtcdMembership:
        """Return the node's own report of its membership. Fails with PERMISSION_DENIED before Talos 1.15.

        A node that has no report yet is still preparing, which is what an empty spec says.
        """
        listed = await self._list("etcd", "EtcdMembershipStatuses.etcd.talos.dev")
        return self._require(
            decode.etcd_membership(listed[0].spec.proto_spec if listed else b""), "the etcd membership"
        )

    async def etcd_status(self) -> EtcdStatus:
        """Return the status of this node's etcd member."""
        response = await self._if_etcd_runs(self._query(self._machine.EtcdStatus, Empty()))
        return decode.etcd_status(self._connection.single(response.messages).member_status)

    @changes_machine
    async def forfeit_leadership(self) -> None:
        """Transfer etcd leadership to another member, if this one is the leader."""
        request = machine_pb2.EtcdForfeitLeadershipRequest()
        call = self._connection.call(self._machine.EtcdForfeitLeadership, request, self._timeout)
        response = await self._if_etcd_runs(call)
        self._connection.single(response.messages)

    @changes_machine
    async def remove_member(self, member: int) -> None:
        """Remove another etcd member by ID. Fails with NOT_FOUND if there is no such member."""
        request = machine_pb2.EtcdRemoveMemberByIDRequest(member_id=member)
        response = await self._connection.call(self._machine.EtcdRemoveMemberByID, request, self._timeout)
        self._connection.single(response.messages)

    async def etcd_snapshot(self, *, timeout: float = 60.0) -> AsyncIterator[bytes]:
        """Stream an etcd snapshot, which contains every secret of the cluster."""
        request = machine_pb2.EtcdSnapshotRequest()
        async with contextlib.aclosing(self._connection.download(self._machine.EtcdSnapshot, request, timeout)) as data:
            async for batch in data:
                yield batch

    @changes_machine
    async def etcd_recover(self, snapshot: AsyncIterator[bytes], *, timeout: float = 600.0) -> None:
        """Upload a snapshot to bootstrap etcd from. Fails with FAILED_PRECONDITION until the node's disk is ready."""
        chunks = (common_pb2.Data(bytes=chunk) async for chunk in snapshot)
        response = await self._connection.upload(self._machine.EtcdRecover, chunks, timeout)
        self._connection.single(response.messages)

    @changes_machine
    async def etcd_defragment(self, *, timeout: float = 300.0) -> None:
        """Defragment this node's etcd member, which serves no requests meanwhile."""
        response = await self._connection.call(self._machine.EtcdDefragment, Empty(), timeout)
        self._connection.single(response.messages)

    async def etcd_alarms(self) -> tuple[EtcdAlarm, ...]:
        """Return the active alarms of all etcd members."""
        response = await self._if_etcd_runs(self._query(self._machine.EtcdAlarmList, Empty()))
        return decode.etcd_alarms(self._connection.single(response.messages).member_alarms)

    @changes_machine
    async def etcd_disarm(self) -> None:
        """Disarm all etcd alarms."""
        response = await self._connection.call(self._machine.EtcdAlarmDisarm, Empty(), self._timeout)
        self._connection.single(response.messages)

    async def _if_etcd_runs[T](self, call: Awaitable[T]) -> T:
        """Await a call to the machine's own etcd member; raise FAILED_PRECONDITION early if etcd is not running.

        Talos holds such a call until its deadline. The service list is queried only when the answer is late, and only
        helps a role that may read it.
        """

        async def check_service() -> None:
            try:
                etcd = (await self.services()).get("etcd")
            except TalosError:
                return
            if etcd is None or etcd.state != "Running":
                command = "service etcd" if etcd else "dmesg"
                hint = f"see `talosctl -n {self._relay_to or self.address} {command}` for why it is not running"
                message = f"etcd is {etcd.state}: {etcd.message}" if etcd else "etcd has not started"
                raise self._connection.error(Code.FAILED_PRECONDITION, message, hint=hint)

        return await hedged(call, check_service)

    async def _stored_kubeconfig(self, timeout: float) -> str | None:
        """Return the admin kubeconfig that Talos keeps for its own controllers; None if it cannot be read."""
        request = cosi_pb2.GetRequest(namespace="secrets", type="KubernetesSecrets.secrets.talos.dev", id="k8s-certs")
        try:
            response = await self._connection.call(StateStub(self._connection.channel).Get, request, timeout)
        except TalosError:
            return None
        text = decode.stored_kubeconfig(response.resource.spec.proto_spec)
        self._prefers_stored_kubeconfig = text is not None
        return text

    async def _query[Request: Message, Response: Message](
        self, method: ServiceMethod[Request, Response], request: Request, timeout: float = 0
    ) -> Response:
        return await self._with_retries(lambda: self._connection.call(method, request, timeout or self._timeout))

    async def _query_all[Request: Message, Response: Message](
        self, method: ServiceMethod[Request, Response], request: Request
    ) -> list[Response]:
        async def read_stream() -> list[Response]:
            return [response async for response in self._connection.stream(method, request, self._timeout)]

        return await self._with_retries(read_stream)

    async def _spec(self, namespace: str, kind: str, name: str) -> bytes:
        """Return the serialized spec of a COSI resource."""
        return (await self._resource(namespace, kind, name)).spec.proto_spec

    async def _resource(self, namespace: str, kind: str, name: str) -> cosi_pb2.Resource:
        request = cosi_pb2.GetRequest(namespace=namespace, type=kind, id=name)
        return (await self._query(StateStub(self._connection.channel).Get, request)).resource

    async def _list(self, namespace: str, kind: str) -> list[cosi_pb2.Resource]:
        request = cosi_pb2.ListRequest(namespace=namespace, type=kind)
        return [part.resource for part in await self._query_all(StateStub(self._connection.channel).List, request)]

    def _require[T](self, value: T | None, what: str) -> T:
        if value is None:
            raise self._connection.error(Code.INTERNAL, f"cannot decode {what}")
        return value

    async def _collect[Request: Message](
        self, method: ServiceMethod[Request, common_pb2.Data], request: Request
    ) -> bytes:
        return b"".join(chunk.bytes for chunk in await self._query_all(method, request))

    async def _with_retries[T](self, call: Callable[[], Awaitable[T]], retry_on: frozenset[Code] = INTERRUPTED) -> T:
        for _ in range(self._attempts - 1):
            try:
                return await call()
            except TalosError as error:
                if error.refused or error.code not in retry_on:
                    raise
        with contextlib.suppress(RouteLostError):  # a failover does not count as an attempt
            return await call()
        return await call()
