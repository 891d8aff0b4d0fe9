"""The services of a machine as ``talosctl services`` shows them."""

from collections.abc import Iterator
from dataclasses import dataclass
from typing import TYPE_CHECKING

from google.protobuf.timestamp_pb2 import Timestamp

from talos_stacks.clients.talos.gen.machine_pb2 import ServiceEvent, ServiceEvents, ServiceHealth, ServiceInfo
from talos_stacks.simulator.schematic import extensions_in

if TYPE_CHECKING:
    from talos_stacks.simulator.machine.boot_session import Session
    from talos_stacks.simulator.machine.services.etcd import Etcd

_CONFIGURED = {"bird2", "cloudflared", "lldpd", "nebula", "netbird", "newt", "nut-client", "tailscale", "zerotier"}
"""Extensions whose service, of the same name, does not start without an ExtensionServiceConfig."""


@dataclass(frozen=True)
class Service:
    """One service; ``healthy`` is None where Talos knows no health check."""

    id: str
    state: str = "Running"
    healthy: bool | None = True
    message: str = ""
    started: float = 0.0
    """When it was last started, as Unix time, if that was not with the boot."""

    def message_of(self, since: float) -> ServiceInfo:
        """As the machine API has it; it has been like this since then, Unix time."""
        changed = Timestamp()
        changed.FromNanoseconds(int((self.started or since) * 1e9))
        health = ServiceHealth(unknown=self.healthy is None, healthy=bool(self.healthy), last_change=changed)
        said = self.message or ("Health check successful" if self.healthy else f"Started task {self.id}")
        if self.healthy is False and self.state == "Running":
            health.last_message, said = self.message, f"Health check failed: {self.message}"
        elif self.healthy is False:  # only the event says why: recording controlplane-etcd-just-killed
            health.last_message = "service not running"
        start = ServiceEvent(msg="Starting service", state="Starting", ts=changed)
        events = ServiceEvents(events=[start, ServiceEvent(msg=said, state=self.state, ts=changed)])
        return ServiceInfo(id=self.id, state=self.state, events=events, health=health)


def services(session: "Session") -> tuple[Service, ...]:
    """Every service there is at this moment, by name."""
    return tuple(sorted(_services(session), key=lambda service: service.id))


def waiting_extensions(session: "Session") -> list[str]:
    """The extensions of the image that runs whose services wait for their configuration."""
    names = {name.rpartition("/")[2] for name in extensions_in(session.schematic)} & _CONFIGURED
    return sorted(names - {document.get("name") for document in session.settings.kind("ExtensionServiceConfig")})


def _services(session: "Session") -> Iterator[Service]:
    yield from (Service("containerd"), Service("machined"), Service("udevd"), Service("syslogd"))
    yield from (Service("apid"), Service("auditd"), Service("dashboard", healthy=None))
    if not (session.running or session.cri):  # they run on while a reboot stops the pods: recording timeline-reboot
        return
    for name in waiting_extensions(session):
        yield Service(f"ext-{name}", "Waiting", None, "Waiting for extension service config")
    yield Service("cri") if session.cri else Service("cri", "Preparing", None, "Running pre state")
    if not session.cri:
        return
    yield _kubelet(session)
    if session.settings.is_control_plane:
        yield Service("trustd")
    if session.etcd:
        yield _etcd(session.etcd)


def _etcd(etcd: "Etcd") -> Service:
    """Health is unknown from the start of the service until its first check."""
    was_checked = etcd.state == "Running" and not etcd.message.startswith("Started task")
    has_crashed = "going to restart" in etcd.message
    return Service("etcd", etcd.state, etcd.healthy if was_checked or has_crashed else None, etcd.message)


def _kubelet(session: "Session") -> Service:
    started = session.kubelet_service.started
    if session.kubelet.running:
        return Service("kubelet", started=started)
    if session.kubelet_service.error:
        crashed = 'Error running Containerd(kubelet), going to restart forever: task "kubelet" failed: exit code 1'
        return Service("kubelet", "Waiting", False, crashed, started)
    return Service("kubelet", "Preparing", None, "Running pre state", started)
