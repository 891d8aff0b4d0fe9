"""The rendered patch, and its YAML 1.2 documents with kind, name and line numbers. Values are kept as written."""

import os
from collections.abc import Iterable, Iterator
from dataclasses import dataclass, field, replace
from functools import cached_property, lru_cache

from talos_stacks.core.internal_variables import LAB_COPIES_VARIABLE
from talos_stacks.findings import Finding, Path
from talos_stacks.machinery.documents import V1ALPHA1_KIND
from talos_stacks.machinery.yaml.entries import PATCH, Entry, parse_entries
from talos_stacks.machinery.yaml.load import MappingNode


@dataclass(frozen=True)
class Patch:
    """One patch file rendered for one node, as input for Talos's strategic merge."""

    source: str
    """The file's path below patches/."""
    text: str = field(repr=False)
    secrets: frozenset[str] = frozenset()
    """The names that the file passed to ``secret()``. The text has placeholders until their values are filled in."""
    lines: tuple[int, ...] = field(default=(), repr=False)
    """For each line of the text, the line of the file that it came from."""
    deprecations: tuple[Finding, ...] = field(default=(), repr=False, compare=False)
    """A warning for each deprecated template variable that the file used."""
    is_built_in: bool = False
    """Whether the file is in the package rather than in the project."""
    is_withheld: bool = False
    """Whether no node gets the patch, because its objects are written through the Kubernetes API."""

    @property
    def file(self) -> str:
        """The file's path in the project. For a built-in patch, this is the path that would override it."""
        return project_path(self.source)

    @property
    def is_secret(self) -> bool:
        """Whether the patch uses a secret."""
        return bool(self.secrets)

    def line(self, line: int | None) -> int | None:
        """Map a line of the text to its line in the file. Both start at 1."""
        if line is None or not self.lines:
            return line
        return self.lines[min(line, len(self.lines)) - 1]


def project_path(source: str) -> str:
    return f"patches/{source}"


def redact_finding(finding: Finding, message: str, patches: Iterable[Patch]) -> Finding:
    """Replace the text of a finding that may contain a secret's real value. Its location is kept."""
    names = {name for patch in patches if patch.file == finding.location.file for name in patch.secrets}
    secret = " or ".join(sorted(names)) or "the secret"
    hint = f"set {secret} to a value in the format the patch expects"
    if os.environ.get(LAB_COPIES_VARIABLE):
        message = f"fails with the lab's own value for {secret}, which says nothing about the real one"
        name = secret if len(names) == 1 else "NAME"
        hint = f"give the lab an example value with `talos-stacks pulumi config set --secret {name}`"
    return replace(finding, message=message, hint=hint, value="")


DELETE = "delete"


@dataclass(frozen=True)
class PatchDocument:
    """One YAML document. If it has no kind, it belongs to the main v1alpha1 document."""

    root: Entry
    kind: str
    name: str

    @cached_property
    def entries(self) -> tuple[Entry, ...]:
        """Every value in the document, in text order."""
        return tuple(self.root.walk())

    @cached_property
    def duplicate_keys(self) -> tuple[tuple[Entry, int], ...]:
        """Every repeated map key, with the line of its first occurrence."""
        return tuple(_duplicate_keys(self.entries))

    @property
    def is_mapping(self) -> bool:
        return isinstance(self.root.node, MappingNode)

    @cached_property
    def lacks_kind(self) -> bool:
        return not self.kind and self.root.get("apiVersion") is not None

    @cached_property
    def is_main(self) -> bool:
        """Whether the document patches the v1alpha1 ``machine`` and ``cluster`` sections."""
        return self.is_mapping and not self.kind

    @cached_property
    def changes(self) -> tuple[tuple[Path, bool], ...]:
        """The path of each value that the document sets or deletes, and whether it deletes. A list is one value."""
        header = (("apiVersion",), ("kind",), ("name",)) if self.kind else (("version",),)
        return tuple(change for change in _changes(self.root) if change[0] not in header) if self.root.keys else ()

    @cached_property
    def qualified_name(self) -> str:
        """The document's title in the config, such as ``UserVolumeConfig/data``."""
        return "/".join(filter(None, (self.kind, self.name))) or V1ALPHA1_KIND

    @property
    def title(self) -> str:
        """The document's name in messages, such as ``UserVolumeConfig data``."""
        return f"{self.kind} {self.name}".strip() if self.kind else "the v1alpha1 document"


@lru_cache(maxsize=512)
def parse(text: str) -> tuple[PatchDocument, ...]:
    """Return the non-empty documents in a text. Raise ConfigError with one problem if it is not valid YAML."""
    return tuple(map(_document, parse_entries(text)))


def _duplicate_keys(entries: Iterable[Entry]) -> Iterator[tuple[Entry, int]]:
    for entry in entries:
        first: dict[str | int, int] = {}
        for child in entry.pairs if isinstance(entry.node, MappingNode) else ():
            if child.path[-1] in first:
                yield child, first[child.path[-1]]
            first.setdefault(child.path[-1], child.line)


def _changes(entry: Entry) -> Iterator[tuple[Path, bool]]:
    if entry.get(PATCH) is not None or not (entry.keys or entry.items):
        yield entry.path, entry.get(PATCH) is not None
        return
    yield from ((entry.path, item.get(PATCH) is not None) for item in entry.items)
    for child in entry.keys:
        yield from _changes(child)


def _document(root: Entry) -> PatchDocument:
    kind, name = root.get("kind"), root.get("name")
    return PatchDocument(root, kind.text if kind else "", name.text if kind and name else "")


def deletes_document(document: PatchDocument) -> bool:
    directive = document.root.get(PATCH) if document.kind else None
    return directive is not None and directive.text == DELETE
