"""Compute the origin of every value in a node's config: the files and lines that set it, in order."""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import partial
from typing import Any

from talos_stacks.machineconfig.model import Patch
from talos_stacks.machineconfig.paths import Path, leaves, title_of, value_at
from talos_stacks.machineconfig.provenance.trace import MISSING, Cursor, History, Origin, Trace, ValueEvent, ValueEvents
from talos_stacks.machinery import GenerateArgs
from talos_stacks.machinery.deletions import Deletion, extract_deletions
from talos_stacks.machinery.documents import V1ALPHA1_KIND, Document, top_level_value
from talos_stacks.machinery.generate import unpatched_documents
from talos_stacks.machinery.patches import Patch as ParsedPatch
from talos_stacks.machinery.patches import apply_patches, read_patch
from talos_stacks.machinery.structure import is_named
from talos_stacks.machinery.yaml.load import MappingNode, Node, SequenceNode, compose, line

_Id = tuple[str, str]
_NO_ORIGINS: Mapping[Path, Origin] = {}


@dataclass(frozen=True)
class Origins:
    """The final config of one node, with the history of each value."""

    documents: Mapping[str, Any] = field(repr=False)
    """The config's values as Talos writes them, by document title."""
    removed: tuple[tuple[str, Path, ValueEvents], ...] = field(repr=False)
    """The title, path and steps of each value that was deleted and not set again. The deletion is the last step."""
    base: Origin
    """The origin of values that no patch changed."""
    _histories: Mapping[str, History] = field(repr=False)

    def steps(self, title: str, path: Path) -> ValueEvents:
        """Return the history of one scalar, empty map or empty list. The last step determines the value.

        Raises LookupError if the value does not exist.
        """
        value = value_at(self.documents[title], path)
        history = self._histories.get(title)
        for part in path:
            if history is None:
                break
            inside = isinstance(part, int) and part < len(history.items)
            history = history.items[int(part)] if inside else history.keys.get(str(part))
        # Talos writes some unset keys as an empty list.
        return history.steps if history is not None and history.steps else (ValueEvent(self.base, value),)

    def origin(self, title: str, path: Path) -> Origin | None:
        """Return what set or deleted a value, or None. For a map or list, use its first value."""
        try:
            below = next(leaves(value_at(self.documents[title], path)))[0]
            return self.steps(title, (*path, *below))[-1].origin
        except LookupError:
            deletions = [
                steps
                for document, removed_path, steps in self.removed
                if document == title and removed_path[: len(path)] == path
            ]
            return deletions[-1][-1].origin if deletions else None

    def all(self) -> Iterator[tuple[str, Path, Any, ValueEvents]]:
        """Yield every value with its title, path and steps."""
        for title, values in self.documents.items():
            for path, value in leaves(values):
                yield title, path, value, self.steps(title, path)


def trace_origins(
    args: GenerateArgs, patches: Sequence[Patch], base_origins: Mapping[Path, Origin] = _NO_ORIGINS
) -> Origins:
    """Apply ``patches`` to the base config for ``args``, and record each step. The patches in ``args`` are ignored.

    ``base_origins`` overrides the origin of base values at some paths of the main document. Raises ConfigError if Talos
    would reject a patch.
    """
    return _Replay(args, base_origins).run(patches)


class _Replay:
    """Applies patches one step at a time, tracking the documents and their histories."""

    def __init__(self, args: GenerateArgs, base_origins: Mapping[Path, Origin]) -> None:
        self._lenient, self._tolerant, self._release = args.lenient, args.tolerant, args.release
        self._base = Origin("", None, f"Talos defaults for {args.machine_type}, contract {args.contract}")
        self._documents: list[Document] = unpatched_documents(args)
        self._histories: dict[_Id, History] = {}
        self._removed: list[tuple[str, Path, ValueEvents]] = []
        self._patch: Patch | None = None
        for document in self._documents:
            self._follow(document.id, MISSING, Cursor())
        for path, origin in base_origins.items():
            _set_origin(self._histories[self._documents[0].id], path, origin)

    def run(self, patches: Sequence[Patch]) -> Origins:
        for patch in patches:
            self._patch = patch
            self._apply(patch.text)
        written = {document.title: document.encode(self._release) for document in self._documents if document.kind}
        histories = {document.title: self._histories[document.id] for document in self._documents if document.kind}
        return Origins(
            {title_of(values): values for values in written.values()}, tuple(self._removed), self._base, histories
        )

    def _apply(self, text: str) -> None:
        parsed = read_patch(text, self._release, lenient=self._lenient)
        nodes = compose(text)
        if parsed.operations is not None:
            items = nodes[0].value if nodes and isinstance(nodes[0], SequenceNode) else []
            for index, operation in enumerate(parsed.operations):
                number = line(items[index]) if index < len(items) else None
                self._step(ParsedPatch(operations=(operation,)), self._documents[0].id, Cursor(line=number))
            return
        roots = dict(_roots(nodes))
        for step in parsed.steps:
            if isinstance(step, Deletion):
                cursor = Cursor(line=step.line)
            else:
                root = roots.get(step.id)
                cursor = Cursor(step.values, root, line(root) if root is not None else None)
            self._step(ParsedPatch((step,)), step.id, cursor)

    def _step(self, parsed: ParsedPatch, target: _Id, cursor: Cursor) -> None:
        before = next((document.copy().values for document in self._documents if document.id == target), MISSING)
        self._documents = apply_patches(self._documents, [parsed], self._release, tolerant=self._tolerant)
        self._follow(target, before, cursor)

    def _follow(self, target: _Id, before: Any, cursor: Cursor) -> None:
        document = next((document for document in self._documents if document.id == target), None)
        title = "/".join(filter(None, target))
        trace = Trace(self._release, self._origin, partial(self._remove, title), partial(self._earlier, title))
        if document is None:
            trace.record_deletion(self._histories.pop(target, History()), (), cursor.line)
            return
        history = self._histories.setdefault(target, History())
        trace.follow(document.struct, history, before, document.values, cursor)

    def _origin(self, number: int | None) -> Origin:
        patch = self._patch
        return Origin(patch.source, patch.line(number), is_built_in=patch.is_built_in) if patch else self._base

    def _remove(self, title: str, path: Path, steps: ValueEvents) -> None:
        self._removed.append((title, path, steps))

    def _earlier(self, title: str, path: Path) -> ValueEvents:
        removal = next((entry for entry in self._removed if entry[:2] == (title, path)), None)
        # A list index is not an identity: a later entry at the same index may be unrelated.
        if removal is None or not all(isinstance(part, str) for part in path):
            return ()
        self._removed.remove(removal)
        return removal[2]


def _set_origin(history: History, path: Path, origin: Origin) -> None:
    for part in path:
        if part not in history.keys:
            return
        history = history.keys[str(part)]
    history.steps = tuple(replace(step, origin=origin) for step in history.steps)


def _roots(nodes: list[Node]) -> Iterator[tuple[_Id, MappingNode]]:
    """Yield the root node of each document in a patch, without its deletions."""
    for node in nodes:
        _, emptied = extract_deletions(node)
        if isinstance(node, MappingNode) and not emptied:
            kind = top_level_value(node, "kind") or V1ALPHA1_KIND
            yield (kind, top_level_value(node, "name") if is_named(kind) else ""), node
