"""One boot of a machine: everything in its memory, from the first service to the reboot."""

import asyncio
import contextlib
import time
import uuid
from collections.abc import Callable, Coroutine, Iterator, Mapping
from operator import attrgetter
from typing import Any, Self, Unpack

from grpclib.const import Handler

from talos_stacks.clients.talos.gen.machine_pb2 import MachineStatusEvent
from talos_stacks.clients.talos.gen.resources_pb2 import LinkStatusSpec, UnattendedInstallStatusSpec
from talos_stacks.simulator.journal import Details, JournalEvent
from talos_stacks.simulator.machine import releases, sequences, system_disk
from talos_stacks.simulator.machine.apid import ApiPort
from talos_stacks.simulator.machine.configuration import ConfigRejectedError, parse_config, validate_config
from talos_stacks.simulator.machine.context import BootContext, ControllerLog, KernelLog, Routing
from talos_stacks.simulator.machine.controllers.extra_manifests import ExtraManifests
from talos_stacks.simulator.machine.controllers.kubelet import KubeletService, StaticPods, UserPods
from talos_stacks.simulator.machine.controllers.service_accounts import ServiceAccounts
from talos_stacks.simulator.machine.hardware import Hardware
from talos_stacks.simulator.machine.invariants import KUBELET_LOCKED_OUT
from talos_stacks.simulator.machine.kubernetes.cloud_controller import CloudController
from talos_stacks.simulator.machine.kubernetes.control_plane import ControlPlane
from talos_stacks.simulator.machine.kubernetes.host import TalosHost
from talos_stacks.simulator.machine.kubernetes.kubelet import PodlessKubelet
from talos_stacks.simulator.machine.links import KernelNetwork
from talos_stacks.simulator.machine.machine_state import MachineState
from talos_stacks.simulator.machine.mini_apiserver.server import KubeApi
from talos_stacks.simulator.machine.pki import issued_by
from talos_stacks.simulator.machine.resources.base import Versions
from talos_stacks.simulator.machine.resources.kubernetes import RENDERED_PODS, versions
from talos_stacks.simulator.machine.resources.machine import MACHINE_CONFIGS
from talos_stacks.simulator.machine.sequences import POWER_CYCLE, SHUTDOWN
from talos_stacks.simulator.machine.services import status
from talos_stacks.simulator.machine.services.etcd import Etcd
from talos_stacks.simulator.machine.services.kubelet import Kubelet, apply_node, node_spec
from talos_stacks.simulator.machine.services.managed_etcd import ManagedEtcd
from talos_stacks.simulator.machine.services.vip import VipElection
from talos_stacks.simulator.machine.settings import FATAL, RETRY, STOP, Settings
from talos_stacks.simulator.machine.views import Container, NodeView, Reports
from talos_stacks.simulator.machine.volume_manager import VolumeManager
from talos_stacks.simulator.machine.wiring import primary_address

_SHORTEST_OUTAGE = 12.0  # real seconds, in which a client can notice that the machine is lost
_POLL = 0.1  # real seconds
_API_IDENTITY = attrgetter("os_ca", "accepted_cas", "cert_sans", "hostname")

MachineStage = MachineStatusEvent.MachineStage


def load_user_data(hardware: Hardware, version: str) -> Settings:
    """Return the partial config, which may be empty. Raises ConfigRejectedError if Talos would retry forever.

    Source: loadFromPlatform in controllers/config/acquire.go, and Configuration in platform/scaleway/scaleway.go and
    platform/nocloud/nocloud.go, in Talos v1.10.0 to v1.14.0-rc.1.
    """
    text = hardware.user_data
    if text is None or (hardware.platform == "scaleway" and not text):
        return Settings(())
    if hardware.platform == "nocloud" and text.partition("\n")[0].strip() == "#cloud-config":
        return Settings(())
    settings, _ = validate_config(text, version, "cloud")
    if not settings.documents:
        raise ConfigRejectedError("config not found")
    if settings.complete:
        raise ConfigRejectedError("the lab does not simulate a complete config in user data")
    return settings


