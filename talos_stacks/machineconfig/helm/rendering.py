"""Render a chart with Helm, and normalize its objects for storage. Helm only receives placeholders, never a secret."""

import base64
import hashlib
import json
import os
import re
import subprocess
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from functools import cached_property
from pathlib import Path
from typing import Any

from talos_stacks.clients.talos.machine_config import cluster_scoped_kinds
from talos_stacks.findings import secret_placeholder
from talos_stacks.machineconfig.charts import with_placeholders
from talos_stacks.machineconfig.paths import MAIN, format_config_path, leaves
from talos_stacks.machineconfig.placeholder import has_placeholder, substitute_secrets, with_markers
from talos_stacks.machinery import ConfigError
from talos_stacks.machinery.releases.versions import ImageRef
from talos_stacks.machinery.yaml.load import MappingNode, compose, load
from talos_stacks.topology import Topology
from talos_stacks.topology.manifests import BUILT_IN_NAMESPACES, Chart

TIME_ZONES = ("Etc/GMT+12", "Pacific/Kiritimati")
"""Two time zones that never share a date, so that a date in a chart differs between two renderings."""


class HelmError(Exception):
    """Helm failed. The message is its stderr."""


@dataclass(frozen=True)
class Helm:
    """The Helm executable, and a scratch folder for its downloads, cache and values."""

    program: Path
    folder: Path

    def pull(self, name: str, chart: Chart) -> Path:
        destination = self.folder / name
        destination.mkdir()
        if chart.repository.startswith("oci:"):
            source = [f"{chart.repository}/{chart.chart or name}"]
        else:
            source = [chart.chart or name, "--repo", chart.repository]
        self._run("pull", *source, "--version", chart.version, "--destination", str(destination))
        (archive,) = destination.glob("*.tgz")
        return archive

    def render(self, archive: Path, name: str, topology: Topology, time_zone: str) -> str:
        """Render a chart as a new release, without contacting a cluster."""
        chart = topology.manifests.charts[name]
        values = archive.with_name("values.json")
        values.write_text(json.dumps(with_placeholders(chart.values), default=str), encoding="utf-8")
        api_flags = [f"--api-versions={api_version}" for api_version in chart.api_versions]
        version = f"{topology.versions.kubernetes.contract}.0"  # a Kubernetes patch release does not change manifests
        flags = ["--namespace", chart.namespace, "--values", str(values), "--kube-version", version, *api_flags]
        return self._run("template", name, str(archive), "--include-crds", "--skip-tests", *flags, time_zone=time_zone)

    def _run(self, *arguments: str, time_zone: str = "UTC") -> str:
        environment = os.environ | {"HELM_CACHE_HOME": str(self.folder / "cache"), "TZ": time_zone}
        result = subprocess.run(
            [self.program, *arguments], env=environment, capture_output=True, text=True, encoding="utf-8", check=False
        )
        if result.returncode:
            raise HelmError(with_markers(" ".join(result.stderr.split())).removeprefix("Error: "))
        return result.stdout


def digest_of(archive: Path) -> str:
    return f"sha256:{hashlib.sha256(archive.read_bytes()).hexdigest()}"


_SEPARATOR = re.compile(r"^---(?:[ \t].*)?$\n?", re.MULTILINE)
_HOOK = "helm.sh/hook"
_CONTAINERS = re.compile(r"(?:^|\.)(?:initContainers|containers|ephemeralContainers)\[[0-9]+\]\.image$")


@dataclass(frozen=True)
class ManifestObject:
    """One Kubernetes object, as text and parsed."""

    text: str = field(repr=False)
    value: Mapping[str, Any] = field(repr=False)

    @property
    def metadata(self) -> Mapping[str, Any]:
        return self.value.get("metadata") or {}

    @property
    def name(self) -> str:
        """The name for messages, such as `Secret kube-system/cilium-ca`."""
        parts = (str(self.metadata[key]) for key in ("namespace", "name") if self.metadata.get(key))
        return f"{self.value.get('kind')} {'/'.join(parts)}"

    @property
    def hook(self) -> str:
        """The object's Helm hook, such as `pre-install`. Empty for a regular object of the release."""
        return str((self.metadata.get("annotations") or {}).get(_HOOK, ""))

    @cached_property
    def leaves(self) -> dict[str, Any]:
        return {format_config_path(MAIN, path): value for path, value in leaves(self.value)}

    @property
    def floating_images(self) -> Iterator[str]:
        for path, value in self.leaves.items():
            if _CONTAINERS.search(path) and not _is_pinned(ImageRef.parse(str(value))):
                yield str(value)


def _is_pinned(image: ImageRef) -> bool:
    return bool(image.digest) or image.tag not in ("", "latest")


def parse_documents(rendering: str) -> list[ManifestObject]:
    """Return the objects in a rendering. Raises machinery.ConfigError for invalid YAML."""
    parsed = [(text, value) for text in _SEPARATOR.split(rendering) for value in load(text) if value]
    return [document for text, value in parsed for document in _flatten(text, value)]


def _flatten(text: str, value: Any) -> Iterator[ManifestObject]:
    """Yield an object, or each item of a List, because namespaces are added to single objects."""
    if not isinstance(value, dict) or not value.get("kind"):
        raise ConfigError("a document has no kind")
    if str(value["kind"]).endswith("List") and isinstance(value.get("items"), list):
        for item in value["items"]:
            yield from _flatten(json.dumps(item, indent=2), item)
    else:
        yield ManifestObject(text, value)


def differences(first: list[ManifestObject], second: list[ManifestObject]) -> Iterator[tuple[str, str]]:
    """Yield the object and path of each difference. Values are omitted, because they are often private keys."""
    ours, theirs = ({document.name: document.leaves for document in side} for side in (first, second))
    for name in dict.fromkeys((*ours, *theirs)):
        if name not in ours or name not in theirs:
            yield name, ""
            continue
        for path in dict.fromkeys((*ours[name], *theirs[name])):
            if ours[name].get(path, ...) != theirs[name].get(path, ...):
                yield name, path


def normalize_chart(chart: Chart, rendering: Sequence[ManifestObject]) -> str:
    """Return the text to store: valid YAML, with a quoted `<secret name>` for each secret."""
    cluster_scoped = cluster_scoped_kinds(document.value for document in rendering)
    placeholders = {name: secret_placeholder(name) for name in chart.secrets}
    texts = [*_missing_namespace(chart, rendering)]
    for document in rendering:
        text = _add_namespace(_decode_placeholders(document), chart.namespace, cluster_scoped)
        texts.append(substitute_secrets(text, placeholders))
    return "---\n".join(f"{text.strip(chr(10))}\n" for text in texts)


def _missing_namespace(chart: Chart, rendering: Sequence[ManifestObject]) -> Iterator[str]:
    """Yield the release's Namespace if it is missing. Helm would create it, but Talos only applies the manifest."""
    is_defined = any(document.name == f"Namespace {chart.namespace}" for document in rendering)
    if is_defined or chart.namespace in BUILT_IN_NAMESPACES:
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
    except ValueError:
        return ""
