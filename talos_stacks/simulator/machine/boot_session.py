"""One boot of a machine: everything that is in its memory, from the first service to the reboot."""

import asyncio
import contextlib
import time
import uuid
from collections.abc import Coroutine
from typing import TYPE_CHECKING, Any

from talos_stacks.clients.talos.gen.machine_pb2 import MachineStatusEvent
from talos_stacks.simulator.machine import boot, durations, sequences, status
from talos_stacks.simulator.machine.api.port import ApiPort
from talos_stacks.simulator.machine.configuration import read
from talos_stacks.simulator.machine.invariants import KUBELET_LOCKED_OUT
from talos_stacks.simulator.machine.kubernetes.cloud_controller import CloudController
from talos_stacks.simulator.machine.kubernetes.control_plane import ControlPlane
from talos_stacks.simulator.machine.kubernetes.host import TalosHost
from talos_stacks.simulator.machine.kubernetes.kubelet import PodlessKubelet
from talos_stacks.simulator.machine.mini_apiserver.server import KubeApi
from talos_stacks.simulator.machine.pki import issued_by
from talos_stacks.simulator.machine.resources.base import Versions
from talos_stacks.simulator.machine.resources.kubernetes import RENDERED_PODS, versions
from talos_stacks.simulator.machine.resources.machine import MACHINE_CONFIGS
from talos_stacks.simulator.machine.services.etcd import Etcd
from talos_stacks.simulator.machine.services.kubelet import Kubelet
from talos_stacks.simulator.machine.services.kubelet_service import KubeletService
from talos_stacks.simulator.machine.services.pods import Container
from talos_stacks.simulator.machine.services.static_pods import StaticPods
from talos_stacks.simulator.machine.services.user_pods import UserPods
from talos_stacks.simulator.machine.services.vip import SharedAddress
from talos_stacks.simulator.machine.session_ends import REBOOT, SHUTDOWN
from talos_stacks.simulator.machine.settings import Settings
from talos_stacks.simulator.machine.try_mode import TryMode

if TYPE_CHECKING:
    from talos_stacks.simulator.machine.machine import Machine

MachineStage = MachineStatusEvent.MachineStage


