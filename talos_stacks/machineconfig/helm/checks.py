"""Check a rendered chart for hooks, output that is not reproducible, floating image tags and lost secrets."""

import copy
import hashlib
import json
import re
from collections import defaultdict
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from typing import Any

from talos_stacks.core.trees import walk
from talos_stacks.findings import Finding, Location, Path, join_names, secret_placeholder
from talos_stacks.machineconfig.charts import SkippedHooks
from talos_stacks.machineconfig.helm.rendering import ManifestObject, differences
from talos_stacks.machineconfig.placeholder import has_encoded_placeholder
from talos_stacks.topology.manifests import Chart

_GENERATED_HINT = "set a fixed value in the chart's values, or generate it inside the cluster"
_CERTIFICATE_HOOK = "cronJob also needs `hooks: apply` on the chart before Cilium 1.19"
_HUBBLE = "hubble.tls.auto.method: cronJob or certmanager, or hubble.enabled: false"
_CILIUM_VALUES = {
    "cilium-ca": _HUBBLE,
    "hubble-": _HUBBLE,
    "clustermesh-": "clustermesh.apiserver.tls.auto.method: cronJob or certmanager",
}
"""The Cilium values that stop the chart from generating keys while rendering, by the prefix of the Secret's name."""


def chart_finding(name: str, message: str, hint: str, *keys: str) -> Finding:
    path: Path = ("manifests", "charts", name, *keys)
    return Finding(Location(path=path), message, hint)


def unreproducible_objects(name: str, first: list[ManifestObject], second: list[ManifestObject]) -> Iterator[Finding]:
    """Report each object that differs between two renderings. Only paths are shown, never values."""
    paths_by_object: defaultdict[str, list[str]] = defaultdict(list)
    for object_name, path in differences(first, second):
        paths_by_object[object_name].append(path)
    for object_name, paths in paths_by_object.items():
        where = f" at {join_names(paths, limit=4)}" if any(paths) else ""
        secret = re.sub(r"^Secret (?:.*/)?", "", object_name)
        setting = next((values for prefix, values in _CILIUM_VALUES.items() if secret.startswith(prefix)), "")
        hint = f"set {setting} in the chart's values; {_CERTIFICATE_HOOK}" if setting else _GENERATED_HINT
        yield chart_finding(name, f"{object_name} differs between renderings{where}", hint, "values")


def floating_images(name: str, rendering: Sequence[ManifestObject]) -> Iterator[Finding]:
    for document in rendering:
        for image in dict.fromkeys(document.floating_images):
            message = f"{document.name} runs {image}, which is not pinned"
            yield chart_finding(name, message, "give it a fixed tag", "values")


def skipped_upgrade_hooks(name: str, previous_version: str, hooks: Sequence[str]) -> Finding:
    """Return the warning for a new chart version, which Helm would install with hooks."""
    message = f"lacks the hooks that Helm would run to upgrade it from {previous_version}: {join_names(hooks, limit=6)}"
    hint = "read the chart's upgrade notes before `talos-stacks up`, because such a hook may migrate data or CRDs"
    return chart_finding(name, message, hint)


def lost_secrets(name: str, chart: Chart, text: str) -> Iterator[Finding]:
    """Report secrets that are missing from the rendering, or are encoded so that no value can be substituted."""
    for secret in sorted(chart.secrets):
        if secret_placeholder(secret) not in text:
            hint = "remove it, or point the chart at a Secret that you define in a manifests folder"
            message = f"uses the secret {secret}, but the chart ignores or transforms it"
            yield chart_finding(name, message, hint, "values")
    if has_encoded_placeholder(text):
        hint = "point the chart at a Secret that you define in a manifests folder"
        message = "encodes a secret together with other text, so its value cannot be substituted"
        yield chart_finding(name, message, hint, "values")


_INSTALL = frozenset(("pre-install", "post-install"))
_UPGRADE = frozenset(("pre-upgrade", "post-upgrade"))
_HOOK_ANNOTATIONS = "helm.sh/hook"
_RUNS_ONCE = ("Job", "Pod")
_MAX_STEM = 54
"""A Job's name becomes a label value, which has at most 63 characters."""
_SOURCES = {
    "secret": "Secret",
    "secretRef": "Secret",
    "secretKeyRef": "Secret",
    "configMap": "ConfigMap",
    "configMapRef": "ConfigMap",
    "configMapKeyRef": "ConfigMap",
}
"""The keys of a pod spec that refer to another object, with that object's kind."""


