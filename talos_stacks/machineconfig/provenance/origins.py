"""Compute the origin of every value in a node's config: the files and lines that set it, in order."""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import cached_property, lru_cache
from typing import Any

from talos_stacks.core.trees import is_within, once_per_object
from talos_stacks.machineconfig.model import Patch
from talos_stacks.machineconfig.paths import Path, format_config_path, leaves, locate_field, title_of, value_at
from talos_stacks.machineconfig.provenance.trace import (
    MISSING,
    NO_HISTORY,
    Cursor,
    History,
    Origin,
    Removals,
    Trace,
    ValueEvent,
    ValueEvents,
)
from talos_stacks.machinery import GenerateArgs
from talos_stacks.machinery.deletions import Deletion, split_patch
from talos_stacks.machinery.documents import V1ALPHA1_KIND, Document, top_level_value
from talos_stacks.machinery.generate import unpatched_documents_shared
from talos_stacks.machinery.patches import Patch as ParsedPatch
from talos_stacks.machinery.patches import apply_patches_shared, read_patch
from talos_stacks.machinery.sections import encode_document, split_sections
from talos_stacks.machinery.structure import Release, is_named
from talos_stacks.machinery.yaml.load import MappingNode, SequenceNode, compose, line

_Id = tuple[str, str]
_NO_ORIGINS: Mapping[Path, Origin] = {}


@dataclass(frozen=True, eq=False)
class SectionOrigins:
    """One section of a config, with its history. Nodes whose section has the same history share this object."""

    title: str
    path: Path
    value: Any = field(repr=False)
    _history: History = field(repr=False)
    _base: Origin

    def all(self) -> Iterator[tuple[Path, Any, ValueEvents]]:
        for path, value in leaves(self.value):
            yield (*self.path, *path), value, _steps(self._history.at(path), value, self._base)


@dataclass(frozen=True)
class Origins:
    """The final config of one node, with the history of each value."""

    documents: Mapping[str, Any] = field(repr=False)
    """The config's values as Talos writes them, by document title. Nodes share parts of them."""
    removed: Removals = field(repr=False)
    """The title, path and steps of each value that was deleted and not set again. The deletion is the last step."""
    base: Origin
    """The origin of values that no patch changed."""
    _histories: Mapping[str, History] = field(repr=False)

    def steps(self, title: str, path: Path) -> ValueEvents:
        """Return the history of one scalar, empty map or empty list. The last step determines the value.

        Raises LookupError if the value does not exist.
        """
        value = value_at(self.documents[title], path)
        return _steps(self._histories.get(title, NO_HISTORY).at(path), value, self.base)

    def origin(self, title: str, path: Path) -> Origin | None:
        """Return what set or deleted a value, or None. For a map or list, use its first value."""
        try:
            below = next(leaves(value_at(self.documents[title], path)))[0]
            return self.steps(title, (*path, *below))[-1].origin
        except LookupError:
            deletions = [
                steps
                for document, removed_path, steps in self.removed
                if document == title and is_within(removed_path, path)
            ]
            return deletions[-1][-1].origin if deletions else None

    def all(self) -> Iterator[tuple[str, Path, Any, ValueEvents]]:
        return ((section.title, *entry) for section in self.sections for entry in section.all())

    @cached_property
    def sections(self) -> tuple[SectionOrigins, ...]:
        return tuple(
            _section(value, self._histories.get(title, NO_HISTORY).at(path), title=title, path=path, base=self.base)
            for title, values in self.documents.items()
            for path, value in split_sections(values)
        )


@once_per_object
def _section(value: Any, history: History, *, title: str, path: Path, base: Origin) -> SectionOrigins:
    return SectionOrigins(title, path, value, history, base)


def _steps(history: History, value: Any, base: Origin) -> ValueEvents:
    return history.steps or (ValueEvent(base, value),)  # Talos writes some unset keys as an empty list


def trace_origins(
    args: GenerateArgs, patches: Sequence[Patch], base_origins: Mapping[Path, Origin] = _NO_ORIGINS
) -> Origins:
    """Apply ``patches`` to the base config for ``args``, and record each step. The patches in ``args`` are ignored.

    ``base_origins`` overrides the origin of some v1alpha1 fields, in whichever document has them. Raises ConfigError if
    Talos would reject a patch.
    """
    return _Replay(args, base_origins).run(patches)


