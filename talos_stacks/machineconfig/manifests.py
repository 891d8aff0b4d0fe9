"""Turn a stack's charts and manifest folders into patches, or into the objects of ``manifests.bootstrapOnly``."""

import json
import re
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, field, replace
from typing import Any

from talos_stacks.findings import NOTHING, Finding, FindingsError, Location, nearest
from talos_stacks.machineconfig.charts import (
    chart_path,
    check_skipped_hooks,
    check_stale,
    markers_to_placeholders,
    without_header,
)
from talos_stacks.machineconfig.kubernetes_secrets import secret_objects, split_manifest
from talos_stacks.machineconfig.layers import MANIFESTS
from talos_stacks.machineconfig.model import Patch, project_path, redact_finding
from talos_stacks.machineconfig.placeholder import has_placeholder, resolve_patch_secrets
from talos_stacks.machineconfig.render import TemplateFile
from talos_stacks.machineconfig.sources import Sources, TotalSize
from talos_stacks.machineconfig.templates.environment import TemplateRenderError
from talos_stacks.topology import Topology
lazy from talos_stacks.clients.talos.machine_config import declared, parse_objects

SECRETS_SUFFIX = ".secrets"
"""Ends the name of the manifest that has the Secrets of another one."""
ObjectsByManifest = dict[str, list[dict[str, Any]]]
_HEADER = "cluster:\n  inlineManifests:\n    - name: {name}\n      contents: |2\n"
_NODE_VARIABLE_ERRORS = ("node is not defined", "facts is not defined")
_NO_NODE_VARIABLES = (
    "cannot use node or facts, because all control planes get the same manifests",
    "use the cluster variable instead",
)
_SEPARATOR = re.compile(r"^---\n", re.MULTILINE)
_SECRET = re.compile(r"^ *\"?kind\"?: \"?Secret\b", re.MULTILINE)
_INDENT = " " * 8


def bootstrap_objects(patches: Iterable[Patch], values: Mapping[str, str]) -> ObjectsByManifest:
    """Return the objects by manifest name. Secrets that are not in ``values`` stay placeholders.

    Raises FindingsError if a value breaks the YAML around it.
    """
    manifests: ObjectsByManifest = {}
    for patch in patches:
        for name, objects in _read(patch, values):
            manifests.setdefault(name, []).extend(objects)
    return manifests


def identity_of(item: Mapping[str, Any]) -> dict[str, Any]:
    """Return an object without anything but the fields that name it."""
    metadata = {key: item["metadata"][key] for key in ("name", "namespace") if item["metadata"].get(key)}
    return {"apiVersion": item.get("apiVersion"), "kind": item.get("kind"), "metadata": metadata}


def _check_identities(manifest: Patch) -> Iterator[Finding]:
    """Reject an object that only a secret names, because the state lists these objects to keep them from pruning."""
    if not manifest.secrets:
        return
    documents = manifest.text.split("\n---")
    is_opaque = any(has_placeholder(text) and parse_objects(text) == [] for text in documents)
    named = [item for item in parse_objects(manifest.text) or () if isinstance(item.get("metadata"), dict)]
    if is_opaque or any(has_placeholder(str(identity_of(item))) for item in named):
        message = "is in manifests.bootstrapOnly, but has a secret as a document, or in an object's kind or name"
        yield Finding(Location(manifest.file), message, "use secrets only for the values inside an object")


def _read(patch: Patch, values: Mapping[str, str]) -> Iterator[tuple[str, list[Any]]]:
    for name, text in declared(patch.text).manifests.items():
        if name.endswith(SECRETS_SUFFIX):
            yield name.removesuffix(SECRETS_SUFFIX), list(secret_objects([patch], values).values())
            continue
        objects = parse_objects(text) or []
        if values and patch.secrets:
            filled = parse_objects(declared(resolve_patch_secrets(patch, values).text).manifests[name])
            if filled is None or len(filled) != len(objects):
                message = "is no valid manifest with the real value of a secret"
                raise FindingsError([redact_finding(Finding(Location(patch.file), "", ""), message, [patch])])
            objects = filled
        yield name, objects


@dataclass
class ManifestPatches:
    """The inline manifest patches for the machine config, those with the Secrets that it must not have, and errors."""

    inline: list[Patch] = field(default_factory=list)
    secrets: list[Patch] = field(default_factory=list)
    bootstrap: list[Patch] = field(default_factory=list)
    """The manifests that belong to the bootstrap only, and their Secrets."""
    errors: list[Finding] = field(default_factory=list)
    warnings: list[Finding] = field(default_factory=list)


def build_manifest_patches(topology: Topology, sources: Sources, *, inline_secrets: bool) -> ManifestPatches:
    """Return an inline patch for each chart and each file in a manifest folder, and errors. Raises TotalSizeError."""
    patches = ManifestPatches()
    manifests = topology.manifests
    for name in manifests.charts:
        results = _chart_manifests(topology, sources, name, patches.warnings)
        _add(patches, results, inline_secrets=inline_secrets, is_bootstrap_only=name in manifests.bootstrap_only)
    total = TotalSize("the rendered manifests")
    for index, name in enumerate(manifests.folders):
        files = list(_folder_manifests(topology, sources, index, name, total))
        _add(patches, files, inline_secrets=inline_secrets, is_bootstrap_only=name in manifests.bootstrap_only)
    if inline_secrets and manifests.bootstrap_only:
        message = "needs the Cluster component, because these manifests are in no machine config"
        patches.errors.append(Finding.at(("manifests", "bootstrapOnly"), NOTHING, message, "use Cluster, or remove it"))
    return patches


