"""Minimal objects of a kubeadm cluster, and the findings of one preflight check about them."""

import base64
import json
import re
from dataclasses import dataclass, replace
from datetime import UTC, datetime, timedelta
from ipaddress import ip_address
from typing import Any

from cryptography import x509
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.serialization import Encoding

from talos_stacks.machinery.releases.compatibility import MIGRATION_TALOS
from talos_stacks.migration.kubeadm.objects import read_texts
from talos_stacks.migration.kubeadm.preflight import CHECKS, MigrationTarget, PreflightCluster
from talos_stacks.topology import load
from tests.migration.kubeadm.clusters import configuration

NOW = datetime(2026, 12, 1, tzinfo=UTC)
GROUPS = "system:bootstrappers:kubeadm:default-node-token,system:bootstrappers:nodes"


def node(name: str, address: str, *, control_plane: bool = True, **spec: Any) -> dict[str, Any]:
    labels = {"node-role.kubernetes.io/control-plane": ""} if control_plane else {}
    status = {"addresses": [{"type": "InternalIP", "address": address}], "nodeInfo": {"osImage": "Ubuntu"}}
    return {"kind": "Node", "metadata": {"name": name, "labels": labels}, "spec": spec, "status": status}


def etcd(version: str, *more: str) -> dict[str, Any]:
    container = {"name": "etcd", "image": f"registry.k8s.io/etcd:{version}", "command": ["etcd", *more]}
    return {"kind": "Pod", "metadata": {"labels": {"tier": "control-plane"}}, "spec": {"containers": [container]}}


def api_server(*more: str) -> dict[str, Any]:
    container = {"name": "kube-apiserver", "image": "a:v1.33.5", "command": ["kube-apiserver", *more]}
    annotations = {"kubeadm.kubernetes.io/kube-apiserver.advertise-address.endpoint": "10.0.0.11:6443"}
    metadata = {"labels": {"tier": "control-plane"}, "annotations": annotations}
    return {"kind": "Pod", "metadata": metadata, "spec": {"containers": [container]}}


def workload(kind: str = "DaemonSet", name: str = "agent", container: object = None, **pod: Any) -> dict[str, Any]:
    spec = {"template": {"metadata": {"labels": {"app": name}}, "spec": {"containers": [container or {}], **pod}}}
    return {"kind": kind, "metadata": {"namespace": "apps", "name": name}, "spec": spec}


def token(**changes: str) -> dict[str, Any]:
    data = {"token-id": "abcdef", "token-secret": "0123456789abcdef", "usage-bootstrap-authentication": "true"}
    data = {**data, "auth-extra-groups": GROUPS, **{key.replace("_", "-"): value for key, value in changes.items()}}
    encoded = {key: base64.b64encode(value.encode()).decode() for key, value in data.items()}
    metadata = {"namespace": "kube-system", "name": "bootstrap-token-abcdef"}
    return {"kind": "Secret", "type": "bootstrap.kubernetes.io/token", "metadata": metadata, "data": encoded}


def certificate(*names: str) -> str:
    """Return a certificate with these SANs."""
    key, name = ec.generate_private_key(ec.SECP256R1()), x509.Name([])
    builder = x509.CertificateBuilder(name, name, key.public_key(), 1, NOW, NOW + timedelta(days=1))
    values = [x509.IPAddress(ip_address(item)) if item[0].isdigit() else x509.DNSName(item) for item in names]
    signed = builder.add_extension(x509.SubjectAlternativeName(values), critical=False).sign(key, hashes.SHA256())
    return signed.public_bytes(Encoding.PEM).decode()


def evidence(name: str, **more: Any) -> dict[str, Any]:
    return {"kind": "NodeEvidence", "node": name, **more}


CP = node("cp-1", "10.0.0.11")
BUDGET: dict[str, Any] = {"kind": "PodDisruptionBudget", "metadata": {"namespace": "apps", "name": "db"}}


def inspected(*documents: object, stack: Any = None, target: Any = None, **changes: Any) -> PreflightCluster:
    """Return a minimal cluster with further documents. ``target`` has fields of the MigrationTarget."""
    texts = {
        f"{number}.yaml": item if isinstance(item, str) else json.dumps(item)
        for number, item in enumerate(documents, 1)
    }
    plan = MigrationTarget.of(load(stack), NOW) if stack else MigrationTarget(MIGRATION_TALOS, NOW)
    objects = read_texts({"kubeadm.yaml": configuration(**changes), **texts})
    return PreflightCluster(objects, replace(plan, **(target or {})))


def checked(check: str, *documents: object, **options: Any) -> list[str]:
    """Return each finding as ``SEVERITY@OBJECT TEXT``. The object is the one that a waiver names."""
    findings = CHECKS[check].run(inspected(*documents, **options))
    return [f"{finding.severity}@{finding.subject} {finding}" for finding in findings]


@dataclass(frozen=True, eq=False)
class Like:
    """Equals each text that starts with the pattern, in which ``*`` stands for anything."""

    pattern: str

    def __eq__(self, text: object) -> bool:
        return bool(re.match(".*".join(map(re.escape, self.pattern.split("*"))), str(text)))

    def __hash__(self) -> int:
        return 0


def like(*patterns: str) -> list[Like]:
    return [*map(Like, patterns)]