class TryMode:
    """The try mode timer of one boot session.

    Source: RollbackToConfigAfter in v1alpha1_runtime.go, which is the same from Talos 1.10 to 1.14. A second trial
    reverts to the first one's configuration. A reboot ends a trial, because the configuration is not on the disk.
    """

    def __init__(
        self, session: BootContext, configure: Callable[[str, Settings], None], is_lost: Callable[[], bool]
    ) -> None:
        """``configure`` applies a configuration, given as text and parsed."""
        self._is_lost = is_lost
        self._session = session
        self._configure = configure
        self._timer: asyncio.Task[None] | None = None

    def start(self, seconds: float) -> None:
        """Revert to the current configuration after ``seconds``.

        They are real seconds, because the client plans with them. Only a lost machine, whose configuration nobody can
        confirm, follows the simulated clock.
        """
        self.cancel()
        self._timer = self._session.spawn(self._revert_after(seconds, self._session.text, self._session.settings))

    def cancel(self) -> None:
        """Stop the timer, so that the tried configuration stays in effect."""
        if self._timer:
            self._timer.cancel()

    async def _revert_after(self, seconds: float, text: str | None, settings: Settings) -> None:
        now = asyncio.get_running_loop().time
        end = now() + seconds
        await self._session.clock.sleep(seconds, at_least=min(seconds, _SHORTEST_OUTAGE))
        while now() < end and not self._is_lost():
            await asyncio.sleep(_POLL)
        self._session.record(JournalEvent.CONFIGURATION_TAKEN_BACK)
        if text is not None:
            self._configure(text, settings)


