"""Protocols through which the services of a machine use each other and observe other machines."""

from collections.abc import Mapping, Sequence
from typing import Any, Protocol

from talos_stacks.clients.talos.gen.kubernetes_pb2 import ExtraManifest
from talos_stacks.simulator.machine.documents import Document
from talos_stacks.simulator.machine.etcd_client import EtcdClient
from talos_stacks.simulator.machine.hardware import Hardware
from talos_stacks.simulator.machine.pods import Container, Pod
from talos_stacks.simulator.machine.settings import Settings
from talos_stacks.simulator.machine.system_disk import BootEntry


class EtcdView(Protocol):
    """The etcd service of a control plane node."""

    state: str
    message: str
    healthy: bool
    bootstrap_failed: bool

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