class _Replay:
    """Applies patches one step at a time, tracking the documents and their histories."""

    def __init__(self, args: GenerateArgs, base_origins: Mapping[Path, Origin]) -> None:
        self._lenient, self._tolerant, self._release = args.lenient, args.tolerant, args.release
        self._base = Origin("", None, f"Talos defaults for {args.machine_type}, contract {args.contract}")
        self._documents: list[Document] = unpatched_documents_shared(args)
        self._histories = {
            document.id: _base_history(document, release=self._release, base=self._base) for document in self._documents
        }
        self._removed: Removals = ()
        ids = {document.title: document.id for document in self._documents}
        values = {document.title: document.values for document in self._documents}
        for setting, origin in base_origins.items():
            title, path = locate_field(setting, values)
            self._histories[ids[title]] = _with_origin(self._histories[ids[title]], path=path, origin=origin)

    def run(self, patches: Sequence[Patch]) -> Origins:
        for patch in patches:
            for step, target, cursor in _read_steps(patch, patch.is_built_in, self._release, self._lenient):
                self._apply(step, target or self._documents[0].id, cursor)
        documents = {document.title: document for document in self._documents if document.kind}
        written = (encode_document(document, self._release) for document in documents.values())
        histories = {title: self._histories[document.id] for title, document in documents.items()}
        return Origins({title_of(values): values for values in written}, self._removed, self._base, histories)

    def _apply(self, step: ParsedPatch, target: _Id, cursor: Cursor) -> None:
        old = self._find(target)
        self._documents = apply_patches_shared(self._documents, [step], self._release, tolerant=self._tolerant)
        new = self._find(target)
        trace = Trace(self._release, "/".join(filter(None, target)), self._removed)
        history = self._histories.pop(target, NO_HISTORY)
        if new is None:
            trace.record_deletion(history, (), cursor)
        else:
            before = MISSING if old is None else old.values
            self._histories[target] = trace.follow(new.struct, history, before, new.values, cursor)
        self._removed = trace.removed

    def _find(self, target: _Id) -> Document | None:
        kind, name = target
        return next((document for document in self._documents if document.kind == kind and document.name == name), None)


@once_per_object
def _base_history(document: Document, *, release: Release, base: Origin) -> History:
    trace = Trace(release, document.title, ())
    return trace.follow(document.struct, NO_HISTORY, MISSING, document.values, Cursor(lambda _: base))


@once_per_object
def _with_origin(history: History, *, path: Path, origin: Origin) -> History:
    if not path:
        return history._replace(steps=tuple(replace(step, origin=origin) for step in history.steps))
    key = str(path[0])
    if key not in history.keys:
        return history
    child = _with_origin(history.keys[key], path=path[1:], origin=origin)
    return History(history.steps, {**history.keys, key: child}, history.items)


@lru_cache(maxsize=512)
def _read_steps(
    patch: Patch, is_built_in: bool, release: Release, lenient: bool
) -> list[tuple[ParsedPatch, _Id | None, Cursor]]:
    """Split a patch into steps, each with its target and position. A JSON patch has no target of its own.

    ``is_built_in`` is an argument because patches that differ only in that field are equal.
    """

    def source(number: int | None) -> Origin:
        return Origin(patch.source, patch.line(number), is_built_in=is_built_in)

    parsed = read_patch(patch.text, release, lenient=lenient)
    if parsed.operations is not None:
        nodes = compose(patch.text)
        lines = map(line, nodes[0].value if nodes and isinstance(nodes[0], SequenceNode) else ())
        return [
            (ParsedPatch(operations=(operation,)), None, Cursor(source, line=next(lines, None)))
            for operation in parsed.operations
        ]
    roots = dict(_roots(patch.text))

    def position(step: Document | Deletion) -> Cursor:
        if isinstance(step, Deletion):
            return Cursor(source, line=step.line)
        root = roots.get(step.id)
        return Cursor(source, step.values, root, None if root is None else line(root))

    return [(ParsedPatch((step,)), step.id, position(step)) for step in parsed.steps]


def _roots(text: str) -> Iterator[tuple[_Id, MappingNode]]:
    """Yield the root node of each document in a patch, without its deletions."""
    for node, _, emptied in split_patch(text):
        if isinstance(node, MappingNode) and not emptied:
            kind = top_level_value(node, "kind") or V1ALPHA1_KIND
            yield (kind, top_level_value(node, "name") if is_named(kind) else ""), node


def origins_table(origins: Origins) -> dict[str, Mapping[str, list[str]]]:
    """Return each path's origins, the effective one first. The table contains no values."""
    return {
        "set": {path: steps for section in origins.sections for path, steps in _section_table(section).items()},
        "removed": {format_config_path(title, path): _newest_first(steps) for title, path, steps in origins.removed},
    }


@once_per_object
def _section_table(section: SectionOrigins) -> Mapping[str, list[str]]:
    return {format_config_path(section.title, path): _newest_first(steps) for path, _, steps in section.all()}


def _newest_first(steps: ValueEvents) -> list[str]:
    return [f"{step.origin}{' (deletes it)' if step.deleted else ''}" for step in reversed(steps)]