@dataclass
class SortedChart:
    """The objects to store, and the hooks that are left out."""

    kept: list[ManifestObject] = field(default_factory=list)
    skipped: list[ManifestObject] = field(default_factory=list)

    @property
    def upgrade_hooks(self) -> list[str]:
        return [hook.name for hook in self.skipped if _events(hook) & _UPGRADE]

    def losses(self, chart: Chart) -> SkippedHooks:
        """Return the skipped hooks that Helm would run to install the chart, and the objects that they may create."""
        hooks = tuple(hook.name for hook in self.skipped if _events(hook) & _INSTALL)
        if not hooks:
            return SkippedHooks()
        return SkippedHooks(hooks, tuple(dict.fromkeys(_undefined_objects(chart, self.kept))))


def sort_hooks(chart: Chart, rendering: Sequence[ManifestObject]) -> SortedChart:
    """Keep the install hooks if the chart asks for that. Other hooks never run: one may uninstall the application."""
    result = SortedChart()
    regular = {document.name for document in rendering if not document.hook}
    for document in rendering:
        if not document.hook:
            result.kept.append(document)
        elif document.name in regular:
            continue
        elif chart.hooks == "apply" and _events(document) & _INSTALL:
            result.kept.append(_as_regular_object(chart, document))
        else:
            result.skipped.append(document)
    return result


def _events(hook: ManifestObject) -> set[str]:
    return {event.strip().lower() for event in hook.hook.split(",")}


def _as_regular_object(chart: Chart, hook: ManifestObject) -> ManifestObject:
    value: dict[str, Any] = copy.deepcopy(dict(hook.value))
    metadata = value["metadata"]
    annotations = metadata.pop("annotations")
    if others := {key: text for key, text in annotations.items() if not key.startswith(_HOOK_ANNOTATIONS)}:
        metadata["annotations"] = others
    if value["kind"] == "Job" and isinstance(value.get("spec"), dict):
        value["spec"].pop("ttlSecondsAfterFinished", None)  # Talos would create the Job again whenever it is gone
    prefix = metadata.pop("generateName", "")
    if value["kind"] in _RUNS_ONCE or not metadata.get("name"):
        # The spec is immutable. With a new name, a changed hook runs again, and the old one is pruned.
        content = json.dumps([chart.version, hook.value], sort_keys=True, default=str)
        stem = str(metadata.get("name") or prefix)[:_MAX_STEM].rstrip("-.")
        metadata["name"] = f"{stem}-{hashlib.sha256(content.encode()).hexdigest()[:8]}"
    return ManifestObject(json.dumps(value, indent=2, default=str), value)


def _undefined_objects(chart: Chart, documents: Sequence[ManifestObject]) -> Iterator[str]:
    """Yield the Secrets, ConfigMaps and ServiceAccounts that pods need, and that the chart does not define."""
    defined = {("ServiceAccount", chart.namespace, "default"), ("ConfigMap", chart.namespace, "kube-root-ca.crt")}
    for document in documents:
        namespace = document.metadata.get("namespace") or chart.namespace
        defined.add((document.value["kind"], namespace, document.metadata.get("name", "")))
        if document.value["kind"] == "Certificate":  # cert-manager creates its Secret
            defined.add(("Secret", namespace, (document.value.get("spec") or {}).get("secretName", "")))
    for document in documents:
        namespace = document.metadata.get("namespace") or chart.namespace
        for kind, name in _required_objects(document):
            if (kind, namespace, name) not in defined:
                yield f"{kind} {namespace}/{name}"


def _required_objects(document: ManifestObject) -> Iterator[tuple[str, str]]:
    if document.value["kind"] == "CustomResourceDefinition":
        return
    for path, value in walk(document.value.get("spec")):
        key = str(path[-1]) if path else ""
        if key == "serviceAccountName" and value and isinstance(value, str):
            yield "ServiceAccount", value
        elif key in _SOURCES and isinstance(value, dict) and not value.get("optional"):
            name = value.get("secretName") or value.get("name")
            if isinstance(name, str):
                yield _SOURCES[key], name
