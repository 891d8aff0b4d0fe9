"""Read the shared files that a cluster extends, merge them, and look up where a value comes from."""

from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import reduce
from typing import Any

from talos_stacks.core.trees import walk
from talos_stacks.findings import Finding, Location, Path, show
from talos_stacks.machinery.yaml.composer import separator_hint
from talos_stacks.machinery.yaml.entries import parse_entries
from talos_stacks.machinery.yaml.resolve import MAX_NODES
from talos_stacks.project import PROJECT
from talos_stacks.project.shared_files import MAX_BYTES, SharedFileError, normalize_name
from talos_stacks.topology.node_ranges import mapping
from talos_stacks.topology.stackfile.syntax import (
    EXTENDS,
    KEYS,
    PARTS,
    InvalidKeysError,
    Reader,
    StackFileError,
    decode_text,
    is_encrypted,
    yaml_errors,
)
lazy from talos_stacks.topology.introspection import KeyTree
lazy from talos_stacks.topology.loader import cluster_keys

_MAX_FILES = 32
_MAX_LEVELS = 8
_FORM_HINT = f"a shared file has only the keys below {PROJECT}:cluster, such as versions, without indentation"
_ENCRYPTED_HINT = (
    "each stack has its own key, so run `talos-stacks pulumi config set --secret KEY` for each stack, and use the value"
    ' in a patch with secret("KEY")'
)

type FileReader = Callable[[str], bytes]
"""Returns the content of a path in the project, or raises SharedFileError."""

_UNSET = sentinel("_UNSET")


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
        return Finding(Location(self.file, self.lines.get(path), path), message, hint)


def _read_layers(own: Layer, read: FileReader) -> tuple[Layer, ...]:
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
            if self.is_over_limit or len(self.errors) > _MAX_FILES:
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
        self._limit(len(chain) + 1, _MAX_LEVELS, "levels of shared files", "list the files side by side")
        self._limit(len(self.names), _MAX_FILES, "shared files for a stack", "combine some of them")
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


@dataclass(frozen=True)
class ValueOrigins:
    """The line of each value, which is in the stack file unless ``inherited`` names a shared file for it."""

    stack_file: str
    lines: Mapping[Path, int] = field(default_factory=dict, repr=False)
    inherited: Mapping[Path, str] = field(default_factory=dict, repr=False)

    def location_of(self, path: Path) -> Location:
        """Return the file and line of a value, or of its nearest parent."""
        if str(path[0]).startswith(f"{PROJECT}:"):
            return Location(self.stack_file, self.lines.get(path))
        while path and path not in self.lines:
            path = path[:-1]
        return Location(self.inherited.get(path, self.stack_file), self.lines.get(path or ("cluster",)))

    def locate(self, finding: Finding) -> Finding:
        """Return a finding with the file and line of its value. A finding about another file stays as it is."""
        if not finding.location.is_in_stack_file or finding.location.file not in ("", self.stack_file):
            return finding
        origin = self.location_of(finding.location.path)
        return replace(finding, location=replace(finding.location, file=origin.file, line=origin.line or None))

    def locate_if_shared(self, finding: Finding) -> Finding:
        """Locate a finding if the stack has shared settings, so that the path alone does not tell the file."""
        return self.locate(finding) if self.inherited else finding


@dataclass(frozen=True)
class MergedCluster:
    """A cluster as one stack file without ``extends`` would have it."""

    values: Any = field(repr=False)
    origins: ValueOrigins
    layers: tuple[Layer, ...] = ()
    """The shared files."""
    emptied: tuple[Finding, ...] = ()
    """The warnings about keys without a value that remove an inherited one."""

    @property
    def misread(self) -> tuple[Finding, ...]:
        """The inherited values that would not mean in a stack file what they appear to."""
        return tuple(
            self.origins.locate(finding)
            for layer in self.layers
            for finding in layer.misread
            if self.origins.inherited.get(finding.location.path) == layer.file
        )


def has_extends(cluster: object) -> bool:
    return EXTENDS in mapping(cluster)


def merge_cluster(own: Layer, read: FileReader) -> MergedCluster:
    """Apply a cluster's own settings on top of its shared files. Raises StackFileError."""
    if not has_extends(own.values):
        return MergedCluster(own.values, ValueOrigins(own.file, own.lines))
    shared = _read_layers(own, read)
    merged: dict[str, Any] = reduce(_merge, (layer.values for layer in (*shared, own)), {})
    del merged[EXTENDS]
    last = {path: layer for layer in (*shared, own) for path, _ in walk(layer.values)}
    sources = {path: last[path] for path, _ in walk(merged)}
    origins = ValueOrigins(
        own.file,
        {path: layer.lines.get(path, 0) for path, layer in sources.items()},
        {path: layer.file for path, layer in sources.items() if layer is not own},
    )
    emptied = tuple(_emptied_keys(merged, (*shared, own)))
    return MergedCluster(_without_unset(merged, cluster_keys(merged)), origins, shared, emptied)


def _emptied_keys(merged: dict[str, Any], layers: Sequence[Layer]) -> Iterator[Finding]:
    """Report the keys that may unset a value by accident, as when their only child is commented out."""
    unset = [path for path, value in walk(merged) if value is _UNSET]
    if not unset:
        return
    values = {layer.file: dict(walk(layer.values)) for layer in layers}
    for path in unset:
        *_, previous, last = [layer for layer in layers if path in values[layer.file]]
        if path in last.blank and values[previous.file][path] is not None:
            message = f"has no value, which removes the setting of {previous.file}"
            yield last.finding(path, message, "to inherit that setting, delete this key; to remove it, write null")


def _merge(base: Any, override: Any) -> Any:
    if not isinstance(override, dict):
        return override
    merged = dict(mapping(base))
    for key, value in override.items():
        merged[key] = _UNSET if value is None and key in merged else _merge(merged.get(key), value)
    return {key: merged[key] for key in sorted(merged, key=str)}  # the order in which Pulumi passes a mapping


def _without_unset(values: Any, tree: KeyTree | None) -> Any:
    """Drop the unset keys. A null that overrides nothing stays where it is a valid value, as in a chart's values."""
    if not isinstance(values, dict):
        return values
    types = {key: child for key, child, _ in tree.children(values)} if tree else {}
    result = {}
    for key, value in values.items():
        is_needless_null = value is None and key in types and not types[key].accepts(None)
        if value is not _UNSET and not is_needless_null:
            result[key] = _without_unset(value, types.get(key))
    return result
