"""The machine status: its stage, and the unmet conditions that keep it from being ready."""

from collections.abc import Iterator

from talos_stacks.simulator.machine.services.registry import ServiceContext, services, waiting_extensions
from talos_stacks.simulator.machine.time_sync import is_synchronized

BOOTING, RUNNING = "booting", "running"


def unmet_conditions(session: ServiceContext) -> tuple[tuple[str, str], ...]:
    """Return the unmet conditions as (name, reason). Talos checks them only in the booting and running stages."""
    return tuple(_unmet(session)) if session.stage in (BOOTING, RUNNING) else ()


def are_services_up(session: ServiceContext) -> bool:
    """Return whether every service is running and healthy, which ends the boot sequence.

    The boot does not wait for an etcd whose bootstrap has failed (``BootstrapEtcd`` in Talos's services/etcd.go).
    """
    etcd = session.etcd is not None and (session.etcd.healthy or session.etcd.bootstrap_failed)
    core_is_up = session.cri and session.kubelet.running and (etcd or not session.settings.is_control_plane)
    return core_is_up and not waiting_extensions(session)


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
