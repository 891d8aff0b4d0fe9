"""Compare two machine configs of a node, and format their differences without any value that may be secret."""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from typing import Any

from talos_stacks.core.console.hints import address_hints
from talos_stacks.core.console.terminal import colorize
from talos_stacks.core.errors import CliError
from talos_stacks.engine.configs.rendered_configs import PreparedStack
from talos_stacks.findings import plural
from talos_stacks.machineconfig import diff
from talos_stacks.machineconfig.diff import Change, ComparableConfig
from talos_stacks.machineconfig.immutable_fields import ImmutableChange, immutable_changes
from talos_stacks.machineconfig.paths import kind_of, without_indexes
from talos_stacks.machineconfig.provenance.lookup import Cause
from talos_stacks.machineconfig.provenance.trace import MISSING
from talos_stacks.machineconfig.redaction import Redacted, secret_paths
from talos_stacks.machinery import ConfigError
from talos_stacks.topology import Node

_COLORS = {"removed": "red", "changed": "yellow", "added": "green"}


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
            kind = "removed" if self.only == "old" else "added"
            yield f"{node}: {colorize(f'{diff.SIGNS[kind]} the whole node', _COLORS[kind])}"
            return
        yield f"{colorize(node, 'bold')}: {plural(len(self.changes), 'difference')}"
        for change in self.changes:
            cause = self.cause(change)
            yield f"  {colorize(diff.format_change(change), _COLORS[change.kind])}" + (
                f"  {colorize(cause, 'dim')}" if cause else ""
            )
        for read_once in self.read_once:
            yield f"  {colorize(address_hints(f'! {read_once}'), 'yellow')}"

    def to_json(self) -> dict[str, Any]:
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
            "secret": any(map(diff.is_redacted, sides.values())),
            **{side: value for side, value in sides.items() if value is not MISSING and not diff.is_redacted(value)},
            **({"private": True} if any(diff.is_private(change, value) for value in sides.values()) else {}),
            "cause": self.cause(change) or None,
        }


def one_sided_nodes(stack: str, old: Mapping[str, object], new: Mapping[str, object]) -> Iterator[NodeDifference]:
    for name in sorted(old.keys() ^ new.keys()):
        yield NodeDifference(stack, name, only="old" if name in old else "new")


def rendered_side(prepared: PreparedStack, node: Node, text: str) -> ComparableConfig:
    """Prepare `text`, the machine config that was rendered for a node."""
    rendered = diff.parse_documents(text)
    if prepared.uses_placeholders:
        return diff.with_secret_paths(rendered, secret_paths(rendered, rendered))
    with_placeholders = prepared.with_placeholders(node)
    return diff.with_secret_paths(
        rendered, secret_paths(rendered, None if with_placeholders is None else diff.parse_documents(with_placeholders))
    )


def running_and_rendered(prepared: PreparedStack, node: Node, text: str) -> tuple[ComparableConfig, ComparableConfig]:
    """Prepare `text`, a node's running config, and the node's rendered config, in that order. Raises CliError."""
    try:
        return diff.comparable_pair(
            text,
            prepared.final(node),
            with_placeholders=prepared.with_placeholders(node),
            version=str(prepared.plan.topology.talos_of(node)),
            secrets=prepared.secret_values,
        )
    except ConfigError:
        raise CliError(f"{node.name}: cannot parse its running machine config") from None


def diff_node(stack: str, node: str, old: ComparableConfig, new: ComparableConfig, cause: Cause) -> NodeDifference:
    fields = immutable_changes(old.documents, new.documents)
    return NodeDifference(stack, node, diff.compare_for_display(old.redacted, new.redacted), fields=fields, cause=cause)


def is_real_change(change: Change, side: ComparableConfig) -> bool:
    """Return whether a change is real, rather than a secret that differs from its placeholder in `side`."""
    if isinstance(change.new, Redacted):
        title = dict(zip(side.redacted, side.documents, strict=True))[change.document]
        return (title, change.path) not in side.secret_paths
    secret_patterns = {(title if path else kind_of(title), without_indexes(path)) for title, path in side.secret_paths}
    key = (change.document if change.path else kind_of(change.document), without_indexes(change.path))
    return not (isinstance(change.old, Redacted) and key in secret_patterns)
