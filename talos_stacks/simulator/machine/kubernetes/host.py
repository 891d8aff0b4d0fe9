"""The kubelet's view of its machine, and the implementation for Talos machines."""

from collections.abc import Iterator, Sequence
from typing import Any, Protocol

from talos_stacks.clients.kubernetes.addons import is_calico_installation
from talos_stacks.clients.kubernetes.nodes import UNINITIALIZED
from talos_stacks.core.ports import KUBERNETES_API_PORT
from talos_stacks.simulator.journal import JournalEvent
from talos_stacks.simulator.machine.context import BootContext
from talos_stacks.simulator.machine.kubernetes.control_plane import ControlPlane
from talos_stacks.simulator.machine.services.kubelet import node, servers

LOCALHOST = "127.0.0.1"


class Host(Protocol):
    """The machine that a kubelet runs on. Every member returns the current value."""

    @property
    def name(self) -> str:
        """The Node's name."""

    @property
    def address(self) -> str:
        """The Node's address."""

    @property
    def authority(self) -> bytes:
        """The CAs that issue the API server certificates, in PEM."""

    @property
    def token(self) -> str:
        """The bootstrap token."""

    @property
    def has_pod_network(self) -> bool:
        """Whether the node has a pod network without a CNI pod."""

    def servers(self) -> Sequence[tuple[str, int]]:
        """Return the API servers to try, in order."""

    def serves_api_locally(self, port: int) -> bool:
        """Return whether a pod on the host network reaches the API at this port of 127.0.0.1."""

    def server_name(self) -> str | None:
        """Return the name to verify API server certificates against, or None for the host that is connected to."""

    def node(self) -> dict[str, Any]:
        """Return the desired Node, including labels that a kubelet may not set itself."""

    def static_pods(self) -> Iterator[dict[str, Any]]:
        """Yield the static pods."""

    async def label_node(self) -> None:
        """Set the Node labels that only an admin may set."""

    def on_joined(self) -> None:
        """Handle the registration of the Node."""

    def record(self, event: JournalEvent) -> None:
        """Write an event of this machine to the journal."""


class TalosHost:
    """Implements ``Host`` for one boot of a Talos machine, from its configuration."""

    def __init__(self, session: BootContext) -> None:
        self._session = session

    @property
    def name(self) -> str:
        return self._session.hostname

    @property
    def address(self) -> str:
        return self._session.address

    @property
    def authority(self) -> bytes:
        return self._session.settings.accepted_kubernetes_cas

    @property
    def token(self) -> str:
        return str(self._session.settings.cluster.get("token", ""))

    @property
    def has_pod_network(self) -> bool:
        """Whether the control planes name a CNI plugin, or have Calico's operator install one. It is not simulated."""
        if self._session.simulation.has_cni_daemon_set and not self._session.settings.is_control_plane:
            return False  # kubeadm's control planes have installed it
        control_planes = list(self._session.control_planes())
        configs = [peer.settings for peer in control_planes] or [self._session.settings]
        if any(settings.cni != "none" for settings in configs):
            return True
        for peer in control_planes:
            for objects in peer.extra_manifests.loaded.values():
                if any(map(is_calico_installation, objects)):
                    return True
        return False

    def servers(self) -> Sequence[tuple[str, int]]:
        """Return the local API server, the cluster endpoint and the API servers that KubePrism knows."""
        return servers(self._session)

    def serves_api_locally(self, port: int) -> bool:
        """Return whether the node's own API server or KubePrism listens at the port."""
        settings = self._session.settings
        if port == KUBERNETES_API_PORT and settings.is_control_plane:
            return True
        return settings.kube_prism and port == settings.kube_prism_port

    def server_name(self) -> str | None:
        """Return localhost if the kubelet connects locally, to KubePrism or to its own node's API server."""
        settings = self._session.settings
        return LOCALHOST if settings.kube_prism or settings.is_control_plane else None

    def node(self) -> dict[str, Any]:
        desired = node(self._session)
        if self._session.settings.external_cloud_provider and not self._session.simulation.has_own_cloud_controller:
            desired["spec"]["taints"].append({"key": UNINITIALIZED, "value": "true", "effect": "NoSchedule"})
        return desired

    def static_pods(self) -> Iterator[dict[str, Any]]:
        for container in self._session.containers:
            yield container.pod.manifest | {"status": container.pod_status}

    async def label_node(self) -> None:
        """Label the Node. Only a control plane node can, because it has the CA key."""
        if isinstance(control_plane := self._session.kubeapi, ControlPlane):
            labels = {"metadata": {"labels": self.node()["metadata"]["labels"]}}
            await control_plane.call(f"/api/v1/nodes/{self.name}", "PATCH", labels)

    def on_joined(self) -> None:
        self._session.record(JournalEvent.KUBELET_JOINED, version=self._session.settings.kubernetes_version)

    def record(self, event: JournalEvent) -> None:
        self._session.record(event)
