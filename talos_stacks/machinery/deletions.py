"""`$patch: delete`: finding it in a patch, taking it out, and deleting what it names from a configuration."""

from dataclasses import dataclass
from typing import Any

from talos_stacks.machinery.documents import V1ALPHA1_KIND, Document, top_value
from talos_stacks.machinery.errors import AbsentError, ConfigError
from talos_stacks.machinery.problems import Problem
from talos_stacks.machinery.scalars import Kind
from talos_stacks.machinery.structure import ListOf, MapOf, Release, Scalar, Struct, Type
from talos_stacks.machinery.yaml.load import MappingNode, Node, ScalarNode, SequenceNode, alias_of, line

_PEM = frozenset(("PEMEncodedCertificateAndKey", "PEMEncodedCertificate", "PEMEncodedKey"))
_HEADS = frozenset(("version", "kind", "name"))
_WITHOUT_TEXT = frozenset(("base64", "bool", "int", "int32", "uint", "uint8", "uint16", "uint32", "uint64"))
"""Scalars by which Talos finds no item of a list."""


@dataclass(frozen=True)
class Deletion:
    """One thing to delete: a path in a document, or the whole document; in a list, the item whose `key` is `value`."""

    kind: str
    api_version: str
    name: str
    path: tuple[str, ...]
    key: str = ""
    value: str = ""
    line: int = 0

    @property
    def id(self) -> tuple[str, str]:
        """The document it is for."""
        return self.kind, self.name


def take_deletions(root: Node) -> tuple[list[Deletion], bool]:
    """Return the deletions of a document and whether nothing else is left of it; they are taken out of its nodes."""
    found: list[Deletion] = []
    if not isinstance(root, MappingNode):
        return found, False
    emptied = _walk(root, root, (), False, found)
    return found, emptied or _only_head(root)


def _walk(root: MappingNode, node: Node, path: tuple[str, ...], in_list: bool, found: list[Deletion]) -> bool:
    if alias_of(node):
        return False  # Talos does not look behind an alias
    if isinstance(node, MappingNode):
        children = [
            (key.value if isinstance(key, ScalarNode) else "", (key, value), value) for key, value in node.value
        ]
    elif isinstance(node, SequenceNode):
        children = [(f"[{index}]", item, item) for index, item in enumerate(node.value)]
    else:
        return False
    before, kept = len(node.value), []
    for name, entry, value in children:
        if isinstance(node, MappingNode) and _is_mark(name, value):
            found.append(_deletion(root, node, path, in_list))
            return True
        if not _walk(root, value, (*path, name), isinstance(node, SequenceNode), found):
            kept.append(entry)
    node.value[:] = kept
    return before > 0 and not kept


def _is_mark(key: Any, value: Node) -> bool:
    return bool(key == "$patch" and isinstance(value, ScalarNode) and value.value == "delete")


def _deletion(root: MappingNode, node: MappingNode, path: tuple[str, ...], in_list: bool) -> Deletion:
    if any(part.startswith("[") for part in (path[:-1] if in_list else path)):
        raise _refused(node, f"cannot delete anything inside a list item ({'.'.join(path)})")
    kind, version = top_value(root, "kind"), top_value(root, "apiVersion")
    if not path and not (kind and version):
        raise _refused(node, "of a whole document needs its apiVersion and kind")
    if bool(kind) != bool(version):
        raise _refused(node, "needs both apiVersion and kind, or neither")
    key = value = ""
    if in_list:
        other = next((pair for pair in node.value if not _is_mark(pair[0].value, pair[1])), None)
        if other is None:
            raise _refused(node, "in a list needs a key that says which item")
        key = str(other[0].value)
        value = str(other[1].value) if isinstance(other[1], ScalarNode) else ""
    return Deletion(kind or V1ALPHA1_KIND, version, top_value(root, "name"), path, key, value, line(node))


def _refused(node: Node, message: str) -> ConfigError:
    return ConfigError(Problem(f"$patch: delete {message}", line=line(node)))


def _only_head(node: MappingNode) -> bool:
    return all(
        isinstance(key, ScalarNode) and isinstance(value, ScalarNode) and key.value in _HEADS
        for key, value in node.value
    )


def delete(deletion: Deletion, document: Document, release: Release) -> bool:
    """Delete from a document; return True where the whole document goes; raise AbsentError where nothing is found."""
    if not deletion.path:
        return True
    kind: Type = document.struct
    value: Any = document.values
    for index, part in enumerate(deletion.path):
        last = index == len(deletion.path) - 1
        kind, value = _step(deletion, kind, value, part, last, release)
        if last:
            break
    return False


def _step(deletion: Deletion, kind: Type, value: Any, part: str, last: bool, release: Release) -> tuple[Type, Any]:
    if isinstance(kind, ListOf):
        _delete_item(deletion, kind, value)
        return kind, value
    if isinstance(kind, Struct):
        # Talos's certificates and keys have no names that a deletion could find.
        field = None if kind.name in _PEM else kind.at(release).get(part)
        if field is None or not isinstance(value, dict):
            raise nothing_at(deletion)
        if last:
            value.pop(part, None)
            return field.type, None
        if part not in value and field.optional:
            raise nothing_at(deletion)
        return field.type, value.get(part, {})
    if isinstance(value, dict) and part in value:
        if last:
            del value[part]
            return kind, None
        return kind.item if isinstance(kind, MapOf) else kind, value[part]
    raise nothing_at(deletion)


def _delete_item(deletion: Deletion, kind: ListOf, items: Any) -> None:
    field = kind.item.by_name.get(deletion.key) if isinstance(kind.item, Struct) else None
    if field is not None and isinstance(field.type, Scalar) and field.type.name not in _WITHOUT_TEXT:
        known = field.type.kind
        for item in items or ():
            if item is not None and _text(known, item.get(deletion.key, known.zero)) == deletion.value:
                items.remove(item)
                return
    raise nothing_at(deletion)


def _text(kind: Kind, value: Any) -> str:
    return str(kind.written(value) if kind.written else value)


def nothing_at(deletion: Deletion) -> AbsentError:
    """Return the error of a deletion that finds nothing in its document."""
    item = f" with {deletion.key} {deletion.value}" if deletion.key else ""
    message = f"$patch: delete finds no {'.'.join(deletion.path)}{item} in {deletion.kind}"
    return AbsentError(Problem(message, line=deletion.line))
