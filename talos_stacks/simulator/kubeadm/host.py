"""The kubelet's view of a kubeadm machine."""

from collections.abc import Iterator, Sequence
from typing import Any

from talos_stacks.core.ports import KUBERNETES_API_PORT
from talos_stacks.simulator.journal import JournalEvent
from talos_stacks.simulator.kubeadm.control_plane import KubeadmControlPlane
from talos_stacks.simulator.kubeadm.description import NodeSpec
from talos_stacks.simulator.kubeadm.kubespray import local_proxy
from talos_stacks.simulator.kubeadm.site import KubeadmEnvironment

_ROLE = "node-role.kubernetes.io/control-plane"


class KubeadmHost:
    """Implements the kubelet's ``Host`` protocol. ``control_plane`` is None on a worker."""

    has_pod_network = False
    """The CNI plugin comes from a DaemonSet."""

    def __init__(
        self, node: NodeSpec, lab_name: str, site: KubeadmEnvironment, control_plane: KubeadmControlPlane | None
    ) -> None:
        """``lab_name`` is the machine's name in the journal."""
        self.name, self.address = node.name, node.address
        self._lab_name, self._site, self._control_plane = lab_name, site, control_plane
        first = site.root(site.description.control_planes[0])
        self.authority = (first / "etc/kubernetes/pki/ca.crt").read_bytes()
        """The cluster CA, which a joining node reads from ``cluster-info``."""

    @property
    def token(self) -> str:
        """The token that was passed to ``kubeadm join``."""
        return self._site.token

    def servers(self) -> Sequence[tuple[str, int]]:
        """Return the local API server on a control plane node, then the cluster endpoint.

        A local proxy knows only the control plane nodes that the cluster started with.
        """
        if self._has_local_proxy:
            return [(node.address, KUBERNETES_API_PORT) for node in self._site.description.control_planes]
        host, _, port = self._site.description.endpoint.rpartition(":")
        return [(self.address, KUBERNETES_API_PORT), (host, int(port))] if self._control_plane else [(host, int(port))]

    def serves_api_locally(self, port: int) -> bool:
        """Return whether the API server or a local proxy listens at this port of 127.0.0.1."""
        return port == KUBERNETES_API_PORT and bool(self._control_plane or self._has_local_proxy)

    @property
    def _has_local_proxy(self) -> bool:
        return self._site.description.is_kubespray and not self._control_plane

    def server_name(self) -> str | None:
        """Return None: each server's certificate is verified against the host that the kubelet connects to."""
        return None

    def node(self) -> dict[str, Any]:
        """Return the Node, with what ``kubeadm init phase mark-control-plane`` sets on it."""
        labels = {"kubernetes.io/hostname": self.name, "kubernetes.io/os": "linux", "kubernetes.io/arch": "amd64"}
        if self._control_plane:
            labels |= {_ROLE: "", "node.kubernetes.io/exclude-from-external-load-balancers": ""}
        addresses = {"InternalIP": self.address, "Hostname": self.name}
        return {
            "apiVersion": "v1",
            "kind": "Node",
            "metadata": {"name": self.name, "labels": labels},
            "spec": {"taints": [{"key": _ROLE, "effect": "NoSchedule"}] if self._control_plane else []},
            "status": {
                "addresses": [{"type": kind, "address": value} for kind, value in addresses.items()],
                "nodeInfo": {"kubeletVersion": self._site.description.kubernetes, "osImage": "Ubuntu 24.04.2 LTS"},
            },
        }

    def static_pods(self) -> Iterator[dict[str, Any]]:
        """Yield the pods from the static pod manifests."""
        yield from (pod.manifest for pod in (self._control_plane.pods.values() if self._control_plane else ()))
        if self._has_local_proxy:
            yield local_proxy()

    async def label_node(self) -> None:
        """Add the role labels to a control plane Node."""
        if self._control_plane:
            labels = {"metadata": {"labels": self.node()["metadata"]["labels"]}}
            await self._control_plane.call(f"/api/v1/nodes/{self.name}", "PATCH", labels)

    def on_joined(self) -> None:
        """Record the join in the journal."""
        self.record(JournalEvent.KUBELET_JOINED)

    def record(self, event: JournalEvent) -> None:
        """Write an event of this machine to the journal."""
        self._site.simulation.journal.record(event, self._lab_name)
