"""A healthy kubeadm cluster on OpenStack: three control plane nodes and six workers in three zones."""

import base64
import json
from datetime import UTC, datetime, timedelta
from ipaddress import ip_address
from typing import Any

from cryptography import x509
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.serialization import Encoding

from talos_stacks.migration.kubeadm.preflight.machines import BOOTSTRAP_TYPE, TOKEN_GROUPS
from tests.migration.kubeadm.clusters import configuration

ID = "8d1f3a50-7c46-4b0e-9d0e-0d6f5f0b7c"
"""An OpenStack ID without its last two digits."""
AUTH_URL = "https://cloud.example.net:5000/v3"
SERVICE = {
    "kind": "Service",
    "metadata": {"namespace": "shop", "name": "ingress"},
    "spec": {"type": "LoadBalancer", "ports": [{"port": 443, "nodePort": 30443}]},
}
_CONTROL_PLANE = "node-role.kubernetes.io/control-plane"
_PORTS = (2379, 2380, 6443, 10250)


def cloud_node(name: str, number: int, **labels: str) -> dict[str, Any]:
    """Return a Node as the cloud controller leaves it. ``number`` ends its address and its server's ID."""
    is_control_plane = name.startswith("master")
    labels = {
        "topology.kubernetes.io/region": "RegionOne",
        "topology.kubernetes.io/zone": f"zone-{number % 3}",
        "node.kubernetes.io/instance-type": "m1.large" if is_control_plane else "m1.xlarge",
        **({_CONTROL_PLANE: ""} if is_control_plane else {}),
        **labels,
    }
    taints = [{"key": _CONTROL_PLANE, "effect": "NoSchedule"}] if is_control_plane else []
    return {
        "kind": "Node",
        "metadata": {"name": name, "labels": labels},
        "spec": {"providerID": f"openstack:///{ID}{number}", "taints": taints},
        "status": {"addresses": [{"type": "InternalIP", "address": f"10.30.0.{number}"}], "capacity": {"pods": "110"}},
    }


def openstack_cluster(etcd_flag: str = "--snapshot-count=10000") -> dict[str, str]:
    """Return what the API serves and the evidence, by file name. ADDRESS in the flag stands for each member's."""
    masters = {f"master-{number}": 10 + number for number in (1, 2, 3)}
    machines = masters | {f"node-{number}": 20 + number for number in range(1, 7)}
    objects: list[dict[str, Any]] = [cloud_node(name, number) for name, number in machines.items()]
    objects += (_etcd(name, etcd_flag.replace("ADDRESS", f"10.30.0.{number}")) for name, number in masters.items())
    cloud_conf = f'[Global]\nauth-url="{AUTH_URL}"\napplication-credential-secret=hush\n'
    token = {
        "token-id": "abcdef",
        "usage-bootstrap-authentication": "true",
        "auth-extra-groups": ",".join(TOKEN_GROUPS),
    }
    objects += [
        SERVICE,
        {"kind": "Secret", "data": {"cloud.conf": base64.b64encode(cloud_conf.encode()).decode()}},
        {"kind": "Secret", "type": BOOTSTRAP_TYPE, "stringData": token},
        *({"kind": f"{kind}List"} for kind in ("DaemonSet", "PodDisruptionBudget", "PersistentVolume")),
    ]
    reaches = {f"10.30.0.{number}:{port}": "open" for number in (*machines.values(), 30) for port in _PORTS}
    evidence = [
        {"kind": "NodeEvidence", "node": name, "synchronized": "yes", "reaches": reaches, "certificate": _served(name)}
        for name in masters
    ]
    evidence.append({"kind": "NodeEvidence", "node": "workstation", "reaches": reaches})
    return {
        "kubeadm.yaml": configuration(kubernetesVersion="v1.34.3", apiServer__certSANs=["localhost", "127.0.0.1"]),
        "cluster.yaml": "\n---\n".join(map(json.dumps, objects)),
        "evidence/all.yaml": "\n---\n".join(map(json.dumps, evidence)),
    }


def _etcd(node: str, flag: str) -> dict[str, Any]:
    container = {"name": "etcd", "image": "registry.k8s.io/etcd:3.6.5-0", "command": ["etcd", flag]}
    metadata = {"name": f"etcd-{node}", "labels": {"tier": "control-plane"}}
    return {"kind": "Pod", "metadata": metadata, "spec": {"containers": [container]}}


def _served(node: str) -> str:
    key, name, now = ec.generate_private_key(ec.SECP256R1()), x509.Name([]), datetime.now(UTC)
    builder = x509.CertificateBuilder(name, name, key.public_key(), 1, now, now + timedelta(days=1))
    names = [*map(x509.DNSName, (node, "kubernetes.default.svc", "localhost")), x509.IPAddress(ip_address("127.0.0.1"))]
    signed = builder.add_extension(x509.SubjectAlternativeName(names), critical=False).sign(key, hashes.SHA256())
    return signed.public_bytes(Encoding.PEM).decode()