class Session:
    """The running system. Lost as a whole when the machine loses power."""

    def __init__(self, machine: "Machine") -> None:
        """Start with what the disk holds."""
        self.machine = machine
        self.boot_id = str(uuid.uuid4())
        self.entry = machine.entry
        self.text = machine.disk.configuration
        self.settings = read(self.text) if self.text else Settings(())
        self.stage = status.BOOTING
        self.running = False  # its configuration is in use, and other machines of the cluster find it
        self.ending: asyncio.Future[str] = asyncio.get_running_loop().create_future()
        self.actor = ""
        self.sequences = sequences.Sequences(self)
        self.upgrading = asyncio.Lock()
        self.applying = asyncio.Lock()
        self.applied_with_reboot = False
        self.cri = False
        self.etcd: Etcd | None = None
        self.kubeapi: KubeApi | ControlPlane | None = None
        self.kubelet = _kubelet(self)
        self.api_port = ApiPort(self)
        self.vips: list[SharedAddress] = []
        self._configured = asyncio.Event()
        self.versions = Versions()
        self.started = time.time()
        self._tasks: set[asyncio.Task[None]] = set()
        self._services: list[asyncio.Task[None]] = []
        self.try_mode = TryMode(self)
        self.static_pods = StaticPods(self)
        self.user_pods = UserPods(self)
        self.kubelet_service = KubeletService(self)

    @property
    def configured(self) -> bool:
        """Whether there is a configuration to boot with: what ends maintenance mode."""
        return self.settings.complete

    @property
    def hostname(self) -> str:
        """The host name: the configuration's, the platform's, or one that Talos makes up."""
        hardware = self.machine.hardware
        given = hardware.name if hardware.preinstalled else hardware.stable_name
        return self.settings.hostname or given

    @property
    def address(self) -> str:
        """The address it answers on: its own unless the configuration gives it others only."""
        own = self.machine.hardware.address
        static = self.settings.addresses
        return own if not static or own in static else static[0]

    @property
    def addresses(self) -> tuple[str, ...]:
        """All that it answers on: that one, and those of the other family that the configuration gives it."""
        return (self.address, *(each for each in self.settings.addresses if (":" in each) != (":" in self.address)))

    @property
    def containers(self) -> list[Container]:
        """The newest container of each static pod."""
        return list(self.kubeapi.containers.values()) if self.kubeapi else []

    async def run(self) -> str:
        """Live to the end of this session and return how it ended."""
        if not self.configured:
            await self._maintain()
        self.machine.note(self.settings)
        self._reconcile()
        self.spawn(self.api_port.open())
        self.sequences.start(sequences.BOOT, "", lambda: boot.boot(self))
        how = await self.ending
        if self.stage == "installing":  # a configuration that makes it reboot waits for the installation
            await self.sequences.finish()
        return how

    @property
    def schematic(self) -> str:
        """The schematic of the image that runs, as YAML; empty where the lab's factory does not know it."""
        return self.machine.world.registry.schematics.get(self.entry.schematic, "")

    def configure(self, text: str, settings: Settings) -> None:
        """Take a configuration into use at once: it ends maintenance mode, or changes what can change while running."""
        before, self.text, self.settings = self.settings, text, settings
        if settings.complete:
            self.machine.note(settings)
        if not before.complete:
            if settings.complete:
                self._configured.set()
        else:
            self._reconcile()
            if self.running:
                self.spawn(self._reconfigure(before))

    def keep(self, text: str) -> None:
        """Keep a configuration for the next boot; before Talos is installed, the installation writes it."""
        self.machine.persist(text)
        if self.configured and not self.machine.disk.installed:
            self.text = text

    def end(self, how: str, actor: str = "") -> None:
        """End this session on behalf of a call (its actor id); the first end counts."""
        if not self.ending.done():
            self.actor = actor
            self.ending.set_result(how)

    def spawn(self, work: Coroutine[Any, Any, None]) -> asyncio.Task[None]:
        """Run something for as long as the session lives; what fails in it is on the journal."""
        task = asyncio.get_running_loop().create_task(work)
        self._tasks.add(task)
        task.add_done_callback(self._done)
        return task

    async def enter(self, stage: str) -> None:
        """Come to a stage of the machine's life, and stay in it for as long as a fault says so."""
        self.stage = stage
        while self.machine.fault_value("hangs", "stage") == MachineStage.Value(stage.upper()):
            await self.machine.world.clock.sleep(durations.RETRY, at_least=0.1)

    async def fatal(self, why: str, actor: str = "") -> None:
        """End a sequence that cannot go on: a version that has not proven itself gives way to the one before it."""
        self.machine.record("fatal", why=why)
        self.stage = "rebooting"
        if self.machine.disk.unproven and (before := self.machine.disk.turn_back()):
            self.machine.record("turned-back", to=before.version)
        await self.machine.world.clock.sleep(durations.FATAL)
        self.end(REBOOT, actor)

    async def stop_pods(self) -> None:
        """Stop the API server, after another control plane has its shared addresses."""
        for vip in self.vips:
            await vip.resign()
        if self.kubeapi:
            await self.kubeapi.stop()

    async def stop_services(self) -> None:
        """Stop what runs on the machine in Talos's order; its own API goes on answering."""
        await self.stop_pods()
        await self.machine.world.clock.sleep(durations.STOP)
        self.running = self.cri = False
        self._drop_services()
        if self.etcd:
            await self.etcd.stop(cut=False)

    async def close(self, *, cut: bool) -> None:
        """Stop everything: in Talos's order, or at once when the power is cut."""
        if self.running:
            self.machine.world.discovery.hear(self)
        self.running = False
        if not cut:
            down = self.ending.done() and self.ending.result() == SHUTDOWN
            await self.enter("shutting_down" if down else "rebooting")
            await self.stop_services()
        for task in list(self._tasks):
            task.cancel()
        await asyncio.gather(*self._tasks, return_exceptions=True)
        self._drop_services()
        if cut:
            self.api_port.close()
            if self.etcd:
                await self.etcd.stop(cut=True)
        await self.api_port.close_after_answers()

    def _drop_services(self) -> None:
        for task in self._services:
            task.cancel()
        for vip in self.vips:
            vip.drop()
        if self.kubeapi:
            self.kubeapi.close()
        self.kubelet.stop()

    async def _maintain(self) -> None:
        await self.api_port.maintain()
        self.stage = "maintenance"
        self.machine.record("maintenance")
        await self._configured.wait()
        await self.api_port.close_after_answers()

    def start_control_plane(self) -> None:
        """Start what only a control plane runs."""
        self.etcd = Etcd(self)
        programs = self.machine.world.kubernetes
        self.kubeapi = ControlPlane(self, programs) if programs else KubeApi(self)
        self.start(self.etcd.run(), self.kubeapi.run())
        self._campaign()

    def start_kubelet(self) -> None:
        """Start the kubelet."""
        self.kubelet_service.start()

    def start_service(self, service: Coroutine[Any, Any, None]) -> asyncio.Task[None]:
        """Run a service until the machine stops them all."""
        self._services.append(task := self.spawn(service))
        return task

    def start(self, *services: Coroutine[Any, Any, None]) -> None:
        """Run services until the machine stops them all."""
        for service in services:
            self.start_service(service)

    def _reconcile(self) -> None:
        self.user_pods.reconcile()
        for kind in (MACHINE_CONFIGS, RENDERED_PODS):  # in this order: clients compare when they changed
            versions(self, kind)
        self.static_pods.reconcile()
        self.kubelet_service.reconcile()

    def _campaign(self) -> None:
        assert self.kubeapi  # noqa: S101 - control planes only
        self.vips = [SharedAddress(self, ip, self.kubeapi) for ip in self.settings.vips]
        self.start(*(vip.run() for vip in self.vips))

    async def _reconfigure(self, before: Settings) -> None:
        after = self.settings
        if self.kubeapi and before.accepted_kubernetes_cas != after.accepted_kubernetes_cas:
            self._check_kubelets_are_accepted()
        if self.kubeapi and before.vips != after.vips:
            for vip in self.vips:
                await vip.resign()
            self._campaign()
        if (before.os_ca, before.accepted_cas, before.cert_sans, before.hostname) != (
            *(after.os_ca, after.accepted_cas, after.cert_sans, after.hostname),
        ):
            await self.api_port.again()
        if isinstance(self.kubelet, Kubelet):
            await self.kubelet.apply_labels(before)

    def _check_kubelets_are_accepted(self) -> None:
        """The API server reloads its client CAs at once. Kubelets of control planes use their own API server."""
        world = self.machine.world
        for peer in world.peers(self.settings):
            certificate = peer.session.kubelet.certificate if peer.session and not peer.session.kubeapi else b""
            if certificate and not issued_by(certificate, self.settings.accepted_kubernetes_cas):
                world.journal.violation(KUBELET_LOCKED_OUT, peer.name, by=self.machine.name)

    def _done(self, task: asyncio.Task[None]) -> None:
        self._tasks.discard(task)
        if not task.cancelled() and (error := task.exception()):
            self.machine.record("defect", what=f"{type(error).__name__}: {error}")
            with contextlib.suppress(Exception):
                asyncio.get_running_loop().call_exception_handler({"message": "machine task", "exception": error})


def _kubelet(session: Session) -> Kubelet | PodlessKubelet:
    world, host = session.machine.world, TalosHost(session)
    if not world.kubernetes:
        return Kubelet(session)
    return PodlessKubelet(host, world.clock, CloudController(session, host))
