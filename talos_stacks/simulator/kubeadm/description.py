"""The specification of a kubeadm cluster, and the configuration that the real kubeadm reads for it."""

import json
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from talos_stacks.core.ports import KUBERNETES_API_PORT
from talos_stacks.machinery.releases.compatibility import KUBEADM_ETCD
from talos_stacks.machinery.releases.versions import Contract, read_version
from talos_stacks.simulator.tools import ETCD

API = "kubeadm.k8s.io/v1beta4"
PKI = "/etc/kubernetes/pki"
KUBESPRAY_PKI = "/etc/kubernetes/ssl"
GROUPS = ("system:bootstrappers:kubeadm:default-node-token", "system:bootstrappers:nodes")
"""Groups of the bootstrap token: kubeadm's default, and the one that Talos nodes need."""


@dataclass(frozen=True)
class NodeSpec:
    """One kubeadm node. ``name`` is the Node name; ``role`` is ``controlplane`` or ``worker``."""

    name: str
    address: str
    role: str

    @property
    def is_control_plane(self) -> bool:
        """Whether etcd and the API server run on it."""
        return self.role == "controlplane"


@dataclass(frozen=True)
class ClusterSpec:
    """A kubeadm cluster. ``endpoint`` is ``host:port``; ``overrides`` is the user's ClusterConfiguration, if any."""

    nodes: tuple[NodeSpec, ...]
    endpoint: str
    kubernetes: str
    pod_subnets: Sequence[str] = ()
    service_subnets: Sequence[str] = ()
    dns_domain: str = ""
    overrides: Mapping[str, Any] = field(default_factory=dict)

    @property
    def control_planes(self) -> list[NodeSpec]:
        """The control plane nodes. The first one initializes the cluster."""
        return [node for node in self.nodes if node.is_control_plane]

    @property
    def is_kubespray(self) -> bool:
        """Whether the cluster has Kubespray's layout, which its ``certificatesDir`` selects."""
        return self.overrides.get("certificatesDir") == KUBESPRAY_PKI

    @property
    def ca_folder(self) -> Path | None:
        """The folder with existing CAs and keys, if ``certificatesDir`` is not kubeadm's default."""
        directory = str(self.overrides.get("certificatesDir") or PKI)
        return None if directory in (PKI, KUBESPRAY_PKI) else Path(directory)

    def documents(self, node: NodeSpec, token: str, certificates: str = "") -> str:
        """Return kubeadm's configuration for one node, as YAML documents in JSON syntax.

        Without a user's ClusterConfiguration, the API server certificates include localhost, which Talos kubelets need.
        """
        networking = {
            "podSubnet": ",".join(self.pod_subnets) or "10.244.0.0/16",
            "serviceSubnet": ",".join(self.service_subnets) or "10.96.0.0/12",
            "dnsDomain": self.dns_domain or "cluster.local",
        }
        cluster = {
            "controlPlaneEndpoint": self.endpoint,
            "apiVersion": API,
            **(self.overrides or {"apiServer": {"certSANs": ["localhost", "127.0.0.1"]}}),
            "kind": "ClusterConfiguration",
            "kubernetesVersion": self.kubernetes,
            "certificatesDir": certificates or (KUBESPRAY_PKI if self.is_kubespray else PKI),
            "networking": networking | dict(self.overrides.get("networking") or {}),
            **self._etcd_override(),
        }
        socket = "unix:///run/containerd/containerd.sock"
        init = {
            "apiVersion": API,
            "kind": "InitConfiguration",
            "localAPIEndpoint": {"advertiseAddress": node.address, "bindPort": KUBERNETES_API_PORT},
            "nodeRegistration": {"name": node.name, "criSocket": socket},
            "bootstrapTokens": [{"token": token, "ttl": "0s", "groups": list(GROUPS)}],
        }
        return "\n---\n".join(map(json.dumps, (init, cluster)))

    def _etcd_override(self) -> dict[str, Any]:
        """Set the image tag of the etcd that the lab runs, if kubeadm would default to an older version."""
        version = read_version(self.kubernetes)
        default = KUBEADM_ETCD.get(version.contract) if version else None
        if default is None or default >= Contract(*ETCD.oldest[:2]):
            return {}
        local = (self.overrides.get("etcd") or {}).get("local") or {}
        return {"etcd": {"local": {"imageTag": f"{ETCD.version}-0", **local}}}
