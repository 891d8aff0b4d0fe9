"""Prepare machine configs for comparison, each with a redacted copy that is safe to show."""

from dataclasses import dataclass, field

from talos_stacks.cli.difference import Cause, NodeDifference
from talos_stacks.cli.errors import CliError
from talos_stacks.cli.rendered_configs import Prepared
from talos_stacks.machineconfig.diff import Change, alike, compare, documents
from talos_stacks.machineconfig.immutable_fields import read_once
from talos_stacks.machineconfig.paths import Documents
from talos_stacks.machineconfig.redaction import Place, Redacted, general, kind_of, of_files, of_machine, secret_places
from talos_stacks.machinery import ConfigError
from talos_stacks.topology import Node


@dataclass(frozen=True)
class Compared:
    """One side of a comparison."""

    documents: Documents = field(repr=False)
    shown: Documents = field(repr=False)
    """The documents with their secrets redacted."""
    secret: frozenset[Place] = frozenset()
    """The locations of values that derive from a secret of the stack."""


def ours(prepared: Prepared, node: Node, text: str) -> Compared:
    """Prepare `text`, the machine config that was rendered for a node."""
    rendered = documents(text)
    if prepared.is_open:
        return from_places(rendered, secret_places(rendered, rendered))
    with_placeholders = prepared.without_secrets(node)
    return from_places(
        rendered, secret_places(rendered, None if with_placeholders is None else documents(with_placeholders))
    )


def from_places(rendered: Documents, places: frozenset[Place]) -> Compared:
    """Prepare a rendered machine config, given the locations of its secrets."""
    return Compared(rendered, of_files(rendered, places), places)


def against(prepared: Prepared, node: Node, text: str) -> tuple[Compared, Compared]:
    """Prepare `text`, a node's running config, and the node's rendered config, in that order. Raises CliError."""
    with_placeholders = prepared.without_secrets(node)
    texts = [text, prepared.final(node), *([] if with_placeholders is None else [with_placeholders])]
    try:
        live, rendered, *others = alike(texts, str(prepared.plan.topology.talos_of(node)))
    except ConfigError:
        raise CliError(f"{node.name}: cannot parse its running machine config") from None
    new = from_places(rendered, secret_places(rendered, others[0] if others else None))
    return Compared(live, of_machine(live, new.shown, prepared.known)), new


def difference(stack: str, node: str, old: Compared, new: Compared, cause: Cause) -> NodeDifference:
    """Compare two machine configs of a node."""
    fields = read_once(old.documents, new.documents)
    return NodeDifference(stack, node, compare(old.shown, new.shown), fields=fields, cause=cause)


def compares_no_secret(change: Change, side: Compared) -> bool:
    """Return whether a change is real, rather than a secret that differs from its placeholder in `side`."""
    if isinstance(change.new, Redacted):
        title = dict(zip(side.shown, side.documents, strict=True))[change.document]
        return (title, change.path) not in side.secret
    secret_patterns = {(title if path else kind_of(title), general(path)) for title, path in side.secret}
    place = (change.document if change.path else kind_of(change.document), general(change.path))
    return not (isinstance(change.old, Redacted) and place in secret_patterns)
