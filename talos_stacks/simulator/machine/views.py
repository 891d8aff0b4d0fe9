"""Protocols and values through which the services of a machine use each other and observe other machines."""

import secrets
import time
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from datetime import UTC, datetime
from typing import Any, Protocol

from talos_stacks.clients.talos.gen.kubernetes_pb2 import ExtraManifest
from talos_stacks.simulator.machine.documents import Document
from talos_stacks.simulator.machine.etcd_client import EtcdClient
from talos_stacks.simulator.machine.hardware import Hardware
from talos_stacks.simulator.machine.settings import Settings
from talos_stacks.simulator.machine.system_disk import BootEntry


@dataclass(frozen=True)
class Pod:
    """A static pod as Talos renders it. ``flags`` are the ``extraArgs``, and ``versions`` are the annotations."""

    name: str
    image: str
    flags: tuple[tuple[str, str], ...]
    versions: Mapping[str, str]

    @property
    def manifest(self) -> dict[str, Any]:
        """The Pod object, with the fixed labels of k8stemplates/apiserver.go in Talos v1.14.0-rc.1."""
        labels = {
            "tier": "control-plane",
            "k8s-app": self.name,
            "component": self.name,
            "app.kubernetes.io/name": self.name,
            "app.kubernetes.io/component": "control-plane",
            "app.kubernetes.io/managed-by": "Talos",
        }
        command = [f"/usr/local/bin/{self.name}", *(f"--{name}={value}" for name, value in self.flags)]
        return {
            "metadata": {"name": self.name, "labels": labels, "annotations": dict(self.versions)},
            "spec": {"containers": [{"name": self.name, "image": self.image, "command": command}]},
        }


@dataclass
class Container:
    """One run of a pod's container. ``log`` returns its output."""

    pod: Pod
    running: bool = True
    ready: bool = False
    log: Callable[[], str] = str
    id: str = field(default_factory=lambda: secrets.token_hex(32))
    started: float = field(default_factory=time.time)

    @property
    def pod_status(self) -> dict[str, Any]:
        """The status of its pod, as the kubelet reports it."""
        since, ready = f"{datetime.fromtimestamp(self.started, UTC):%Y-%m-%dT%H:%M:%SZ}", self.running and self.ready
        container_status = {
            "name": self.pod.name,
            "image": self.pod.image,
            "imageID": "",
            "containerID": f"containerd://{self.id}",
            "ready": ready,
            "restartCount": 0,
            "state": {"running": {"startedAt": since}} if self.running else {"waiting": {"reason": "CrashLoopBackOff"}},
        }
        conditions = [{"type": "Ready", "status": str(ready)}]
        return {
            "phase": "Running",
            "startTime": since,
            "conditions": conditions,
            "containerStatuses": [container_status],
        }


@dataclass(frozen=True)
class Reports:
    """The last reports that etcd has stored before an alarm. Otherwise the lab derives them from the machines.

    Attributes:
        reporting: The names of the Nodes whose kubelet was reporting.
        api_servers: The endpoints of the Service ``kubernetes``.
        mirror_pods: The mirror pods of each control plane component.
    """

    reporting: frozenset[str]
    api_servers: Sequence[str]
    mirror_pods: Mapping[str, Sequence[dict[str, Any]]]

    def start_time(self, app: str, hostname: str) -> str:
        """Return the start time of a node's mirror pod, or "" if it has none."""
        for pod in self.mirror_pods.get(app, ()):
            if pod["spec"]["nodeName"] == hostname:
                return str(pod["status"]["startTime"])
        return ""


class EtcdView(Protocol):
    """The etcd service of a control plane node."""

    state: str
    message: str
    healthy: bool
    address: str

    @property
    def holds_boot(self) -> bool:
        """Whether the boot sequence still waits for the service."""

    @property
    def member(self) -> int:
        """The member ID, or 0."""

    @property
    def alive(self) -> bool:
        """Whether the process is running."""

    def local(self) -> EtcdClient:
        """Return a client for this member."""

    def cluster(self) -> EtcdClient:
        """Return a client for all running members."""


