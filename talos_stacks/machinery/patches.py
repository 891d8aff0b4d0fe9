"""Parse and apply config patches: strategic merge patches with one or more documents, and JSON patches.

Parsed patches are cached by their text, because many nodes use the same patch.
"""

from dataclasses import dataclass, field, replace
from functools import lru_cache
from itertools import groupby

from talos_stacks.core.trees import once_per_object
from talos_stacks.machinery import jsonpatch
from talos_stacks.machinery.deletions import Deletion, delete, no_match_error, split_patch
from talos_stacks.machinery.documents import (
    V1ALPHA1_KIND,
    Document,
    check_compatible,
    is_empty_document,
    read_documents,
    v1alpha1_first,
)
from talos_stacks.machinery.errors import ConfigError, ConfigProblem, NoMatchError
from talos_stacks.machinery.merge import merge_shared
from talos_stacks.machinery.releases.talos_features import merges_sequentially
from talos_stacks.machinery.structure import DOCUMENTS, Release, Struct, conflicting_kinds, is_named
from talos_stacks.machinery.yaml import emit
from talos_stacks.machinery.yaml.load import Node, compose, value_of


@dataclass(frozen=True)
class Patch:
    """A parsed patch: either documents and deletions in the order to apply them, or JSON patch operations."""

    steps: tuple[Document | Deletion, ...] = field(default=(), repr=False)
    operations: tuple[jsonpatch.Operation, ...] | None = field(default=None, repr=False)


@lru_cache(maxsize=8192)
def read_patch(text: str, release: Release, *, lenient: bool = False) -> Patch:
    """Parse a patch. Raises ConfigError if Talos would reject it; ``lenient`` drops invalid keys and values instead."""
    if text.startswith("@") or not (any(c in text for c in "\n ") or text.startswith(("[", "{"))):
        # The text may be a secret, so the message does not include it.
        subject = "a patch without a space or a newline" if text else "an empty patch"
        raise ConfigError(f"{subject} is treated as a file name, and there is no such file")
    try:
        return _parse_strategic_patch(text, release, lenient)
    except ConfigError as error:
        operations = _parse_json_patch(text)
        if operations is None:
            raise error from None
        return Patch(operations=tuple(operations))


def _parse_json_patch(text: str) -> list[jsonpatch.Operation] | None:
    try:
        nodes = compose(text)
        fallback = value_of(nodes[0]) if nodes else None
    except ConfigError:
        fallback = text
    return jsonpatch.read_operations(text, fallback)


def _parse_strategic_patch(text: str, release: Release, lenient: bool) -> Patch:
    remaining: list[Node] = []
    deletions: list[tuple[int, Deletion]] = []
    for node, node_deletions, emptied in split_patch(text):
        deletions.extend((len(remaining), deletion) for deletion in node_deletions)
        if not (emptied or is_empty_document(node)):
            remaining.append(node)
    is_sequential = merges_sequentially(release)
    documents = read_documents(remaining, release, lenient=lenient, repeated=is_sequential)
    if not is_sequential:
        check_compatible(documents, release)
    if not documents and not deletions:
        raise ConfigError("the patch contains no document")
    # A deletion is applied before the document that contains it. All v1alpha1 steps come first.
    steps: list[tuple[int, int, Document | Deletion]] = [
        (index, 1, document) for index, document in enumerate(documents)
    ]
    steps.extend((index, 0, deletion) for index, deletion in deletions)
    steps.sort(key=_step_order)
    return Patch(tuple(step for _, _, step in steps))


def _step_order(step: tuple[int, int, Document | Deletion]) -> tuple[int, int, int]:
    index, rank, action = step
    return (0, rank, index) if action.kind == V1ALPHA1_KIND else (1, index, rank)


def apply_patches(
    documents: list[Document], patches: list[Patch], release: Release, *, tolerant: bool = False
) -> list[Document]:
    """Apply patches in order and return new documents. The caller may modify both these and ``documents``."""
    patched = apply_patches_shared([document.copy() for document in documents], patches, release, tolerant=tolerant)
    return [document.copy() for document in patched]


def apply_patches_shared(
    documents: list[Document], patches: list[Patch], release: Release, *, tolerant: bool = False
) -> list[Document]:
    """Apply patches in order and return the resulting documents.

    The result shares objects with the arguments and with other results, so none of them may be modified afterward.
    With ``tolerant``, a deletion that matches nothing is ignored. Talos rejects it.
    """
    for is_json, group in groupby(patches, key=lambda patch: patch.operations is not None):
        if is_json:
            # Talos concatenates consecutive JSON patches, and decodes only the final result.
            documents = _apply_json_patch(
                documents, [operation for patch in group for operation in patch.operations or ()], release
            )
        else:
            for patch in group:
                documents = _apply_strategic_patch(documents, patch, release, tolerant)
    return documents


