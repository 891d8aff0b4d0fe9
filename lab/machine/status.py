"""What a machine says of itself as a whole: the stage of its life, and what it misses to be ready in it."""

from collections.abc import Iterator
from typing import TYPE_CHECKING

from lab.machine.services import services, waiting_extensions

if TYPE_CHECKING:
    from lab.machine.session import Session

BOOTING, RUNNING = "booting", "running"


def unmet(session: "Session") -> tuple[tuple[str, str], ...]:
    """What is missing, as pairs of condition and reason: only while it boots and runs is anything looked at."""
    return tuple(_unmet(session)) if session.stage in (BOOTING, RUNNING) else ()


def services_up(session: "Session") -> bool:
    """Whether every service runs and is healthy: what ends the boot."""
    etcd = session.etcd is not None and session.etcd.healthy
    own = session.cri and session.kubelet.running and (etcd or not session.settings.is_control_plane)
    return own and not waiting_extensions(session)


def _unmet(session: "Session") -> Iterator[tuple[str, str]]:
    if session.machine.fault("clock-skew"):
        yield "time", "time is not synced"
    if lacking := ", ".join(_lacking(session)):
        yield "services", lacking
    if session.settings.is_control_plane and not (session.kubeapi and session.kubeapi.running):
        yield "staticPods", "kube-apiserver is not ready"
    elif failed := [container.pod.name for container in session.containers if not container.running]:
        yield "staticPods", ", ".join(f"kube-system/{name}-{session.hostname} not ready" for name in failed)
    if not session.kubelet.joined:
        yield "nodeReady", f'node "{session.hostname}" is not ready'


def _lacking(session: "Session") -> Iterator[str]:
    """What services lack; some have to be there."""
    found = {service.id: service for service in services(session)}
    for name, service in found.items():
        if service.state != "Running":
            yield f"{name} not running"
        elif service.healthy is False:
            yield f"{name} not healthy"
    wanted = ("kubelet", "etcd") if session.settings.is_control_plane else ("kubelet",)
    yield from (f"{name} not running" for name in wanted if name not in found)
