"""What a machine says of itself as a whole: the stage of its life, and what it misses to be ready in it."""

from collections.abc import Iterator
from typing import TYPE_CHECKING

from talos_stacks.simulator.machine.services.registry import services, waiting_extensions

if TYPE_CHECKING:
    from talos_stacks.simulator.machine.boot_session import Session

BOOTING, RUNNING = "booting", "running"


def unmet(session: "Session") -> tuple[tuple[str, str], ...]:
    """What is missing, as pairs of condition and reason: only while it boots and runs is anything looked at."""
    return tuple(_unmet(session)) if session.stage in (BOOTING, RUNNING) else ()


def services_up(session: "Session") -> bool:
    """Whether every service runs and is healthy: what ends the boot.

    The boot does not wait for an etcd whose bootstrap has failed (``BootstrapEtcd`` in Talos's services/etcd.go).
    """
    etcd = session.etcd is not None and (session.etcd.healthy or session.etcd.bootstrap_failed)
    own = session.cri and session.kubelet.running and (etcd or not session.settings.is_control_plane)
    return own and not waiting_extensions(session)


def _unmet(session: "Session") -> Iterator[tuple[str, str]]:
    if session.machine.fault("clock-skew"):
        yield "time", "time is not synced"
    if lacking := ", ".join(_lacking(session)):
        yield "services", lacking
    if failed := list(_unready_pods(session)):
        yield "staticPods", ", ".join(f"kube-system/{name}-{session.hostname} not ready" for name in failed)
    if not session.kubelet.joined:
        yield "nodeReady", f'node "{session.hostname}" status is not available yet'


def _unready_pods(session: "Session") -> Iterator[str]:
    """Yield the static pods that are not ready. One that the kubelet has not started yet does not count."""
    serves = session.kubeapi is not None and session.kubeapi.running
    for container in session.containers:
        if not container.running or (container.pod.name == "kube-apiserver" and not serves):
            yield container.pod.name


def _lacking(session: "Session") -> Iterator[str]:
    """Yield the unhealthy services, then the required ones that do not run (Talos's runtime/machine_status.go)."""
    running = {service.id: service for service in services(session) if service.state == "Running"}
    yield from (f"{name} not healthy" for name, service in running.items() if service.healthy is False)
    required = ("kubelet", "etcd", "trustd") if session.settings.is_control_plane else ("kubelet",)
    yield from (f"{name} not running" for name in required if name not in running)