def _add(
    patches: ManifestPatches,
    results: Iterable[tuple[str, Patch] | Finding],
    *,
    inline_secrets: bool,
    is_bootstrap_only: bool,
) -> None:
    for result in results:
        if isinstance(result, Finding):
            patches.errors.append(result)
            continue
        name, manifest = result
        others, secrets = (manifest, None) if inline_secrets else split_manifest(manifest)
        inline = [_as_inline_manifest(name, others)] if others else []
        withheld = [_as_inline_manifest(f"{name}{SECRETS_SUFFIX}", secrets)] if secrets else []
        if is_bootstrap_only:
            patches.bootstrap += [*inline, *withheld]
            patches.errors += _check_identities(manifest)
        else:
            patches.inline += inline
            patches.secrets += withheld


def _chart_manifests(
    topology: Topology, sources: Sources, name: str, warnings: list[Finding]
) -> Iterator[tuple[str, Patch] | Finding]:
    renderings = sources.own_files(f"{MANIFESTS}/{topology.name}")
    chart, source = topology.manifests.charts[name], chart_path(topology, name)
    try:
        text = sources.text(renderings[source]) if source in renderings else None
    except TemplateRenderError as error:
        yield Finding(Location(project_path(source), error.line), error.message, error.hint)
        return
    yield from check_stale(topology, name, text)
    if text is not None:
        warnings.extend(check_skipped_hooks(topology, name, text))
        for title, objects, lines in _split_off_secrets(name, text):
            yield title, Patch(source, markers_to_placeholders(objects, chart.secrets), chart.secrets, lines)


def _split_off_secrets(name: str, rendering: str) -> Iterator[tuple[str, str, tuple[int, ...]]]:
    """Yield the name, text and line map of a chart's manifests. Secrets get their own, so a preview shows the rest."""
    manifests: dict[str, tuple[list[str], list[int]]] = {}
    objects = without_header(rendering)
    line = rendering.count("\n") - objects.count("\n") + 1
    for document in _SEPARATOR.split(objects):
        texts, lines = manifests.setdefault(f"{name}-secrets" if _SECRET.search(document) else name, ([], []))
        texts.append(document)
        if lines:
            lines.append(line - 1)  # the separator before this document
        lines.extend(range(line, line + document.count("\n")))
        line += document.count("\n") + 1
    for title, (texts, lines) in manifests.items():
        yield title, "---\n".join(texts), (*lines, lines[-1])


def _folder_manifests(
    topology: Topology, sources: Sources, index: int, name: str, total: TotalSize
) -> Iterator[tuple[str, Patch] | Finding]:
    folder = f"{MANIFESTS}/{name}"
    yield from sources.findings_in(folder)
    if not sources.files(folder):
        yield Finding.at(("manifests", "folders", index), name, *_empty_folder_error(name, sources))
    for path, source in sources.files(folder):
        try:
            patch = TemplateFile(sources, path, source, topology.name).patch({"cluster": topology})
        except TemplateRenderError as error:
            uses_node = error.message.startswith(_NODE_VARIABLE_ERRORS)
            message, hint = _NO_NODE_VARIABLES if uses_node else (error.message, error.hint)
            yield Finding(Location(project_path(source), error.line), message, hint)
        else:
            total.add({source: len(patch.text)})
            yield f"{name}-{path.name.partition('.')[0]}", patch


def _empty_folder_error(name: str, sources: Sources) -> tuple[str, str]:
    folder = f"{MANIFESTS}/{name}"
    if disabled := sources.disabled_in(folder):
        files = ", ".join(map(project_path, disabled.values()))
        hint = f"delete {files}, or remove the entry"
        if any(map(sources.is_renamed_patch, disabled.values())):
            hint = f"remove .disabled from the name of {files}, or remove the entry"
        return "has no manifests: all of them are disabled", hint
    suggestion = nearest(name, set(sources.manifest_folders) - {name})
    hint = f'did you mean "{suggestion}"?' if suggestion else f"add YAML files to {project_path(folder)}/, or remove it"
    return f"has no manifests: {project_path(folder)}/ is empty or missing", hint


def _as_inline_manifest(name: str, patch: Patch) -> Patch:
    """Wrap the text in ``cluster.inlineManifests``, keeping the map to its source lines."""
    header, rows = _HEADER.format(name=json.dumps(name)), patch.text.split("\n")
    text = header + "\n".join(f"{_INDENT}{row}" if row else "" for row in rows)
    lines = (*([1] * header.count("\n")), *(patch.line(number) or 1 for number in range(1, len(rows) + 1)))
    return replace(patch, text=text, lines=lines)
