"""What a kubeadm cluster is made from, as documents that the real kubeadm reads."""

import json
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from talos_stacks.compatibility import ETCD_OF_KUBEADM
from talos_stacks.simulator.tools import ETCD
from talos_stacks.versions import Contract, read_version

API = "kubeadm.k8s.io/v1beta4"
PKI = "/etc/kubernetes/pki"
GROUPS = ("system:bootstrappers:kubeadm:default-node-token", "system:bootstrappers:nodes")
"""Of the bootstrap token: kubeadm's own, and the one in which Talos looks for its machines."""


@dataclass(frozen=True)
class Part:
    """One old machine. ``name`` is its Node's; ``role`` is ``controlplane`` or ``worker``."""

    name: str
    address: str
    role: str

    @property
    def is_control_plane(self) -> bool:
        """Whether etcd and the API server run on it."""
        return self.role == "controlplane"


@dataclass(frozen=True)
class Description:
    """One cluster. ``endpoint`` is ``host:port``; ``given`` is a ClusterConfiguration of which everything counts."""

    parts: tuple[Part, ...]
    endpoint: str
    kubernetes: str
    pod_subnets: Sequence[str] = ()
    service_subnets: Sequence[str] = ()
    dns_domain: str = ""
    given: Mapping[str, Any] = field(default_factory=dict)

    @property
    def control_planes(self) -> list[Part]:
        """The machines with etcd, the first of which the cluster begins with."""
        return [part for part in self.parts if part.is_control_plane]

    @property
    def authorities(self) -> Path | None:
        """The folder with the cluster's CAs and keys, where the configuration names another one than kubeadm's own."""
        named = str(self.given.get("certificatesDir") or PKI)
        return None if named == PKI else Path(named)

    def documents(self, part: Part, token: str, certificates: str = PKI) -> str:
        """Return kubeadm's configuration on one machine: YAML documents that are JSON.

        Without a ClusterConfiguration its API servers are also known as localhost, which Talos's kubelets ask for.
        """
        networking = {
            "podSubnet": ",".join(self.pod_subnets) or "10.244.0.0/16",
            "serviceSubnet": ",".join(self.service_subnets) or "10.96.0.0/12",
            "dnsDomain": self.dns_domain or "cluster.local",
        }
        cluster = {
            "controlPlaneEndpoint": self.endpoint,
            "apiVersion": API,
            **(self.given or {"apiServer": {"certSANs": ["localhost", "127.0.0.1"]}}),
            "kind": "ClusterConfiguration",
            "kubernetesVersion": self.kubernetes,
            "certificatesDir": certificates,
            "networking": networking | dict(self.given.get("networking") or {}),
            **self._etcd(),
        }
        socket = "unix:///run/containerd/containerd.sock"
        init = {
            "apiVersion": API,
            "kind": "InitConfiguration",
            "localAPIEndpoint": {"advertiseAddress": part.address, "bindPort": 6443},
            "nodeRegistration": {"name": part.name, "criSocket": socket},
            "bootstrapTokens": [{"token": token, "ttl": "0s", "groups": list(GROUPS)}],
        }
        return "\n---\n".join(map(json.dumps, (init, cluster)))

    def _etcd(self) -> dict[str, Any]:
        """Name the etcd that the lab runs, where kubeadm would write the image of an older one into the manifest."""
        version = read_version(self.kubernetes)
        default = ETCD_OF_KUBEADM.get(version.contract) if version else None
        if default is None or default >= Contract(*ETCD.oldest[:2]):
            return {}
        local = (self.given.get("etcd") or {}).get("local") or {}
        return {"etcd": {"local": {"imageTag": f"{ETCD.version}-0", **local}}}
