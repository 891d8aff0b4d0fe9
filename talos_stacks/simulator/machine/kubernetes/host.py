"""What a kubelet needs to know of its machine, and a Talos machine as it shows itself to its kubelet."""

from collections.abc import Iterator, Sequence
from typing import TYPE_CHECKING, Any, Protocol

from talos_stacks.simulator.machine.kubernetes.cloud_controller import UNINITIALIZED
from talos_stacks.simulator.machine.kubernetes.control_plane import ControlPlane
from talos_stacks.simulator.machine.services.kubelet import node, servers

if TYPE_CHECKING:
    from talos_stacks.simulator.machine.boot_session import Session

LOCALHOST = "127.0.0.1"


class Host(Protocol):
    """The machine under a kubelet; each answer is as of now."""

    @property
    def name(self) -> str:
        """The Node's name."""
        ...

    @property
    def address(self) -> str:
        """The Node's address."""
        ...

    @property
    def authority(self) -> bytes:
        """The authorities that API servers have their certificates from, PEM."""
        ...

    @property
    def token(self) -> str:
        """The bootstrap token."""
        ...

    @property
    def ready(self) -> bool:
        """Whether there is a network for pods before any pod brings one."""
        ...

    def servers(self) -> Sequence[tuple[str, int]]:
        """Return where to look for an API server, in this order."""
        ...

    def known_as(self) -> str | None:
        """Return the name that every API server's certificate must have; None for the one it is asked under."""
        ...

    def node(self) -> dict[str, Any]:
        """Return the Node as it should be, also with what a kubelet may not set itself."""
        ...

    def static_pods(self) -> Iterator[dict[str, Any]]:
        """Yield the pods that run here whatever the API server says."""
        ...

    async def mark(self) -> None:
        """Set on the Node what only an administrator may."""
        ...

    def joined(self) -> None:
        """Hear that the Node is there."""
        ...


class TalosHost:
    """A machine by its configuration."""

    def __init__(self, session: "Session") -> None:
        """Look at this boot of it."""
        self._session = session

    @property
    def name(self) -> str:
        """The Node's name."""
        return self._session.hostname

    @property
    def address(self) -> str:
        """The Node's address."""
        return self._session.address

    @property
    def authority(self) -> bytes:
        """The authorities of the configuration."""
        return self._session.settings.accepted_kubernetes_cas

    @property
    def token(self) -> str:
        """The token of the configuration."""
        return str(self._session.settings.cluster.get("token", ""))

    @property
    def ready(self) -> bool:
        """Whether the configuration names a network plugin."""
        return self._session.settings.cni != "none"

    def servers(self) -> Sequence[tuple[str, int]]:
        """Return its own API server and those that KubePrism knows."""
        return servers(self._session)

    def known_as(self) -> str | None:
        """KubePrism and a control plane's own port are both asked on the machine itself."""
        settings = self._session.settings
        return LOCALHOST if settings.kube_prism or settings.is_control_plane else None

    def node(self) -> dict[str, Any]:
        """Return the Node with the labels and taints of the configuration."""
        found = node(self._session)
        if self._session.settings.external_cloud_provider:
            found["spec"]["taints"].append({"key": UNINITIALIZED, "value": "true", "effect": "NoSchedule"})
        return found

    def static_pods(self) -> Iterator[dict[str, Any]]:
        """Yield those of a control plane."""
        for container in self._session.containers:
            yield container.pod.manifest | {"status": container.pod_status}

    async def mark(self) -> None:
        """Label the Node, on a machine that has the authority's key."""
        if isinstance(plane := self._session.kubeapi, ControlPlane):
            labels = {"metadata": {"labels": self.node()["metadata"]["labels"]}}
            await plane.call(f"/api/v1/nodes/{self.name}", "PATCH", labels)

    def joined(self) -> None:
        """Note it."""
        self._session.machine.record("kubelet-joined")
