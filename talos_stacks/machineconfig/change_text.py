"""Format a change between two redacted machine configs."""

from typing import Any

from talos_stacks.core.masking import mask
from talos_stacks.machineconfig.diff import Change
from talos_stacks.machineconfig.provenance.trace import MISSING
from talos_stacks.machineconfig.redaction import Redacted
from talos_stacks.machinery.yaml import emit

SIGNS = {"removed": "-", "changed": "~", "added": "+"}
_MAX_VALUE_LENGTH = 240


def format_change(change: Change) -> str:
    """Format a change as its sign, its path and the values that are safe to show."""
    return f"{SIGNS[change.kind]} {change.location}{_format_values(change)}"


def _format_values(change: Change) -> str:
    old, new = change.old, change.new
    if change.reordered and (is_redacted(old) or is_redacted(new)):
        return ": reordered"
    if isinstance(new, Redacted) and isinstance(old, Redacted):
        return f" {old if old.certain else new}: changed"
    if change.kind == "changed":
        return f": {'reordered, ' if change.reordered else ''}{_format_value(old)} -> {_format_value(new)}"
    value = new if old is MISSING else old
    return f" {value}" if isinstance(value, Redacted) else f": {_format_value(value)}"


def is_redacted(value: Any) -> bool:
    """Return whether a value, or an item of it, must not be shown."""
    return isinstance(value, Redacted) or (isinstance(value, list) and any(map(is_redacted, value)))


def _format_value(value: Any) -> str:
    if isinstance(value, Redacted):
        return str(value)
    if isinstance(value, str) and "\n" in value:
        return f"({len(value.splitlines())} lines of text)"
    text = mask(", ".join(map(str, value)) if isinstance(value, list) and value else emit.format_scalar(value, ""))
    return text if len(text) <= _MAX_VALUE_LENGTH else f"{text[:_MAX_VALUE_LENGTH]}..."
