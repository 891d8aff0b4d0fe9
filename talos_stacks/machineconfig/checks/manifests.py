"""Check inline manifests, which Talos does not parse until it applies them to the running cluster."""

from collections.abc import Iterator
from dataclasses import replace
from functools import lru_cache

from talos_stacks.findings import Finding
from talos_stacks.machineconfig.checks.node_patches import NodePatches, PatchPart
from talos_stacks.machineconfig.final_config import FinalConfig
from talos_stacks.machineconfig.kubernetes_secrets import has_secret, listed_objects
from talos_stacks.machineconfig.model import Entry, parse
from talos_stacks.machineconfig.placeholder import has_placeholder
from talos_stacks.machinery.errors import ConfigError
from talos_stacks.machinery.yaml.load import ScalarNode

READABLE_SECRET = "talos-access-secret"  # noqa: S105 - a check id
_REQUIRED_KEYS = (("apiVersion",), ("kind",), ("metadata", "name"))


def check_inline_manifests(node_patches: NodePatches) -> Iterator[Finding]:
    """Reject an inline manifest that is not YAML, or that has an object without apiVersion, kind or name."""
    for part, name, text in inline_manifests(node_patches):
        for line, message, hint in _manifest_errors(text.text):
            is_block = isinstance(text.node, ScalarNode) and text.node.style in ("|", ">")
            location = replace(text, line=text.line + line) if is_block else text
            yield node_patches.finding(
                part, location, f"manifest {part.format_value(name)} {message}", hint, called=name
            )


def check_exposed_secrets(final: FinalConfig) -> Iterator[Finding]:
    """Reject a secret in an inline manifest if `talosAccess` is set, because `os:reader` can read manifests."""
    if not (final.topology.talos_access and final.node.is_controlplane):
        return
    node_patches = NodePatches(final.topology, final.node, [patch for patch in final.patches if not patch.is_withheld])
    for part, name, text in inline_manifests(node_patches):
        if has_placeholder(text.text) or has_secret(text.text):
            message = f"manifest {part.format_value(name)} has a secret that os:reader and os:operator can read"
            hint = "move it to a Secret of its own in a manifest folder (docs/how-to/manifests.md#secrets)"
            yield node_patches.finding(part, text, message, hint, called=name)


def inline_manifests(node_patches: NodePatches) -> Iterator[tuple[PatchPart, Entry, Entry]]:
    """Yield the document, the name and the text of each inline manifest."""
    manifests = [
        (part, item, "contents")
        for part, entries in node_patches.fields("cluster", "inlineManifests")
        for item in entries.retained_items
    ]
    manifests += [(part, part.document.root, "manifest") for part in node_patches.of_kind("KubeInlineManifestConfig")]
    for part, entry, key in manifests:
        name, text = entry.get("name"), entry.get(key)
        if name is not None and text is not None:
            yield part, name, text


@lru_cache(maxsize=512)
def _manifest_errors(text: str) -> tuple[tuple[int, str, str], ...]:
    try:
        documents = parse(text)
    except ConfigError as error:
        (problem,) = error.problems
        return ((problem.line or 1, f"is not valid YAML: {problem.message}", "fix the syntax"),)
    roots = (document.root for document in documents if not _is_opaque(document.root))
    return tuple(error for root in roots for entry in listed_objects(root) for error in _missing_keys(entry))


def _is_opaque(root: Entry) -> bool:
    """Return whether a document is entirely a secret, or is empty, which Talos skips."""
    return (isinstance(root.node, ScalarNode) and has_placeholder(root.text)) or not (root.text or root.keys)


def _missing_keys(entry: Entry) -> Iterator[tuple[int, str, str]]:
    missing = [".".join(path) for path in _REQUIRED_KEYS if (value := entry.get(*path)) is None or not value.text]
    if missing:
        message = f"contains an invalid Kubernetes object: missing {' and '.join(missing)}"
        yield entry.line, message, "write it as you would for `kubectl apply`"