class BootSession:
    """The running system, all of which is lost when the machine loses power. Implements ``BootContext``."""

    def __init__(self, machine: MachineState, bind_handlers: Callable[[Self], Mapping[str, Handler]]) -> None:
        """Start from the contents of the disk. ``bind_handlers`` returns the RPC handlers for this session."""
        self.machine = machine
        self.simulation = machine.simulation
        self.clock = machine.simulation.clock
        self.boot_id = str(uuid.uuid4())
        self.entry = machine.next_entry
        self.found_installation = bool(machine.partitions.system_disk)  # Talos looks for META once, whatever booted it
        self.text = machine.disk.configuration
        self.settings = parse_config(self.text) if self.text else Settings(())
        self._platform_addresses = [self.hardware.address] if self.hardware.preinstalled else []
        self.stage = status.BOOTING
        self.running = False  # the configuration is in effect, and the machine is visible to its peers
        self.ended_with: asyncio.Future[str] = asyncio.get_running_loop().create_future()
        self.actor = ""
        self.sequences = sequences.Sequences(self)
        self.upgrading = asyncio.Lock()
        self.applying = asyncio.Lock()
        self.applied_with_reboot = False
        self.is_kexec_disabled = False  # the kernel never enables it again
        self.links: dict[str, LinkStatusSpec] = {}
        self.cri = False
        self.etcd: Etcd | None = None
        self.kubeapi: KubeApi | ControlPlane | None = None
        self.kubelet = _new_kubelet(self)
        self.api_port = ApiPort(self, bind_handlers(self))
        self._routing = Routing(self)
        self.vips: list[VipElection] = []
        self._configured = asyncio.Event()
        self.versions = Versions()
        self.started = time.time()
        self._tasks: set[asyncio.Task[None]] = set()
        self._services: list[asyncio.Task[None]] = []
        self.volumes = VolumeManager(self)
        self.install_status = UnattendedInstallStatusSpec()
        if machine.disk.installed:
            self.install_status.phase = UnattendedInstallStatusSpec.INSTALLED
        self.try_mode = TryMode(self, self.configure, lambda: bool(self.api_port.lockout))
        self.static_pods = StaticPods(self)
        self.user_pods = UserPods(self)
        self.controller_log = ControllerLog()
        self.kernel_log = KernelLog()
        self.extra_manifests = ExtraManifests(self)
        self.kubelet_service = KubeletService(self)
        self._service_accounts = ServiceAccounts(self)

    @property
    def hardware(self) -> Hardware:
        return self.machine.hardware

    @property
    def configured(self) -> bool:
        """Whether the machine has a complete configuration, which ends maintenance mode."""
        return self.settings.complete

    @property
    def hostname(self) -> str:
        """The hostname from the configuration, else from the platform, else the one that Talos generates."""
        return self.settings.hostname or self.hardware.default_hostname

    @property
    def address(self) -> str:
        """The primary address: that of the hardware, unless the configuration moves it."""
        return primary_address(self.hardware, self.settings)

    @property
    def addresses(self) -> tuple[str, ...]:
        """The primary address, followed by the static addresses of the other IP family, and that of the platform.

        A configuration adds to the platform's addresses (Talos's controllers/network/address_merge.go).
        """
        primary = self.address
        others = [ip for ip in self.settings.addresses if (":" in ip) != (":" in primary)]
        return tuple(dict.fromkeys((primary, *others, *self._platform_addresses)))

    @property
    def containers(self) -> list[Container]:
        return list(self.kubeapi.containers.values()) if self.kubeapi else []

    @property
    def frozen(self) -> Reports | None:
        """What Kubernetes last stored about the machines, if etcd has an alarm."""
        return self.simulation.frozen.get(self.settings.cluster_key)

    def record(self, event: JournalEvent, **fields: Unpack[Details]) -> None:
        self.machine.record(event, **fields)

    def fault(self, name: str) -> bool:
        return self.machine.fault(name)

    def fault_value(self, name: str, argument: str) -> float:
        return self.machine.fault_value(name, argument)

    def can_send_to(self, address: str) -> bool:
        return self._routing.can_send_to(address)

    def peers(self) -> Iterator[NodeView]:
        """Yield the running nodes of this machine's cluster, including this one."""
        return self.simulation.running_nodes(self.settings.cluster_key)

    def control_planes(self) -> Iterator[NodeView]:
        return (peer for peer in self.peers() if peer.settings.is_control_plane)

    async def run(self, boot: Callable[[Self], Coroutine[Any, Any, None]]) -> str:
        """Wait for a configuration, start ``boot``, and return the outcome when the session ends."""
        if not self.configured:
            await self._run_maintenance_mode()
        self.machine.track_config(self.settings)
        self._reconcile()
        self._routing.load()
        self.spawn(self.api_port.open())
        self.sequences.start(sequences.BOOT, "", lambda: boot(self))
        outcome = await self.ended_with
        if self.stage == "installing":  # a reboot for a new configuration waits for the installation to finish
            await self.sequences.finish()
        return outcome

    @property
    def schematic(self) -> str:
        """The schematic of the running image as YAML. Empty if the lab's Image Factory does not know it."""
        return self.simulation.registry.schematics.get(self.entry.schematic, "")

    def configure(self, text: str, settings: Settings) -> None:
        """Apply a configuration now: leave maintenance mode, or update what can change without a reboot."""
        before, self.text, self.settings = self.settings, text, settings
        if settings.complete:
            self.machine.track_config(settings)
        if not before.complete:
            if settings.complete:
                self._configured.set()
        else:
            self._reconcile()
            self.spawn(self._routing.follow_network())
            self.spawn(self.api_port.follow_network())
            if self.running:
                self.spawn(self._reconfigure(before))

    def persist_config(self, text: str) -> None:
        """Save a configuration for the next boot. If Talos is not installed yet, the installation writes it."""
        self.machine.persist(text)
        if self.configured and not self.machine.disk.installed:
            self.text = text

    def end(self, outcome: str, actor: str = "") -> None:
        """End the session with an outcome for the call with ID ``actor``. Only the first request counts."""
        if not self.ended_with.done():
            self.actor = actor
            self.ended_with.set_result(outcome)

    def spawn(self, work: Coroutine[Any, Any, None]) -> asyncio.Task[None]:
        """Run a task until the session ends. An exception in it is recorded in the journal."""
        task = asyncio.get_running_loop().create_task(work)
        self._tasks.add(task)
        task.add_done_callback(self._on_task_done)
        return task

    async def enter_stage(self, stage: str) -> None:
        """Enter a machine stage, and stay there while the ``hangs`` fault names it."""
        self.stage = stage
        while self.fault_value("hangs", "stage") == MachineStage.Value(stage.upper()):
            await self.clock.sleep(RETRY, at_least=0.1)

    async def fail_sequence(self, reason: str, actor: str = "") -> None:
        """Fail the running sequence and reboot. An unconfirmed version is rolled back to the previous one."""
        self.record(JournalEvent.FATAL, why=reason)
        self.stage = "rebooting"
        if self.machine.disk.unproven and (previous := self.machine.disk.roll_back()):
            self.machine.disk.unproven = False
            self.record(JournalEvent.TURNED_BACK, to=previous.version)
        await self.clock.sleep(FATAL)
        self.end(POWER_CYCLE, actor)

    async def stop_pods(self) -> None:
        """Hand the VIPs over to another control plane node, then stop the API server."""
        for vip in self.vips:
            await vip.resign()
        if self.kubeapi:
            await self.kubeapi.stop()

    async def stop_services(self) -> None:
        """Stop the services in Talos's order. The Talos API keeps serving."""
        await self.stop_pods()
        await self.clock.sleep(STOP)
        self.running = self.cri = False
        self._cancel_services()
        if self.etcd:
            await self.etcd.stop(power_loss=False)

    async def close(self, *, power_loss: bool) -> None:
        """Stop everything: gracefully in Talos's order, or immediately on a power loss."""
        if self.running:
            self.simulation.discovery.refresh(self)
        self.running = False
        if not power_loss:
            is_shutdown = self.ended_with.done() and self.ended_with.result() == SHUTDOWN
            await self.enter_stage("shutting_down" if is_shutdown else "rebooting")
            await self.stop_services()
        for task in list(self._tasks):
            task.cancel()
        await asyncio.gather(*self._tasks, return_exceptions=True)
        self._cancel_services()
        if power_loss:
            self.api_port.close()
            if self.etcd:
                await self.etcd.stop(power_loss=True)
        await self.api_port.close_gracefully()

    def _cancel_services(self) -> None:
        for task in self._services:
            task.cancel()
        for vip in self.vips:
            vip.drop()
        if self.kubeapi:
            self.kubeapi.close()
        self.kubelet.stop()

    async def _run_maintenance_mode(self) -> None:
        self.volumes.reconcile()
        try:
            self.settings = load_user_data(self.hardware, self.entry.version)
        except ConfigRejectedError as error:
            self.record(JournalEvent.FATAL, why=f"failed to load config via platform {self.hardware.platform}: {error}")
        else:
            await self.api_port.open_maintenance()
            self.stage = "maintenance"
            self.record(JournalEvent.MAINTENANCE)
        await self._configured.wait()
        await self.api_port.close_gracefully()

    def start_control_plane(self) -> None:
        """Start etcd, the control plane components and the VIP elections."""
        self.etcd = ManagedEtcd(self) if releases.minor(self.entry.version) >= releases.MANAGED_ETCD else Etcd(self)
        programs = self.simulation.kubernetes
        self.kubeapi = ControlPlane(self, programs) if programs else KubeApi(self)
        self.start_service(self.etcd.run())
        self.start_service(self.kubeapi.run())
        self._service_accounts.reconcile()
        self._start_vip_elections()

    def start_kubelet(self) -> None:
        self.kubelet_service.start()
        self.start_service(apply_node(self))

    def start_service(self, service: Coroutine[Any, Any, None]) -> asyncio.Task[None]:
        """Run a service until the machine stops its services."""
        self._services.append(task := self.spawn(service))
        return task

    def _reconcile(self) -> None:
        self.volumes.reconcile()
        self.is_kexec_disabled |= system_disk.is_kexec_disabled(self.settings, self.entry)
        self.links = KernelNetwork(self.settings.documents, self.hardware.ports, self.links.items()).links
        self.user_pods.reconcile()
        for kind in (MACHINE_CONFIGS, RENDERED_PODS):  # the order matters: clients compare their timestamps
            versions(self, kind)
        self.static_pods.reconcile()
        self.extra_manifests.reconcile()
        self.kubelet_service.reconcile()

    def _start_vip_elections(self) -> None:
        assert self.kubeapi  # noqa: S101 - control planes only
        self.vips = [VipElection(self, ip, self.kubeapi) for ip in self.settings.vips]
        for vip in self.vips:
            self.start_service(vip.run())

    async def _reconfigure(self, before: Settings) -> None:
        after = self.settings
        if self.kubeapi:
            self._service_accounts.reconcile()
        if self.kubeapi and before.accepted_kubernetes_cas != after.accepted_kubernetes_cas:
            self._check_kubelets_are_accepted()
        if self.kubeapi and (previous := primary_address(self.hardware, before)) != self.address:
            self.kubeapi.release(previous)  # the real one listens on all addresses
            await self.kubeapi.hold(self.address)
        if self.kubeapi and before.vips != after.vips:
            for vip in self.vips:
                await vip.resign()
            self._start_vip_elections()
        if _API_IDENTITY(before) != _API_IDENTITY(after):
            await self.api_port.reopen()
        if node_spec(before) != node_spec(after):
            self.start_service(apply_node(self))

    def _check_kubelets_are_accepted(self) -> None:
        """The API server reloads its client CAs at once. Kubelets of control planes use their own API server."""
        for peer in self.peers():
            certificate = b"" if peer.kubeapi else peer.kubelet.certificate
            if certificate and not issued_by(certificate, self.settings.accepted_kubernetes_cas):
                self.simulation.journal.violation(KUBELET_LOCKED_OUT, peer.hardware.name, by=self.machine.name)

    def _on_task_done(self, task: asyncio.Task[None]) -> None:
        self._tasks.discard(task)
        if not task.cancelled() and (error := task.exception()):
            self.record(JournalEvent.DEFECT, what=f"{type(error).__name__}: {error}")
            with contextlib.suppress(Exception):
                asyncio.get_running_loop().call_exception_handler({"message": "machine task", "exception": error})


def _new_kubelet(session: BootSession) -> Kubelet | PodlessKubelet:
    if not session.simulation.kubernetes:
        return Kubelet(session)
    host = TalosHost(session)
    return PodlessKubelet(host, session.clock, CloudController(session, host))
