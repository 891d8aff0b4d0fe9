"""Prepare machine configs for comparison, each with a redacted copy that is safe to show."""

from talos_stacks.cli.configs.difference import NodeDifference
from talos_stacks.cli.configs.rendered_configs import PreparedStack
from talos_stacks.core.errors import CliError
from talos_stacks.machineconfig.diff import (
    Change,
    ComparableConfig,
    comparable_pair,
    compare_for_display,
    parse_documents,
    with_secret_paths,
)
from talos_stacks.machineconfig.immutable_fields import immutable_changes
from talos_stacks.machineconfig.paths import kind_of, without_indexes
from talos_stacks.machineconfig.provenance.lookup import Cause
from talos_stacks.machineconfig.redaction import (
    Redacted,
    secret_paths,
)
from talos_stacks.machinery import ConfigError
from talos_stacks.topology import Node


def rendered_side(prepared: PreparedStack, node: Node, text: str) -> ComparableConfig:
    """Prepare `text`, the machine config that was rendered for a node."""
    rendered = parse_documents(text)
    if prepared.uses_placeholders:
        return with_secret_paths(rendered, secret_paths(rendered, rendered))
    with_placeholders = prepared.with_placeholders(node)
    return with_secret_paths(
        rendered, secret_paths(rendered, None if with_placeholders is None else parse_documents(with_placeholders))
    )


def running_and_rendered(prepared: PreparedStack, node: Node, text: str) -> tuple[ComparableConfig, ComparableConfig]:
    """Prepare `text`, a node's running config, and the node's rendered config, in that order. Raises CliError."""
    try:
        return comparable_pair(
            text,
            prepared.final(node),
            with_placeholders=prepared.with_placeholders(node),
            version=str(prepared.plan.topology.talos_of(node)),
            secrets=prepared.secret_values,
        )
    except ConfigError:
        raise CliError(f"{node.name}: cannot parse its running machine config") from None


def diff_node(stack: str, node: str, old: ComparableConfig, new: ComparableConfig, cause: Cause) -> NodeDifference:
    """Compare two machine configs of a node."""
    fields = immutable_changes(old.documents, new.documents)
    return NodeDifference(stack, node, compare_for_display(old.redacted, new.redacted), fields=fields, cause=cause)


def is_real_change(change: Change, side: ComparableConfig) -> bool:
    """Return whether a change is real, rather than a secret that differs from its placeholder in `side`."""
    if isinstance(change.new, Redacted):
        title = dict(zip(side.redacted, side.documents, strict=True))[change.document]
        return (title, change.path) not in side.secret_paths
    secret_patterns = {(title if path else kind_of(title), without_indexes(path)) for title, path in side.secret_paths}
    key = (change.document if change.path else kind_of(change.document), without_indexes(change.path))
    return not (isinstance(change.old, Redacted) and key in secret_patterns)
