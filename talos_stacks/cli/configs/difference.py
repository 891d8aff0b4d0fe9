"""Format the differences between two machine configs of a node, without any value that may be secret."""

from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from functools import cache
from typing import Any

from talos_stacks.cli.output.terminal import colorize
from talos_stacks.findings import plural
from talos_stacks.machineconfig.diff import Change
from talos_stacks.machineconfig.immutable_fields import ImmutableChange
from talos_stacks.machineconfig.paths import format_config_path
from talos_stacks.machineconfig.provenance.trace import MISSING
from talos_stacks.machineconfig.redaction import Redacted
from talos_stacks.machinery.yaml import emit
from talos_stacks.masking import mask
from talos_stacks.pulumi_cli.hints import address_hints

_MAX_VALUE_LENGTH = 240
_SIGNS = {"removed": ("-", "red"), "changed": ("~", "yellow"), "added": ("+", "green")}
Cause = Callable[[Change], str]
"""A function that describes which file causes a change."""
OriginsTable = Mapping[str, Mapping[str, Sequence[str]]]
"""The content of origins.json: under `set` and `removed`, each path's origins, newest first."""


@dataclass(frozen=True)
class NodeDifference:
    """The differences for one node. `only` is `old` or `new` if the node exists on that side only."""

    stack: str
    node: str
    changes: tuple[Change, ...] = ()
    only: str = ""
    fields: tuple[ImmutableChange, ...] = ()
    """Changed fields that a running node or cluster does not read again."""
    cause: Cause = field(default=lambda change: "", repr=False)

    @property
    def differs(self) -> bool:
        """Whether there is any difference."""
        return bool(self.changes or self.only)

    @property
    def read_once(self) -> tuple[ImmutableChange, ...]:
        """The read-once fields that contain a reported change."""
        return tuple(
            field for field in self.fields if any(field.location.contains(change.location) for change in self.changes)
        )

    def lines(self, *, name_stack: bool = False) -> Iterator[str]:
        """Yield the differences as text. `name_stack` prefixes the node with its stack."""
        node = f"{self.stack}/{self.node}" if name_stack else self.node
        if self.only:
            sign, color = _SIGNS["removed" if self.only == "old" else "added"]
            yield f"{node}: {colorize(f'{sign} the whole node', color)}"
            return
        yield f"{colorize(node, 'bold')}: {plural(len(self.changes), 'difference')}"
        for change in self.changes:
            cause = self.cause(change)
            yield f"  {colorize(format_change(change), _SIGNS[change.kind][1])}" + (
                f"  {colorize(cause, 'dim')}" if cause else ""
            )
        for read_once in self.read_once:
            yield f"  {colorize(address_hints(f'! {read_once}'), 'yellow')}"

    def to_json(self) -> dict[str, Any]:
        """Return the differences as JSON data."""
        return {
            "stack": self.stack,
            "node": self.node,
            "only": self.only or None,
            "changes": [self._change_json(change) for change in self.changes],
            "readOnce": [
                {"path": str(read_once.location), "consequence": address_hints(read_once.consequence)}
                for read_once in self.read_once
            ],
        }

    def _change_json(self, change: Change) -> dict[str, Any]:
        sides = {"old": change.old, "new": change.new}
        return {
            "path": str(change.location),
            "kind": change.kind,
            "secret": any(map(_is_redacted, sides.values())),
            **{side: value for side, value in sides.items() if value is not MISSING and not _is_redacted(value)},
            "cause": self.cause(change) or None,
        }


def format_change(change: Change) -> str:
    """Format a change as its sign, its path and the values that are safe to show."""
    return f"{_SIGNS[change.kind][0]} {change.location}{_format_values(change)}"


def cause_finder(new: Callable[[], OriginsTable], old: Callable[[], OriginsTable] | None) -> Cause:
    """Return a function that finds a change's origin. Each side's origins table is built on first use."""
    after, before = cache(new), cache(old or dict)

    def cause(change: Change) -> str:
        if change.kind != "removed":
            return _newest_origin(after().get("set", {}), change)
        if deleted := after().get("removed", {}).get(format_config_path(change.document, change.path)):
            return deleted[0]
        old_origin = _newest_origin(before().get("set", {}), change)
        return f"was set by {old_origin}" if old_origin else "no file sets it"

    return cause


def _newest_origin(table: Mapping[str, Sequence[str]], change: Change) -> str:
    path = format_config_path(change.document, change.path)
    if path in table:
        return table[path][0]
    origins = [steps[0] for below, steps in table.items() if below.startswith((f"{path}[", f"{path}.", f"{path}:"))]
    if _is_redacted(change.old) or _is_redacted(change.new):
        origins.sort()  # The table has the order of the keys, so its first origin would tell where a secret key sorts.
    return origins[0] if origins else ""


def one_sided_nodes(stack: str, old: Mapping[str, object], new: Mapping[str, object]) -> Iterator[NodeDifference]:
    """Yield the nodes that exist on one side only."""
    for name in sorted(old.keys() ^ new.keys()):
        yield NodeDifference(stack, name, only="old" if name in old else "new")


def _format_values(change: Change) -> str:
    old, new = change.old, change.new
    if change.reordered and (_is_redacted(old) or _is_redacted(new)):
        return ": reordered"
    if isinstance(new, Redacted) and isinstance(old, Redacted):
        return f" {old if old.certain else new}: changed"
    if change.kind == "changed":
        return f": {'reordered, ' if change.reordered else ''}{_format_value(old)} -> {_format_value(new)}"
    value = new if old is MISSING else old
    return f" {value}" if isinstance(value, Redacted) else f": {_format_value(value)}"


def _is_redacted(value: Any) -> bool:
    return isinstance(value, Redacted) or (isinstance(value, list) and any(map(_is_redacted, value)))


def _format_value(value: Any) -> str:
    if isinstance(value, Redacted):
        return str(value)
    if isinstance(value, str) and "\n" in value:
        return f"({len(value.splitlines())} lines of text)"
    text = mask(", ".join(map(str, value)) if isinstance(value, list) and value else emit.format_scalar(value, ""))
    return text if len(text) <= _MAX_VALUE_LENGTH else f"{text[:_MAX_VALUE_LENGTH]}..."
