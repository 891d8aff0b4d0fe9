"""Check for JSON patches that Talos can no longer apply, and show the strategic merge patch that replaces them."""

import json
import re
from collections.abc import Iterator

from talos_stacks.findings import Finding
from talos_stacks.machineconfig.checks.node_patches import NodePatches, PatchPart
from talos_stacks.machineconfig.contracts.patch_rewrite import RewriteOptions, as_plain, rewrite_patch
from talos_stacks.machineconfig.layers import ANY_ROLE_FOLDERS
from talos_stacks.machineconfig.model import Entry, parse
from talos_stacks.machinery.errors import ConfigError
from talos_stacks.machinery.releases.talos_features import uses_hostname_document
from talos_stacks.machinery.yaml.load import PLAIN, ScalarNode, SequenceNode

MERGE_PATCH_HINT = (
    "write it as a strategic merge patch, which deletes with $patch: delete; see docs/how-to/patches.md#merge-rules"
)
_MAX_HINT_LENGTH = 400


def check_json_patch(node_patches: NodePatches) -> Iterator[Finding]:
    """Reject a JSON patch from contract v1.12 on, because Talos cannot apply one to a multi-document config."""
    contract = node_patches.topology.versions.contract
    for part in node_patches.parts:
        if is_json_patch(part) and uses_hostname_document(contract):
            message = (
                f"is a JSON patch, which Talos cannot apply to the multi-document configs of contract"
                f" {uses_hostname_document.contract} and later (using {contract})"
            )
            yield node_patches.finding(part, None, message, _conversion_hint(node_patches, part))


def is_json_patch(part: PatchPart) -> bool:
    """Return whether a document is a list of JSON patch operations."""
    items = part.document.root.items
    return bool(items) and all(item.get("op") is not None and item.get("path") is not None for item in items)


def _conversion_hint(node_patches: NodePatches, part: PatchPart) -> str:
    """Show the strategic merge patch for a JSON patch, if there is a short one without secrets."""
    versions = node_patches.topology.versions
    options = RewriteOptions(
        versions.contract,
        reaches_workers=part.layer.startswith(ANY_ROLE_FOLDERS) or not node_patches.node.is_controlplane,
        keeps_deprecated=True,
        kept_parts=versions.without_defaults,
    )
    try:
        rewrite = rewrite_patch(part.patch.text, options)
        roots = [document.root for document in parse(as_plain(rewrite.template) or "")]
    except ConfigError:
        return MERGE_PATCH_HINT
    hint = f"write it as a strategic merge patch: {', then a line with ---, then '.join(map(_flow, roots))}"
    entries = (entry for root in roots for entry in root.walk() if entry.text)
    may_be_secret = any("\n" in entry.text or part.format_value(entry) != entry.text for entry in entries)
    is_exact = roots and not rewrite.manual and not any(map(_replaces_collection, part.document.root.items))
    return hint if is_exact and not may_be_secret and len(hint) <= _MAX_HINT_LENGTH else MERGE_PATCH_HINT


def _replaces_collection(operation: Entry) -> bool:
    """Return whether an operation replaces a list or a map, to which a merge would add."""
    action, value = operation.get("op"), operation.get("value")
    return bool(action and value and action.text == "replace" and not isinstance(value.node, ScalarNode))


def _flow(entry: Entry) -> str:
    """Format a value on one line."""
    if isinstance(entry.node, ScalarNode):
        return _flow_scalar(entry.text) if entry.node.tag == PLAIN else json.dumps(entry.text)
    if isinstance(entry.node, SequenceNode):
        return f"[{', '.join(map(_flow, entry.items))}]"
    return "{" + ", ".join(f"{_flow_scalar(str(child.path[-1]))}: {_flow(child)}" for child in entry.keys) + "}"


def _flow_scalar(text: str) -> str:
    return text if re.fullmatch(r"[\w$./+-]+", text) else json.dumps(text)
