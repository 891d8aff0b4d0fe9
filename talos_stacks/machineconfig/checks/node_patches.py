"""The parsed patches of one node, which are the input of the patch checks."""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from functools import cache, cached_property, lru_cache

from talos_stacks.findings import Finding, Location
from talos_stacks.machineconfig.model import Entry, Patch, PatchDocument, deletes_document, parse
from talos_stacks.machineconfig.paths import MAIN
from talos_stacks.machineconfig.placeholder import is_marker, with_markers
from talos_stacks.machineconfig.redaction import looks_secret
from talos_stacks.machineconfig.templates.context import NodeFacts
from talos_stacks.machinery.errors import ConfigError
from talos_stacks.machinery.fields import ALL_MAPPINGS, document_paths_of
from talos_stacks.topology import Link, Node, Topology, Version

HIDDEN = "a secret value"
"""Shown instead of plaintext that looks like a secret."""


@dataclass(frozen=True)
class PatchPart:
    """One YAML document of a patch."""

    patch: Patch
    document: PatchDocument
    index: int = 0

    @property
    def layer(self) -> str:
        """The patch's directory, such as ``all`` or ``zone/dc1``."""
        return self.patch.source.rpartition("/")[0]

    @property
    def control_plane_place(self) -> str:
        """Where a setting of this patch belongs that workers must not get. controlplane/ reaches every stack."""
        if self.layer.startswith("stack/"):
            return "a .j2 template, between {% if node.is_controlplane %} and {% endif %}"
        return "a patch in controlplane/"

    @property
    def location(self) -> str:
        """The file and line, such as ``patches/all/20-network.yaml.j2:3``, for messages about a second location."""
        return self.location_of(self.document.root)

    def location_of(self, entry: Entry) -> str:
        return f"{self.patch.file}:{self.patch.line(entry.line)}"

    @property
    def title(self) -> str:
        return with_markers(self.document.title)

    def format_value(self, entry: Entry) -> str:
        """Format a value for a message. Secret references appear as markers, and plaintext secrets are hidden."""
        text = with_markers(entry.text)
        return HIDDEN if looks_secret(entry.path, text) and not is_marker(text) else text

    def format_key(self, entry: Entry) -> str:
        return with_markers(str(entry.path[-1]))


@dataclass(frozen=True)
class NodePatches:
    """The patches of one node, in merge order."""

    topology: Topology
    node: Node
    patches: Sequence[Patch]
    _fields: dict[tuple[str, ...], list[tuple[PatchPart, Entry]]] = field(default_factory=dict, init=False, repr=False)

    @cached_property
    def talos(self) -> Version:
        return self.topology.talos_of(self.node)

    @cached_property
    def link(self) -> Link | None:
        """The node's primary link, if the stack file describes it."""
        return self.topology.link_of(self.node)

    @cached_property
    def interface(self) -> str | None:
        return self.topology.interface_of(self.node)

    @cached_property
    def facts(self) -> NodeFacts:
        return NodeFacts(self.topology, self.node)

    @cached_property
    def all_parts(self) -> tuple[PatchPart, ...]:
        return tuple(part for patch in self.patches for part in parts_of(patch))

    @cached_property
    def parts(self) -> tuple[PatchPart, ...]:
        """The documents to check. One that lacks its kind would be mistaken for the v1alpha1 document."""
        return tuple(part for part in self.all_parts if not part.document.lacks_kind)

    @cached_property
    def v1alpha1_parts(self) -> tuple[PatchPart, ...]:
        return tuple(part for part in self.parts if part.document.is_main)

    @cached_property
    def documents_with_kind(self) -> tuple[PatchPart, ...]:
        """The documents that have a kind, except those that a later patch deletes."""
        remaining: list[PatchPart] = []
        for part in self.parts:
            kind, name = part.document.kind, part.document.name
            if deletes_document(part.document):
                remaining = [other for other in remaining if (other.document.kind, other.document.name) != (kind, name)]
            elif kind:
                remaining.append(part)
        return tuple(remaining)

    def fields(self, *path: str) -> Iterator[tuple[PatchPart, Entry]]:
        """Yield every value set for a v1alpha1 field in merge order, including in documents that replace the field."""
        if path not in self._fields:
            paths = _paths_by_kind(path)
            self._fields[path] = [
                (part, entry)
                for kind, part in self._by_kind
                if kind in paths and (entry := part.document.root.get(*paths[kind])) is not None
            ]
        return iter(self._fields[path])

    def v1alpha1_fields(self, *path: str) -> Iterator[tuple[PatchPart, Entry]]:
        """Yield the values of ``fields`` that are written as v1alpha1 fields, for the checks of a patch's form."""
        return ((part, entry) for part, entry in self.fields(*path) if part.document.is_main)

    def entry_documents(self, *path: str) -> Iterator[tuple[PatchPart, Entry]]:
        """Yield the documents that are each an entry of a v1alpha1 list or map, such as the inline manifests."""
        return ((part, part.document.root) for part in self.of_kind(*_entry_kinds(path)))

    def of_kind(self, *kinds: str) -> Iterator[PatchPart]:
        return (part for part in self.documents_with_kind if part.document.kind in kinds)

    def finding(
        self, part: PatchPart, entry: Entry | None, message: str, hint: str, *, called: Entry | None = None
    ) -> Finding:
        """Create a finding at a value, or at the start of its document. ``called`` is the entry that names a map."""
        target = entry or part.document.root
        named = called or target
        location = Location(
            part.patch.file, part.patch.line(target.line), target.path, part.document.qualified_name, (self.node.name,)
        )
        return Finding(location, message, hint, value=part.format_value(named) if named.text else "")

    @cached_property
    def _by_kind(self) -> tuple[tuple[str, PatchPart], ...]:
        return tuple((MAIN if part.document.is_main else part.document.kind, part) for part in self.parts)


@lru_cache(maxsize=1024)
def _paths_by_kind(path: tuple[str, ...]) -> dict[str, tuple[str, ...]]:
    return {MAIN: path, **{kind: tuple(map(str, keys)) for kind, keys in document_paths_of(path)}}


@cache
def _entry_kinds(path: tuple[str, ...]) -> frozenset[str]:
    return frozenset(mapping.kind for mapping in ALL_MAPPINGS if mapping.collection == path)


@lru_cache(maxsize=128)
def parts_of(patch: Patch) -> tuple[PatchPart, ...]:
    try:
        return tuple(PatchPart(patch, document, index) for index, document in enumerate(parse(patch.text)))
    except ConfigError:  # the yaml check reports this
        return ()
