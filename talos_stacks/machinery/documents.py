"""Parse and serialize the documents of a machine config.

A config has one v1alpha1 document and any number of typed documents, which are identified by kind and name.
"""

from dataclasses import dataclass, field, replace
from typing import Any

from talos_stacks.machinery.decode import DecodeState, decode
from talos_stacks.machinery.encode import encode
from talos_stacks.machinery.errors import ConfigError, ConfigProblem
from talos_stacks.machinery.structure import DOCUMENTS, V1ALPHA1, Release, Struct, conflicting_kinds, is_named
from talos_stacks.machinery.values import deep_copy
from talos_stacks.machinery.yaml import emit
from talos_stacks.machinery.yaml.load import MappingNode, Node, ScalarNode, alias_of, line

V1ALPHA1_KIND = "v1alpha1"
_LEGACY_KEYS = frozenset(("machine", "cluster", "debug", "persist"))


@dataclass
class Document:
    """One document of a machine config.

    Attributes:
        kind: The document kind, or "v1alpha1" for the document with ``machine`` and ``cluster``.
        struct: The schema of that kind.
        values: The decoded values.
        uncopyable: Whether Talos cannot deep-copy some value, in which case no further patch can be applied.
        unmatched_deletion: Set on the placeholder that Talos keeps for a deletion that matched no document. Unless a
            later patch deletes it too, Talos writes an empty document or fails.
        write_error: The error with which writing such a placeholder fails.
    """

    kind: str
    struct: Struct
    values: dict[str, Any] = field(repr=False)
    uncopyable: bool = False
    unmatched_deletion: tuple[str, ...] = ()
    write_error: ConfigProblem | None = None

    @property
    def name(self) -> str:
        """The document's name, or an empty string if its kind is unnamed."""
        return str(self.values.get("name", "")) if is_named(self.kind) else ""

    @property
    def id(self) -> tuple[str, str]:
        """The kind and name, which are unique within a config."""
        return self.kind, self.name

    @property
    def title(self) -> str:
        return f"{self.kind}/{name}" if (name := self.name) else self.kind

    def copy(self) -> Document:
        return replace(self, values=deep_copy(self.values))

    def encode(self, release: Release) -> dict[str, Any]:
        """Return the values as a release serializes them. Raises ConfigError if Talos cannot write the document."""
        if self.write_error:
            raise ConfigError(self.write_error)
        return encode(self.struct, self.values, release)


def document(kind: str, **values: Any) -> Document:
    return Document(kind, DOCUMENTS[kind], {"apiVersion": V1ALPHA1_KIND, "kind": kind, **values})


def top_level_value(node: MappingNode, key: str) -> str:
    """Return the scalar under a top-level key, or an empty string. For an alias, return the anchor name."""
    return alias_of(value) or _scalar_text(value) if (value := _top_level_node(node, key)) else ""


def _top_level_node(node: MappingNode, key: str) -> Node | None:
    return next((value for name, value in node.value if isinstance(name, ScalarNode) and name.value == key), None)


def _scalar_text(value: Node | None) -> str:
    return str(value.value) if isinstance(value, ScalarNode) else ""


def is_empty_document(node: Node) -> bool:
    return isinstance(node, ScalarNode) and node.value in ("", "~", "null", "Null", "NULL")


def read_documents(
    nodes: list[Node], release: Release, *, lenient: bool = False, repeated: bool = False
) -> list[Document]:
    """Decode YAML nodes into documents. Raises ConfigError for the first document that Talos would reject.

    ``lenient`` drops unknown keys and values of the wrong type. ``repeated`` allows duplicate documents, for patches
    whose documents are merged one at a time.
    """
    documents: list[Document] = []
    identities: set[tuple[str, str, str]] = set()
    for node in nodes:
        if is_empty_document(node):
            continue
        if not isinstance(node, MappingNode):
            raise ConfigError(ConfigProblem("a document must be a map", line=line(node)))
        identity = (
            top_level_value(node, "apiVersion"),
            top_level_value(node, "kind") or V1ALPHA1_KIND,
            top_level_value(node, "name"),
        )
        if identity in identities and not repeated:
            title = "/".join(filter(None, identity[1:]))
            raise ConfigError(ConfigProblem(f"duplicate document {title}", line=line(node)))
        identities.add(identity)
        documents.append(_decode_document(node, release, lenient))
    return documents


def _decode_document(node: MappingNode, release: Release, lenient: bool) -> Document:
    kind, version = _scalar_text(_top_level_node(node, "kind")), _scalar_text(_top_level_node(node, "apiVersion"))
    if any(isinstance(key, ScalarNode) and key.value in _LEGACY_KEYS for key, _ in node.value):
        version = V1ALPHA1_KIND
    struct = _find_schema(kind, version, node, release)
    reading = DecodeState(release)
    values = decode(struct, node, (), reading)
    document = Document(kind or V1ALPHA1_KIND, struct, values, reading.uncopyable)
    try:
        if not lenient:
            reading.raise_problems()
    except ConfigError as error:
        raise error.under(kind or "v1alpha1 document", document.title if kind else "") from None
    return document


def _find_schema(kind: str, version: str, node: MappingNode, release: Release) -> Struct:
    location = f"the document at line {line(node)}"
    if version == V1ALPHA1_KIND and not kind:
        return V1ALPHA1
    if not kind:
        raise ConfigError(f"{location} has no kind")
    if not version:
        raise ConfigError(f"{location} has no apiVersion")
    struct = DOCUMENTS.get(kind)
    if struct is None or version != V1ALPHA1_KIND:
        raise ConfigError(f"{location}: unknown document kind {kind} with apiVersion {version}")
    if release < struct.since:
        raise ConfigError(f"{location}: {kind} requires Talos {struct.since[0]}.{struct.since[1]} or later")
    return struct


def check_compatible(documents: list[Document], release: Release) -> None:
    """Raise ConfigError for duplicate or conflicting documents."""
    identities: set[tuple[str, str]] = set()
    for document in documents:
        if not document.kind:
            continue
        for name in _names(document):
            if (document.kind, name) in identities:
                raise ConfigError(f"{'/'.join(filter(None, (document.kind, name)))} is defined twice")
            for kind in conflicting_kinds(document.kind, release):
                if (kind, name) in identities:
                    raise ConfigError(f"{document.title} and {kind}/{name} are mutually exclusive")
            identities.add((document.kind, name))


def _names(document: Document) -> tuple[str, ...]:
    """Return the names that a document uses: its own and, for a veth pair, the peer's."""
    peers = (document.values.get("peer", {}).get("name", ""),) if document.kind == "VethConfig" else ()
    return (document.name, *peers)


def v1alpha1_first(documents: list[Document]) -> list[Document]:
    main = [document for document in documents if document.kind == V1ALPHA1_KIND]
    return main + [document for document in documents if document.kind != V1ALPHA1_KIND]


def write_documents(documents: list[Document], release: Release) -> str:
    return emit.dump([document.encode(release) for document in v1alpha1_first(documents)])
