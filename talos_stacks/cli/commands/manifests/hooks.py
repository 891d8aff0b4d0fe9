"""Decide what becomes of a chart's Helm hooks, and find what the chart lacks without them."""

import copy
import hashlib
import json
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from typing import Any

from talos_stacks.cli.commands.manifests.objects import ManifestObject
from talos_stacks.core.trees import walk
from talos_stacks.machineconfig.charts import SkippedHooks
from talos_stacks.topology.manifests import Chart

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
        """The skipped hooks that Helm would run for a new version."""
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
