"""Normalize a rendered chart for storage: make namespaces explicit, and turn secrets into placeholders."""

import base64
import binascii
import json
from collections.abc import Iterator, Sequence
from typing import Any

from talos_stacks.cli.commands.manifests.objects import ManifestObject
from talos_stacks.clients.talos.manifests import cluster_scoped_kinds
from talos_stacks.findings import secret_placeholder
from talos_stacks.machineconfig.placeholder import has_placeholder, substitute_secrets
from talos_stacks.machinery.yaml.load import MappingNode, compose
from talos_stacks.topology.manifests import BUILT_IN_NAMESPACES, Chart


def normalize_chart(chart: Chart, rendering: Sequence[ManifestObject]) -> str:
    """Return the text to store: valid YAML, with a quoted `<secret name>` for each secret."""
    cluster_scoped = cluster_scoped_kinds(document.value for document in rendering)
    placeholders = {name: secret_placeholder(name) for name in chart.secrets}
    texts = [*_missing_namespace(chart, rendering)]
    texts += (
        substitute_secrets(
            _add_namespace(_decode_placeholders(document), chart.namespace, cluster_scoped), placeholders
        )
        for document in rendering
    )
    return "---\n".join(f"{text.strip(chr(10))}\n" for text in texts)


def _missing_namespace(chart: Chart, rendering: Sequence[ManifestObject]) -> Iterator[str]:
    """Yield the release's Namespace if it is missing. Helm would create it, but Talos only applies the manifest."""
    if chart.namespace in BUILT_IN_NAMESPACES or f"Namespace {chart.namespace}" in {
        document.name for document in rendering
    }:
        return
    labels = {"pod-security.kubernetes.io/enforce": chart.pod_security} if chart.pod_security else {}
    metadata = {"name": chart.namespace, **({"labels": labels} if labels else {})}
    yield json.dumps({"apiVersion": "v1", "kind": "Namespace", "metadata": metadata}, indent=2)


def _add_namespace(text: str, namespace: str, cluster_scoped: set[str]) -> str:
    """Add the namespace to an object that has none. Helm does that on install, but Talos does not."""
    (root,) = compose(text)
    fields = {key.value: value for key, value in root.value} if isinstance(root, MappingNode) else {}
    metadata = fields.get("metadata")
    if not isinstance(metadata, MappingNode) or not metadata.value or fields["kind"].value in cluster_scoped:
        return text
    if any(key.value == "namespace" for key, _ in metadata.value):
        return text
    first = metadata.value[0][0].start_mark
    gap = ", " if metadata.flow_style else f"\n{' ' * first.column}"
    return f"{text[: first.index]}namespace: {json.dumps(namespace)}{gap}{text[first.index :]}"


def _decode_placeholders(document: ManifestObject) -> str:
    """Return a document's text, with a Secret's base64-encoded placeholders moved to `stringData`."""
    data = document.value.get("data")
    if document.value.get("kind") != "Secret" or not isinstance(data, dict):
        return document.text
    decoded = {key: text for key, value in data.items() if has_placeholder(text := _decode_base64(value))}
    if not decoded:
        return document.text
    rest = {key: value for key, value in data.items() if key not in decoded}
    texts = {**(document.value.get("stringData") or {}), **decoded}
    others = {key: value for key, value in document.value.items() if key not in ("data", "stringData")}
    return json.dumps({**others, **({"data": rest} if rest else {}), "stringData": texts}, indent=2)


def _decode_base64(value: Any) -> str:
    try:
        return base64.b64decode(str(value), validate=True).decode()
    except (binascii.Error, UnicodeDecodeError, ValueError):
        return ""
