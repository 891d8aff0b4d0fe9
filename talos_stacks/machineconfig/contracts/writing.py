"""Write the documents that replace fields of a patch, with the comments and the layout that the fields had."""

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any

from talos_stacks.findings import Path
from talos_stacks.machineconfig.contracts.conversion import Move, put_into
from talos_stacks.machineconfig.contracts.moves import Put
from talos_stacks.machineconfig.paths import leaves, value_at
from talos_stacks.machinery.documents import V1ALPHA1_KIND
from talos_stacks.machinery.values import get
from talos_stacks.machinery.yaml.editing import Comments, comments_of, dump_commented, excerpt_of

_TOP = ("apiVersion",)


@dataclass
class _Document:
    values: dict[str, Any]
    comments: dict[Path, Comments] = field(default_factory=dict)
    excerpts: set[Path] = field(default_factory=set)
    """The keys whose value is copied as text, with the comments in it."""

    def annotate(self, path: Path, *above: str, beside: str = "") -> None:
        old = self.comments.get(path, Comments())
        self.comments[path] = Comments((*old.above, *above), old.beside or beside)


def write_documents(text: str, values: Mapping[str, Any], moves: list[Move]) -> list[tuple[str, str]]:
    """Return the kind and the text of each document for moves out of ``text``, which has ``values``."""
    documents: dict[str, _Document] = {}
    puts = [(move.source, put) for move in moves for put in move.puts]
    for _, put in puts:
        head = {"apiVersion": V1ALPHA1_KIND, "kind": put.kind, **({"name": put.name} if put.name else {})}
        put_into(documents.setdefault(put.title, _Document(head)).values, put.key, put.value)
    for source, put in puts:
        document = documents[put.title]
        is_copy = put.below is not None and get(document.values, *put.key) == put.value
        if is_copy and (excerpt := excerpt_of(text, (*source, *(put.below or ())))):
            value_at(document.values, put.key[:-1])[put.key[-1]] = excerpt
            document.excerpts.add(put.key)
    for path, comments in comments_of(text).items():
        below = ((*path, *rest) for rest, _ in leaves(_value_or_none(values, path)))
        if all(any(_starts_with(leaf, move.source) for move in moves) for leaf in below):
            _move_comments(path, comments, puts, documents)
    return [(item.values["kind"], dump_commented(item.values, item.comments)) for item in documents.values()]


def _move_comments(path: Path, own: Comments, puts: list[tuple[Path, Put]], documents: Mapping[str, _Document]) -> None:
    """Attach the comments of a removed entry to its copy, or else to the nearest thing that replaces it."""
    for source, put in puts:
        if put.below is not None and _starts_with(path, origin := (*source, *put.below)):
            document, inner = documents[put.title], path[len(origin) :]
            if put.key not in document.excerpts:
                document.annotate((*put.key, *inner), *own.above, beside=own.beside)
            elif not inner:
                document.annotate(put.key, *own.above)
            return
    related = [(source, put) for source, put in puts if _starts_with(path, source) or _starts_with(source, path)]
    named = [put for source, put in related if _starts_with(path, source) and put.key and put.key[-1] in path[-2:]]
    if nearest := next(iter((*named, *(put for _, put in related))), None):
        documents[nearest.title].annotate(nearest.key if named else _TOP, *own.above, *filter(None, [own.beside]))


def _starts_with(path: Path, prefix: Path) -> bool:
    return path[: len(prefix)] == prefix


def _value_or_none(values: Mapping[str, Any], path: Path) -> Any:
    try:
        return value_at(values, path)
    except LookupError:
        return None
