"""A machine of a kubeadm cluster as it shows itself to its kubelet."""

from collections.abc import Iterator, Sequence
from typing import Any

from talos_stacks.simulator.kubeadm.control_plane import KubeadmControlPlane
from talos_stacks.simulator.kubeadm.description import Part
from talos_stacks.simulator.kubeadm.site import Site
from talos_stacks.simulator.machine.kubernetes.files import API_PORT

_ROLE = "node-role.kubernetes.io/control-plane"


class KubeadmHost:
    """One machine; ``plane`` is None on a worker."""

    def __init__(self, part: Part, lab_name: str, site: Site, plane: KubeadmControlPlane | None) -> None:
        """Remember where to look; ``lab_name`` is what the journal calls the machine."""
        self._part, self._lab_name, self._site, self._plane = part, lab_name, site, plane
        first = site.root(site.description.control_planes[0])
        self._authority = (first / "etc/kubernetes/pki/ca.crt").read_bytes()

    @property
    def name(self) -> str:
        """The Node's name."""
        return self._part.name

    @property
    def address(self) -> str:
        """The Node's address."""
        return self._part.address

    @property
    def authority(self) -> bytes:
        """The cluster's, as a joining machine finds it in ``cluster-info``."""
        return self._authority

    @property
    def token(self) -> str:
        """The token that ``kubeadm join`` was given."""
        return self._site.token

    @property
    def ready(self) -> bool:
        """Not by itself: the network plugin is a DaemonSet."""
        return False

    def servers(self) -> Sequence[tuple[str, int]]:
        """Return its own API server on a control plane, then the endpoint."""
        host, _, port = self._site.description.endpoint.rpartition(":")
        return [(self.address, API_PORT), (host, int(port))] if self._plane else [(host, int(port))]

    def known_as(self) -> str | None:
        """Each server has the name that it is asked under."""
        return None

    def node(self) -> dict[str, Any]:
        """Return the Node, with what ``kubeadm init phase mark-control-plane`` sets on it."""
        labels = {"kubernetes.io/hostname": self.name, "kubernetes.io/os": "linux", "kubernetes.io/arch": "amd64"}
        if self._plane:
            labels |= {_ROLE: "", "node.kubernetes.io/exclude-from-external-load-balancers": ""}
        addresses = {"InternalIP": self.address, "Hostname": self.name}
        return {
            "apiVersion": "v1",
            "kind": "Node",
            "metadata": {"name": self.name, "labels": labels},
            "spec": {"taints": [{"key": _ROLE, "effect": "NoSchedule"}] if self._plane else []},
            "status": {
                "addresses": [{"type": kind, "address": value} for kind, value in addresses.items()],
                "nodeInfo": {"kubeletVersion": self._site.description.kubernetes, "osImage": "Ubuntu 24.04.2 LTS"},
            },
        }

    def static_pods(self) -> Iterator[dict[str, Any]]:
        """Yield those of the manifests."""
        yield from (pod.manifest for pod in (self._plane.pods.values() if self._plane else ()))

    async def mark(self) -> None:
        """Label the Node of a control plane."""
        if self._plane:
            labels = {"metadata": {"labels": self.node()["metadata"]["labels"]}}
            await self._plane.call(f"/api/v1/nodes/{self.name}", "PATCH", labels)

    def joined(self) -> None:
        """Note it."""
        self._site.world.journal.record("kubelet-joined", self._lab_name)
