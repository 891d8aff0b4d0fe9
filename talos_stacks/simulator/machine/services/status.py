"""The status of a machine: its services as ``talosctl services`` shows them, its stage and its unmet conditions."""

from collections.abc import Iterator
from dataclasses import dataclass
from typing import Protocol

from google.protobuf.timestamp_pb2 import Timestamp

from talos_stacks.clients.talos.gen.machine_pb2 import ServiceEvent, ServiceEvents, ServiceHealth, ServiceInfo
from talos_stacks.simulator.image_factory.images import extensions_in
from talos_stacks.simulator.machine.context import BootContext, is_synchronized
from talos_stacks.simulator.machine.views import EtcdView, UserPodsView

_NEEDS_CONFIG = {"bird2", "cloudflared", "lldpd", "nebula", "netbird", "newt", "nut-client", "tailscale", "zerotier"}
"""Extensions whose service, of the same name, does not start without an ExtensionServiceConfig."""

BOOTING, RUNNING = "booting", "running"


class KubeletServiceView(Protocol):
    """The kubelet service: the Unix time of its last start, and the reason why it keeps exiting, if it does."""

    started: float
    error: str
    waiting: tuple[str, str]


class ServiceContext(BootContext, Protocol):
    """The state of a boot session that the service list and the machine status are computed from."""

    stage: str
    cri: bool
    """Whether the container runtime is up."""

    @property
    def schematic(self) -> str:
        """The schematic of the running image as YAML, or an empty string."""

    @property
    def kubelet_service(self) -> KubeletServiceView:
        """The kubelet service."""

    @property
    def user_pods(self) -> UserPodsView:
        """The user's static pods."""


@dataclass(frozen=True)
class Service:
    """One service. ``healthy`` is None if its health is unknown."""

    id: str
    state: str = "Running"
    healthy: bool | None = True
    message: str = ""
    started: float = 0.0
    """The Unix time of the last start, or 0 if the service started with the boot."""

    def to_message(self, since: float) -> ServiceInfo:
        """Return the service as a Talos API message. ``since`` is the Unix time of the boot."""
        changed = Timestamp()
        changed.FromNanoseconds(int((self.started or since) * 1e9))
        health = ServiceHealth(unknown=self.healthy is None, healthy=bool(self.healthy), last_change=changed)
        event_message = self.message or ("Health check successful" if self.healthy else f"Started task {self.id}")
        if self.healthy is False and self.state == "Running":
            health.last_message, event_message = self.message, f"Health check failed: {self.message}"
        elif self.healthy is False:  # only the event has the reason: recording controlplane-etcd-just-killed
            health.last_message = "service not running"
        start = ServiceEvent(msg="Starting service", state="Starting", ts=changed)
        events = ServiceEvents(events=[start, ServiceEvent(msg=event_message, state=self.state, ts=changed)])
        return ServiceInfo(id=self.id, state=self.state, events=events, health=health)


def services(session: ServiceContext) -> tuple[Service, ...]:
    return tuple(sorted(_services(session), key=lambda service: service.id))


def _waiting_extensions(session: ServiceContext) -> list[str]:
    """Return the extensions of the running image whose services are waiting for their configuration."""
    names = {name.rpartition("/")[2] for name in extensions_in(session.schematic)} & _NEEDS_CONFIG
    return sorted(names - {document.get("name") for document in session.settings.kind("ExtensionServiceConfig")})


def _services(session: ServiceContext) -> Iterator[Service]:
    yield from (Service("containerd"), Service("machined"), Service("udevd"), Service("syslogd"))
    yield from (Service("apid"), Service("auditd"), Service("dashboard", healthy=None))
    if not (session.running or session.cri):  # they keep running while a reboot stops pods: recording timeline-reboot
        return
    for name in _waiting_extensions(session):
        yield Service(f"ext-{name}", "Waiting", None, "Waiting for extension service config")
    if session.settings.has_workload_isolation:
        yield Service("sandboxd")
    yield Service("cri") if session.cri else Service("cri", "Preparing", None, "Running pre state")
    if not session.cri:
        return
    yield _kubelet(session)
    if session.settings.is_control_plane:
        yield Service("trustd")
    if session.etcd and session.etcd.state:
        yield _etcd(session.etcd)


def _etcd(etcd: EtcdView) -> Service:
    """Health is unknown from the start of the service until its first check."""
    was_checked = etcd.state == "Running" and not etcd.message.startswith("Started task")
    has_crashed = "going to restart" in etcd.message
    return Service("etcd", etcd.state, etcd.healthy if was_checked or has_crashed else None, etcd.message)


def _kubelet(session: ServiceContext) -> Service:
    started = session.kubelet_service.started
    if session.kubelet.running:
        return Service("kubelet", started=started)
    if session.kubelet_service.error:
        crashed = 'Error running Containerd(kubelet), going to restart forever: task "kubelet" failed: exit code 1'
        return Service("kubelet", "Waiting", False, crashed, started)
    state, message = session.kubelet_service.waiting
    return Service("kubelet", state, None, message, started)


def unmet_conditions(session: ServiceContext) -> tuple[tuple[str, str], ...]:
    """Return the unmet conditions as (name, reason). Talos checks them only in the booting and running stages."""
    return tuple(_unmet(session)) if session.stage in (BOOTING, RUNNING) else ()


def are_services_up(session: ServiceContext) -> bool:
    """Return whether every service is running and healthy, which ends the boot sequence."""
    etcd = session.etcd is not None and not session.etcd.holds_boot
    core_is_up = session.cri and session.kubelet.running and (etcd or not session.settings.is_control_plane)
    return core_is_up and not _waiting_extensions(session)


def _unmet(session: ServiceContext) -> Iterator[tuple[str, str]]:
    if not is_synchronized(session):
        yield "time", "time is not synced"
    if problems := ", ".join(_service_problems(session)):
        yield "services", problems
    if failed := list(_unready_pods(session)):
        yield "staticPods", ", ".join(f"{name}-{session.hostname} not ready" for name in failed)
    is_stored_as_ready = session.frozen is not None and session.hostname in session.frozen.reporting
    if not (session.kubelet.joined or is_stored_as_ready):
        yield "nodeReady", f'node "{session.hostname}" status is not available yet'


def _unready_pods(session: ServiceContext) -> Iterator[str]:
    """Yield the static pods that are not ready. One that the kubelet has not started yet does not count."""
    is_serving = session.kubeapi is not None and session.kubeapi.running
    for container in session.containers:
        if not container.running or (container.pod.name == "kube-apiserver" and not is_serving):
            yield f"kube-system/{container.pod.name}"
    if session.settings.is_control_plane:  # Talos reads no pod status on a worker
        yield from session.user_pods.unready()


def _service_problems(session: ServiceContext) -> Iterator[str]:
    """Yield the unhealthy services, then the required ones that do not run (Talos's runtime/machine_status.go)."""
    running = {service.id: service for service in services(session) if service.state == "Running"}
    yield from (f"{name} not healthy" for name, service in running.items() if service.healthy is False)
    required = ("kubelet", "etcd", "trustd") if session.settings.is_control_plane else ("kubelet",)
    yield from (f"{name} not running" for name in required if name not in running)