class ApiServerView(Protocol):
    """The real or simulated API server of a control plane node."""

    @property
    def running(self) -> bool:
        """Whether the API server is serving."""

    @property
    def containers(self) -> Mapping[str, Container]:
        """The newest container of each static pod, by component name."""

    async def hold(self, ip: str) -> bool:
        """Serve on a VIP too. Return False if that is not possible yet."""

    def release(self, ip: str) -> None:
        """Stop serving on a VIP."""

    def close(self) -> None:
        """Stop immediately and abort every connection."""


class KubeletView(Protocol):
    """The kubelet. ``joined`` means that its Node is registered."""

    running: bool
    joined: bool

    @property
    def certificate(self) -> bytes:
        """The client certificate in PEM, or empty."""

    async def run(self) -> None:
        """Start and register the Node."""

    def kill(self) -> None:
        """Stop, and keep the client certificate."""


class VipView(Protocol):
    """A control plane node's part in the election for one VIP."""

    ip: str
    held: bool

    def step_down(self) -> None:
        """Release the VIP and campaign again."""


class StaticPodsView(Protocol):
    """The control plane's static pods, as Talos has ``rendered`` them and as the kubelet has ``polled`` them."""

    rendered: dict[str, Pod]
    polled: dict[str, Pod]
    pull_errors: dict[str, str]
    issued_for: list[str]

    async def start(self) -> None:
        """Wait for etcd and the kubelet, then render the first pods."""

    async def replaced(self, name: str, pod: Pod | None) -> None:
        """Wait until the kubelet has a different pod of this name."""


class UserPodsView(Protocol):
    """The static pods from ``machine.pods``."""

    rendered: dict[str, Document]

    def unready(self) -> list[str]:
        """Return ``<namespace>/<name>`` of each started pod that is not ready."""


class ManifestsView(Protocol):
    """The manifests of the configuration, and the IDs of all manifests that Talos last applied without an error."""

    declared: list[ExtraManifest]
    loaded: dict[str, list[dict[str, Any]]]
    applied: list[str]


class NodeView(Protocol):
    """A booted machine, as the other machines of its cluster see it."""

    settings: Settings
    entry: BootEntry
    running: bool

    @property
    def hardware(self) -> Hardware:
        """The machine's hardware."""

    @property
    def hostname(self) -> str:
        """The hostname, which is also the Node name."""

    @property
    def address(self) -> str:
        """The primary address."""

    @property
    def etcd(self) -> EtcdView | None:
        """The etcd service, once a control plane node has started it."""

    @property
    def kubeapi(self) -> ApiServerView | None:
        """The API server, once a control plane node has started it."""

    @property
    def kubelet(self) -> KubeletView:
        """The kubelet."""

    @property
    def extra_manifests(self) -> ManifestsView:
        """The manifests of the configuration."""

    @property
    def vips(self) -> Sequence[VipView]:
        """The VIP elections that the node takes part in."""

    def can_send_to(self, address: str) -> bool:
        """Return whether the machine's routes get a packet to an IP address."""

    def fault(self, name: str) -> bool:
        """Return whether a fault is active on the machine."""


class MachineView(Protocol):
    """A Talos machine in the lab, powered on or off."""

    name: str
    hardware: Hardware
    cluster: str
    role: str

    @property
    def session(self) -> NodeView | None:
        """The current boot, or None while Talos is not running."""

    def fault(self, name: str) -> bool:
        """Return whether a fault is active on the machine."""

    def on_fault_change(self, fault: str, on: bool) -> None:
        """Handle a fault that was switched on or off."""

    def describe(self) -> dict[str, Any]:
        """Return the machine's status as plain data."""

    async def power_on(self) -> None:
        """Power the machine on."""

    async def power_off(self) -> None:
        """Cut the power."""

    async def delete(self) -> None:
        """Power the machine off and delete it."""
