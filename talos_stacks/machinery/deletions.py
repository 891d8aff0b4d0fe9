"""Implement ``$patch: delete``: extract the deletions from a patch, and apply them to a config."""

from copy import copy
from dataclasses import dataclass
from typing import Any

from talos_stacks.machinery.documents import V1ALPHA1_KIND, Document, top_level_value
from talos_stacks.machinery.errors import ConfigError, ConfigProblem, NoMatchError
from talos_stacks.machinery.scalars import Kind
from talos_stacks.machinery.structure import ListOf, MapOf, Release, Scalar, Struct, Type
from talos_stacks.machinery.yaml.composer import compose, compose_shared
from talos_stacks.machinery.yaml.load import MappingNode, Node, ScalarNode, SequenceNode, alias_of, line

_PEM = frozenset(("PEMEncodedCertificateAndKey", "PEMEncodedCertificate", "PEMEncodedKey"))
_HEADER_KEYS = frozenset(("version", "kind", "name"))
_UNSELECTABLE_TYPES = frozenset(
    ("base64", "bool", "bytes", "int", "int32", "uint", "uint8", "uint16", "uint32", "uint64")
)
"""Scalar types that Talos cannot use to select a list item."""


@dataclass(frozen=True)
class Deletion:
    """A deletion of a path or of a whole document. In a list, it selects the item whose ``key`` equals ``value``."""

    kind: str
    api_version: str
    name: str
    path: tuple[str, ...]
    key: str = ""
    value: str = ""
    line: int = 0

    @property
    def id(self) -> tuple[str, str]:
        return self.kind, self.name


def may_have_directive(text: str) -> bool:
    """Return False for a text that cannot have a ``$patch`` key, even one that is spelled with escapes."""
    return "$patch" in text or "\\" in text


def split_patch(text: str) -> list[tuple[Node, list[Deletion], bool]]:
    """Parse a patch. Return each document's nodes, which must not be modified, and its ``extract_deletions``."""
    if may_have_directive(text):
        return [(root, *extract_deletions(root)) for root in compose(text)]
    return [(root, [], isinstance(root, MappingNode) and _has_only_header(root)) for root in compose_shared(text)]


def extract_deletions(root: Node) -> tuple[list[Deletion], bool]:
    """Remove the deletions from a document's nodes. Return them, and whether the document is now empty."""
    deletions: list[Deletion] = []
    if not isinstance(root, MappingNode):
        return deletions, False
    emptied = _walk(root, root, (), False, deletions)
    return deletions, emptied or _has_only_header(root)


def _walk(root: MappingNode, node: Node, path: tuple[str, ...], in_list: bool, deletions: list[Deletion]) -> bool:
    if alias_of(node):
        return False  # Talos does not follow aliases here
    if isinstance(node, MappingNode):
        children = [
            (key.value if isinstance(key, ScalarNode) else "", (key, value), value) for key, value in node.value
        ]
    elif isinstance(node, SequenceNode):
        children = [(f"[{index}]", item, item) for index, item in enumerate(node.value)]
    else:
        return False
    original_length, remaining = len(node.value), []
    for name, entry, value in children:
        if isinstance(node, MappingNode) and _is_delete_directive(name, value):
            deletions.append(_parse_deletion(root, node, path, in_list))
            return True
        if not _walk(root, value, (*path, name), isinstance(node, SequenceNode), deletions):
            remaining.append(entry)
    node.value[:] = remaining
    return original_length > 0 and not remaining


def _is_delete_directive(key: Any, value: Node) -> bool:
    return bool(key == "$patch" and isinstance(value, ScalarNode) and value.value == "delete")


def _parse_deletion(root: MappingNode, node: MappingNode, path: tuple[str, ...], in_list: bool) -> Deletion:
    if any(part.startswith("[") for part in (path[:-1] if in_list else path)):
        raise _directive_error(node, f"cannot delete anything inside a list item ({'.'.join(path)})")
    kind, version = top_level_value(root, "kind"), top_level_value(root, "apiVersion")
    if not path and not (kind and version):
        raise _directive_error(node, "of a whole document requires its apiVersion and kind")
    if bool(kind) != bool(version):
        raise _directive_error(node, "requires both apiVersion and kind, or neither")
    key = value = ""
    if in_list:
        other = next((pair for pair in node.value if not _is_delete_directive(pair[0].value, pair[1])), None)
        if other is None:
            raise _directive_error(node, "in a list requires a key that identifies the item")
        key = str(other[0].value)
        value = str(other[1].value) if isinstance(other[1], ScalarNode) else ""
    return Deletion(kind or V1ALPHA1_KIND, version, top_level_value(root, "name"), path, key, value, line(node))


def _directive_error(node: Node, message: str) -> ConfigError:
    return ConfigError(ConfigProblem(f"$patch: delete {message}", line=line(node)))


def _has_only_header(node: MappingNode) -> bool:
    return all(
        isinstance(key, ScalarNode) and isinstance(value, ScalarNode) and key.value in _HEADER_KEYS
        for key, value in node.value
    )


def delete(deletion: Deletion, document: Document, release: Release) -> bool:
    """Apply a deletion, and return True if it deletes the whole document. Raises NoMatchError if nothing matches.

    Nested values may be shared with other documents, so those on the deletion's path are replaced by copies.
    """
    if not deletion.path:
        return True
    kind: Type = document.struct
    value: Any = document.values
    for index, part in enumerate(deletion.path):
        last = index == len(deletion.path) - 1
        kind, value = _step(deletion, kind, value, part, last, release)
    return False


def _step(deletion: Deletion, kind: Type, value: Any, part: str, last: bool, release: Release) -> tuple[Type, Any]:
    if isinstance(kind, ListOf):
        _delete_item(deletion, kind, value)
        return kind, value
    if isinstance(kind, Struct):
        # Talos's certificate and key types have no YAML field names that a deletion could match.
        field = None if kind.name in _PEM else kind.at(release).get(part)
        if field is None or not isinstance(value, dict):
            raise no_match_error(deletion)
        if last:
            value.pop(part, None)
            return field.type, None
        if part not in value and field.optional:
            raise no_match_error(deletion)
        return field.type, _unshare(value, part) if part in value else {}
    if isinstance(value, dict) and part in value:
        if last:
            del value[part]
            return kind, None
        return kind.item if isinstance(kind, MapOf) else kind, _unshare(value, part)
    raise no_match_error(deletion)


def _unshare(parent: dict[str, Any], key: str) -> Any:
    parent[key] = copy(parent[key])
    return parent[key]


def _delete_item(deletion: Deletion, kind: ListOf, items: Any) -> None:
    field = kind.item.by_name.get(deletion.key) if isinstance(kind.item, Struct) else None
    if field is not None and isinstance(field.type, Scalar) and field.type.name not in _UNSELECTABLE_TYPES:
        scalar_kind = field.type.kind
        for item in items or ():
            if (
                item is not None
                and _format_scalar(scalar_kind, item.get(deletion.key, scalar_kind.zero)) == deletion.value
            ):
                items.remove(item)
                return
    raise no_match_error(deletion)


def _format_scalar(kind: Kind, value: Any) -> str:
    return str(kind.serialize(value) if kind.serialize else value)


def no_match_error(deletion: Deletion) -> NoMatchError:
    """Return the error for a deletion that matches nothing in its document."""
    item = f" with {deletion.key} {deletion.value}" if deletion.key else ""
    message = f"$patch: delete finds no {'.'.join(deletion.path)}{item} in {deletion.kind}"
    return NoMatchError(ConfigProblem(message, line=deletion.line))
