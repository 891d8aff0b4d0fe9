"""What becomes of a rendering before it is kept: its namespace is written out, and secrets are marks."""

import base64
import binascii
import json
from collections.abc import Iterator, Sequence
from typing import Any

from talos_stacks.cli.manifests.objects import Document
from talos_stacks.findings import mark
from talos_stacks.machineconfig.placeholder import holds_placeholder, put_in
from talos_stacks.machinery.yaml.load import MappingNode, compose
from talos_stacks.topology.manifests import KUBERNETES, Chart

_CLUSTER = """
    APIService CSIDriver CSINode CertificateSigningRequest ClusterRole ClusterRoleBinding ClusterTrustBundle
    CustomResourceDefinition DeviceClass FlowSchema GatewayClass IngressClass MutatingAdmissionPolicy
    MutatingAdmissionPolicyBinding MutatingWebhookConfiguration Namespace Node PersistentVolume PriorityClass
    PriorityLevelConfiguration RuntimeClass StorageClass ValidatingAdmissionPolicy ValidatingAdmissionPolicyBinding
    ValidatingWebhookConfiguration VolumeAttachment VolumeAttributesClass VolumeSnapshotClass
    VolumeSnapshotContent"""
"""Kinds without a namespace."""


def kept(chart: Chart, rendering: Sequence[Document]) -> str:
    """Return the text that is kept: valid YAML, in which `<secret name>` stands for each secret, in quotes."""
    definitions = (each.value["spec"] for each in rendering if each.value["kind"] == "CustomResourceDefinition")
    own = {each["names"]["kind"] for each in definitions if each.get("scope") == "Cluster"}.union(_CLUSTER.split())
    marks = {name: mark(name) for name in chart.secrets}
    texts = [*_namespace(chart, rendering)]
    texts += (put_in(_in_namespace(_decoded(each), chart.namespace, own), marks) for each in rendering)
    return "---\n".join(f"{text.strip(chr(10))}\n" for text in texts)


def _namespace(chart: Chart, rendering: Sequence[Document]) -> Iterator[str]:
    """helm makes the namespace of a release by itself, and Talos makes what is in a manifest."""
    if chart.namespace in KUBERNETES or f"Namespace {chart.namespace}" in {each.name for each in rendering}:
        return
    level = {"pod-security.kubernetes.io/enforce": chart.pod_security} if chart.pod_security else {}
    metadata = {"name": chart.namespace, **({"labels": level} if level else {})}
    yield json.dumps({"apiVersion": "v1", "kind": "Namespace", "metadata": metadata}, indent=2)


def _in_namespace(text: str, namespace: str, without: set[str]) -> str:
    """Write the namespace into an object that has none: helm adds it when it installs, and nobody else does."""
    (root,) = compose(text)
    fields = {key.value: value for key, value in root.value} if isinstance(root, MappingNode) else {}
    metadata = fields.get("metadata")
    if not isinstance(metadata, MappingNode) or not metadata.value or fields["kind"].value in without:
        return text
    if any(key.value == "namespace" for key, _ in metadata.value):
        return text
    first = metadata.value[0][0].start_mark
    gap = ", " if metadata.flow_style else f"\n{' ' * first.column}"
    return f"{text[: first.index]}namespace: {json.dumps(namespace)}{gap}{text[first.index :]}"


def _decoded(document: Document) -> str:
    """A Secret whose chart has encoded a placeholder, with that as the text that it is."""
    data = document.value.get("data")
    if document.value.get("kind") != "Secret" or not isinstance(data, dict):
        return document.text
    found = {key: text for key, value in data.items() if holds_placeholder(text := _plain(value))}
    if not found:
        return document.text
    rest = {key: value for key, value in data.items() if key not in found}
    texts = {**(document.value.get("stringData") or {}), **found}
    others = {key: value for key, value in document.value.items() if key not in ("data", "stringData")}
    return json.dumps({**others, **({"data": rest} if rest else {}), "stringData": texts}, indent=2)


def _plain(value: Any) -> str:
    try:
        return base64.b64decode(str(value), validate=True).decode()
    except (binascii.Error, UnicodeDecodeError, ValueError):
        return ""