def _apply_json_patch(
    documents: list[Document], operations: list[jsonpatch.Operation], release: Release
) -> list[Document]:
    if len(documents) != 1:
        raise ConfigError("a JSON patch cannot be applied to a multi-document config; use a strategic merge patch")
    changed = jsonpatch.apply(documents[0].encode(release), operations)
    return read_documents(compose(emit.dump([changed])), release)


def _apply_strategic_patch(documents: list[Document], patch: Patch, release: Release, tolerant: bool) -> list[Document]:
    if any(document.uncopyable for document in documents):
        raise ConfigError(
            "cannot apply a patch after one with an unquoted date or a non-string map key; quote that value"
        )
    documents = list(documents)
    visible = len(documents)  # before Talos 1.14, a step cannot target a document that the same patch added
    is_sequential = merges_sequentially(release)
    for step in patch.steps:
        index = _find_target(step, documents, len(documents) if is_sequential else visible)
        if isinstance(step, Deletion):
            if index is None:
                documents += [] if is_sequential or tolerant else [_deletion_placeholder(step)]
            elif remaining := _apply_deletion(step, documents[index], release=release, tolerant=tolerant):
                documents[index] = remaining
            else:
                del documents[index]
                visible -= 1
        elif index is None:
            documents.append(step)
        else:
            documents[index] = _merge_document(step, documents[index], release=release)
    if kinds := {kind for step in patch.steps if step.kind != V1ALPHA1_KIND for kind in _rivals(step.kind, release)}:
        check_compatible([document for document in documents if document.kind in kinds], release)
    return v1alpha1_first(documents)


@lru_cache(maxsize=1024)
def _rivals(kind: str, release: Release) -> set[str]:
    """Return the kinds whose documents can be incompatible with a document of this kind."""
    others = (other for other in DOCUMENTS if kind in conflicting_kinds(other, release))
    return {kind, *conflicting_kinds(kind, release), *others}


@once_per_object
def _merge_document(step: Document, target: Document, *, release: Release) -> Document:
    if target.unmatched_deletion:
        raise ConfigError(f"{step.title} cannot be added: an earlier patch deleted it before it existed")
    values = dict(target.values)
    merge_shared(target.struct, values, step.values, release)
    return Document(target.kind, target.struct, values, target.uncopyable or step.uncopyable)


@once_per_object
def _apply_deletion(step: Deletion, target: Document, *, release: Release, tolerant: bool) -> Document | None:
    """Return a document after a deletion, or None if the deletion removes the whole document."""
    remaining = replace(target, values=dict(target.values))
    try:
        if target.unmatched_deletion and step.path:
            raise no_match_error(step)
        return None if target.unmatched_deletion or delete(step, remaining, release) else remaining
    except NoMatchError:
        if tolerant:
            return target
        raise


def _find_target(step: Document | Deletion, documents: list[Document], count: int) -> int | None:
    """Return the index of the last document that a step targets, among the first ``count``."""
    for index in reversed(range(count)):
        document = documents[index]
        if (document.kind == step.kind or document.unmatched_deletion) and _is_target(step, document):
            return index
    return None


def _is_target(step: Document | Deletion, document: Document) -> bool:
    """Return whether a step targets a placeholder or a document of its kind, by apiVersion, kind and name."""
    if document.unmatched_deletion:
        return document.unmatched_deletion == _identity(step)
    if isinstance(step, Deletion) and step.kind != V1ALPHA1_KIND:
        has_name = is_named(step.kind)
        return document.name == step.name and step.api_version == V1ALPHA1_KIND and bool(step.name) == has_name
    return document.name == step.name


def _identity(step: Document | Deletion) -> tuple[str, ...]:
    if isinstance(step, Deletion):
        return step.api_version, step.kind, *filter(None, (step.name,))
    return V1ALPHA1_KIND, step.kind, *((step.name,) if is_named(step.kind) else ())


def _deletion_placeholder(step: Deletion) -> Document:
    """Return Talos's placeholder for a deletion that matches no document. Talos cannot write a named one."""
    if step.path and step.kind == V1ALPHA1_KIND:
        message = f"$patch: delete finds no {'.'.join(step.path)} in the configuration"
        raise ConfigError(ConfigProblem(message, line=step.line))
    title = f"{step.kind}/{step.name}"
    message = f"$patch: delete finds no document {title} in the configuration"
    write_error = ConfigProblem(message, line=step.line) if step.name else None
    return Document("", Struct(""), {}, unmatched_deletion=_identity(step), write_error=write_error)
