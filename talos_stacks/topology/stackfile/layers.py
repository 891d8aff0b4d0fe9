"""Read the shared files that a cluster extends, in the order in which they apply."""

from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass, field
from typing import Any, TypeAlias

from talos_stacks.core.trees import walk
from talos_stacks.findings import Finding, Location, Path, show
from talos_stacks.machinery.yaml.entries import parse_entries
from talos_stacks.machinery.yaml.limits import MAX_NODES
from talos_stacks.machinery.yaml.lookalikes import separator_hint
from talos_stacks.project import PROJECT
from talos_stacks.project.shared_files import MAX_BYTES, SharedFileError, normalize_name
from talos_stacks.topology.key_tree import EXTENDS
from talos_stacks.topology.node_ranges import mapping
from talos_stacks.topology.stackfile.syntax import InvalidKeysError, StackFileError, decode_text, yaml_errors
from talos_stacks.topology.stackfile.values import KEYS, PARTS, Reader, is_encrypted

MAX_FILES = 32
MAX_LEVELS = 8
_FORM_HINT = f"a shared file has only the keys below {PROJECT}:cluster, such as versions, without indentation"
_ENCRYPTED_HINT = (
    "each stack has its own key, so run `talos-stacks pulumi config set --secret KEY` for each stack, and use the value"
    ' in a patch with secret("KEY")'
)

FileReader: TypeAlias = Callable[[str], bytes]
"""Returns the content of a path in the project, or raises SharedFileError."""


@dataclass(frozen=True)
class Layer:
    """The cluster settings in one file. Paths start at the cluster."""

    file: str
    values: Any = field(repr=False)
    lines: Mapping[Path, int] = field(default_factory=dict, repr=False)
    misread: tuple[Finding, ...] = ()
    blank: frozenset[Path] = frozenset()
    """The keys that have nothing after their colon."""

    def finding(self, path: Path, message: str, hint: str) -> Finding:
        """Return a finding at a value of this file."""
        return Finding(Location(self.file, self.lines.get(path), path), message, hint)


def read_layers(own: Layer, read: FileReader) -> tuple[Layer, ...]:
    """Return the shared files of a cluster, each once and after those that it extends. Raises StackFileError."""
    search = _Search(read)
    search.visit(own, ())
    if search.errors:
        raise InvalidKeysError(search.errors)
    return tuple(search.layers)


@dataclass
class _Search:
    read: FileReader
    layers: list[Layer] = field(default_factory=list)
    errors: list[Finding] = field(default_factory=list)
    names: set[str] = field(default_factory=set)
    value_count: int = 0
    is_over_limit: bool = False

    def visit(self, layer: Layer, chain: tuple[str, ...]) -> None:
        for path, written in _references(layer):
            if self.is_over_limit or len(self.errors) > MAX_FILES:
                return
            try:
                self._add(normalize_name(written), chain)
            except SharedFileError as error:
                self.errors.append(layer.finding(path, f"{show(written)} {error.message}", error.hint))
            except StackFileError as error:
                self.errors += error.findings

    def _add(self, name: str, chain: tuple[str, ...]) -> None:
        if name in chain:
            cycle = " -> ".join((*chain[chain.index(name) :], name))
            raise SharedFileError(f"closes a cycle: {cycle}", "remove one of these entries")
        if name in self.names:
            return
        self.names.add(name)
        self._limit(len(chain) + 1, MAX_LEVELS, "levels of shared files", "list the files side by side")
        self._limit(len(self.names), MAX_FILES, "shared files for a stack", "combine some of them")
        content = self.read(name)
        self._limit(len(content), MAX_BYTES, "bytes for a shared file", "move large content to patches/")
        layer = parse_layer(name, content)
        self.value_count += len(layer.lines)
        self._limit(self.value_count, MAX_NODES, "shared values for a stack", "move large content to patches/")
        self.errors += _content_errors(layer)
        self.visit(layer, (*chain, name))
        self.layers.append(layer)

    def _limit(self, amount: int, limit: int, unit: str, hint: str) -> None:
        if amount > limit:
            self.is_over_limit = True
            raise SharedFileError(f"exceeds the limit of {limit:,} {unit}", hint)


def _references(layer: Layer) -> Iterator[tuple[Path, object]]:
    value = mapping(layer.values).get(EXTENDS, [])
    if isinstance(value, list):
        yield from (((EXTENDS, index), name) for index, name in enumerate(value))
    else:
        yield (EXTENDS,), value


def parse_layer(name: str, content: bytes) -> Layer:
    """Parse a shared file. Raises StackFileError."""
    reader = Reader()
    with yaml_errors(name):
        documents = parse_entries(decode_text(name, content))
        values = reader.value(documents[0]) if documents else {}
    if len(documents) > 1:
        raise StackFileError(name, documents[1].line, "starts a second YAML document", "move it to its own file")
    if not isinstance(values, dict):
        raise StackFileError(name, documents[0].line, "is not a mapping", separator_hint(values) or _FORM_HINT)
    return Layer(name, values, reader.lines, tuple(reader.misread), frozenset(reader.blank))


def _content_errors(layer: Layer) -> Iterator[Finding]:
    for path, value in walk(layer.values):
        if is_encrypted(value):
            yield layer.finding(path, "is a secret, which a shared file cannot hold", _ENCRYPTED_HINT)
        elif len(path) == 1 and (path[0] in (*KEYS, *PARTS) or ":" in path[0]):
            yield layer.finding(path, "belongs in a stack file", _FORM_HINT)
