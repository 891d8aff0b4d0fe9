"""Check that each patch is YAML in a form that Talos can read as a patch."""

import re
from collections.abc import Iterator
from functools import lru_cache

from talos_stacks.findings import Finding, Location, format_path
from talos_stacks.machineconfig.checks.node_patches import NodePatches, PatchPart
from talos_stacks.machineconfig.documents import parse
from talos_stacks.machineconfig.layers import MANIFESTS
from talos_stacks.machineconfig.model import Patch
from talos_stacks.machinery.errors import ConfigError
from talos_stacks.machinery.releases.talos_features import uses_hostname_document

_FRAGMENT_HINT = "write it as a strategic merge patch, such as machine: {install: {disk: /dev/vda}}"
_TEMPLATE = re.compile(r"\{\{[-+]?\s*(?:(?:secret|include)\s*\(|(?:node|cluster|facts)\.)|\{%[-+]?\s*(?:if|for|set)\b")
"""Matches template syntax: a secret or include call, a known variable, or a statement."""


def check_template_suffix(node_patches: NodePatches) -> Iterator[Finding]:
    """Reject template syntax in a file whose name does not end in .j2, because such a file is not rendered."""
    charts = f"{MANIFESTS}/{node_patches.topology.name}/"  # rendered charts may contain other template languages
    for patch in node_patches.patches:
        if patch.source.endswith(".j2") or patch.source.startswith(charts):
            continue
        for line, text in enumerate(patch.text.split("\n"), 1):
            if _TEMPLATE.search(text) and not text.lstrip().startswith("#"):
                name = patch.source.rpartition("/")[2]
                message = "contains template syntax, but only .j2 files are rendered"
                yield Finding(_location(node_patches, patch, line), message, f"rename it to {name}.j2")
                break


def check_yaml_syntax(node_patches: NodePatches) -> Iterator[Finding]:
    """Reject a patch that is not valid YAML."""
    for patch in node_patches.patches:
        try:
            parse(patch.text)
        except ConfigError as error:
            (problem,) = error.problems
            message = f"is not valid YAML: {problem.message}"
            yield Finding(_location(node_patches, patch, problem.line), message, "fix the syntax")


def check_duplicate_keys(node_patches: NodePatches) -> Iterator[Finding]:
    """Reject a map that has the same key twice, as Talos does."""
    for part in node_patches.parts:
        for entry, first in part.document.duplicate_keys:
            line = part.patch.line(first)
            message = f"duplicate key {format_path(entry.path)}, first set on line {line}"
            yield node_patches.finding(part, entry, message, "remove one of them")


def check_mapping(node_patches: NodePatches) -> Iterator[Finding]:
    """Reject a patch that has no document, or a document that is neither a mapping nor a JSON patch."""
    for patch in node_patches.patches:
        if is_empty(patch.text):
            hint = "remove the null; an empty patch is skipped"
            yield Finding(_location(node_patches, patch, None), "contains only null", hint)
    for part in node_patches.parts:
        if not part.document.is_mapping and not _is_json_patch(part):
            yield node_patches.finding(part, None, "is not a mapping", _FRAGMENT_HINT)


def check_json_patch(node_patches: NodePatches) -> Iterator[Finding]:
    """Reject a JSON patch from contract v1.12 on, because Talos cannot apply one to a multi-document config."""
    contract = node_patches.topology.versions.contract
    for part in node_patches.parts:
        if _is_json_patch(part) and uses_hostname_document(contract):
            message = (
                f"is a JSON patch, which Talos cannot apply to the multi-document configs of contract"
                f" {uses_hostname_document.contract} and later (using {contract})"
            )
            yield node_patches.finding(part, None, message, _FRAGMENT_HINT)


def check_kind_and_version(node_patches: NodePatches) -> Iterator[Finding]:
    """Reject a document that has only one of kind and apiVersion."""
    for part in node_patches.all_parts:
        kind, version = part.document.root.get("kind"), part.document.root.get("apiVersion")
        if kind is not None and version is None:
            message = f"{part.title} has no apiVersion"
            yield node_patches.finding(part, kind, message, "add apiVersion: v1alpha1")
        elif part.document.lacks_kind:
            hint = "add the document's kind"
            if part.document.root.get("machine") or part.document.root.get("cluster"):
                hint = "remove apiVersion, which a patch of machine or cluster does not have"
            yield node_patches.finding(part, version, "has an apiVersion but no kind", hint)


@lru_cache(maxsize=8192)
def is_empty(text: str) -> bool:
    """Return whether a text is valid YAML with no document in it."""
    try:
        return not parse(text)
    except ConfigError:
        return False


def _location(node_patches: NodePatches, patch: Patch, line: int | None) -> Location:
    return Location(patch.file, patch.line(line), nodes=(node_patches.node.name,))


def _is_json_patch(part: PatchPart) -> bool:
    items = part.document.root.items
    return bool(items) and all(item.get("op") is not None and item.get("path") is not None for item in items)
