"""What is compared: configurations as they are, and as they may be shown."""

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
    """One configuration."""

    documents: Documents = field(repr=False)
    shown: Documents = field(repr=False)
    """The same as it may be shown."""
    secret: frozenset[Place] = frozenset()
    """The places of what comes from a secret of the stack."""


def ours(prepared: Prepared, node: Node, text: str) -> Compared:
    """What a node would get, which is `text`."""
    made = documents(text)
    if prepared.is_open:
        return from_places(made, secret_places(made, made))
    without = prepared.without_secrets(node)
    return from_places(made, secret_places(made, None if without is None else documents(without)))


def from_places(made: Documents, places: frozenset[Place]) -> Compared:
    """A configuration from files, by the places of what comes from a secret."""
    return Compared(made, of_files(made, places), places)


def against(prepared: Prepared, node: Node, text: str) -> tuple[Compared, Compared]:
    """What a machine runs, and what it would get; raises CliError."""
    without = prepared.without_secrets(node)
    texts = [text, prepared.final(node), *([] if without is None else [without])]
    try:
        live, made, *others = alike(texts, str(prepared.plan.topology.talos_of(node)))
    except ConfigError:
        raise CliError(f"{node.name}: the configuration it runs with cannot be read") from None
    new = from_places(made, secret_places(made, others[0] if others else None))
    return Compared(live, of_machine(live, new.shown, prepared.known)), new


def difference(stack: str, node: str, old: Compared, new: Compared, cause: Cause) -> NodeDifference:
    """Compare two configurations of a node."""
    fields = read_once(old.documents, new.documents)
    return NodeDifference(stack, node, compare(old.shown, new.shown), fields=fields, cause=cause)


def compares_no_secret(change: Change, side: Compared) -> bool:
    """Whether a change says something where `side`, which is made with placeholders, holds no secret."""
    if isinstance(change.new, Redacted):
        title = dict(zip(side.shown, side.documents, strict=True))[change.document]
        return (title, change.path) not in side.secret
    among = {(title if path else kind_of(title), general(path)) for title, path in side.secret}
    place = (change.document if change.path else kind_of(change.document), general(change.path))
    return not (isinstance(change.old, Redacted) and place in among)
