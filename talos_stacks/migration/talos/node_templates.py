"""Turn imported values that differ between nodes into expressions of a node's name, address or data."""

import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from itertools import takewhile
from typing import Any

from talos_stacks.findings import Path
from talos_stacks.machineconfig.paths import kind_of
from talos_stacks.machineconfig.placeholder import has_placeholder
from talos_stacks.machineconfig.public_values import is_public_value
from talos_stacks.migration.talos.derive_patches import PatchSetting
from talos_stacks.migration.talos.included_files import is_long_text, is_manifest
from talos_stacks.migration.talos.known_secrets import KnownSecrets
from talos_stacks.migration.talos.units import Unit
from talos_stacks.migration.yaml_writer import Expression, literal
from talos_stacks.topology import Node

NodeData = dict[str, dict[str, Any]]
"""The ``data`` of each node, by its name."""
NAME, _ADDRESS = "node.name", "node.address"
_LAST_OCTET = '(node.address | string).split(".") | last'
NODE_VARIABLES = (NAME, _ADDRESS, _LAST_OCTET)
"""The template variables that the expressions use, apart from ``node.data``."""
_MAX_NEW_KEYS = 3
"""Values that differ in more places are different settings, rather than one with parameters."""
_DATA_VALUE = re.compile(r"[^\n{}]{1,80}")
_WORDS = re.compile(r"""([\s"'(),=])""")
_THREE_OCTETS = re.compile(r"(\d+\.){3}$")
_MAC = re.compile(r"[0-9a-f]{2}(:[0-9a-f]{2}){5}", re.IGNORECASE)
_METHODS = ("get", "items", "keys", "values")


class _NoTemplateError(Exception):
    """The values have no common template."""


class NodeTemplate:
    """One attempt to write the units of some nodes as one. ``may_add`` allows new keys in their ``data``."""

    def __init__(self, nodes: Sequence[Node], data: NodeData, known: KnownSecrets, *, may_add: bool = False) -> None:
        self._nodes, self._known = nodes, known
        self._taken = {*_METHODS, *(key for node in nodes for key in data[node.name])}
        self._new_keys_left = _MAX_NEW_KEYS if may_add else 0
        self.data: NodeData = {node.name: dict(data[node.name]) for node in nodes}
        """The data that the template needs on these nodes."""
        self.variables: set[str] = set()
        """The variables that the template reads."""

    @property
    def data_keys(self) -> list[str]:
        """The keys of ``data`` that the template reads."""
        return sorted(name.removeprefix("node.data.") for name in self.variables if name.startswith("node.data."))

    def of(self, units: Sequence[Unit]) -> Unit | None:
        """Return the unit that renders each node's own, or None."""
        shapes = [(unit.removed, [(setting.title, setting.path) for setting in unit.added]) for unit in units]
        if any(shape != shapes[0] for shape in shapes):
            return None
        added = []
        for index, first in enumerate(units[0].added):
            try:
                value = self._merge(first, first.path, [unit.added[index].value for unit in units])
            except _NoTemplateError:
                return None
            added.append(replace(first, value=value))
        return replace(units[0], added=tuple(added))

    def _merge(self, setting: PatchSetting, path: Path, values: Sequence[Any]) -> Any:
        first = values[0]
        if all(value == first for value in values):
            return first
        if any(type(value) is not type(first) for value in values):
            raise _NoTemplateError
        if isinstance(first, dict) and all(value.keys() == first.keys() for value in values):
            return {key: self._merge(setting, (*path, key), [value[key] for value in values]) for key in first}
        if isinstance(first, list) and all(len(value) == len(first) for value in values):
            columns = enumerate(zip(*values, strict=True))
            return [self._merge(setting, (*path, index), column) for index, column in columns]
        if type(first) not in (str, int) or any(self._is_secret(setting.title, path, value) for value in values):
            raise _NoTemplateError
        if is_manifest(setting.title, path) or any(map(is_long_text, values)):  # each version gets a file
            raise _NoTemplateError
        return self._from_variables(values) or self._from_new_key(setting, path, values)

    def _is_secret(self, title: str, path: Path, value: str | int) -> bool:
        names = [node.name for node in self._nodes]
        is_unclear = isinstance(value, str) and not is_public_value(title, path, value, names)
        return self._known.is_at(path, value) or is_unclear or has_placeholder(str(value))

    def _variables(self) -> dict[str, list[Any]]:
        """Return the value of each variable on each node."""
        variables: dict[str, list[Any]] = {
            NAME: [node.name for node in self._nodes],
            _ADDRESS: [str(node.address) for node in self._nodes],
        }
        for key in self.data[self._nodes[0].name]:
            values = [self.data[node.name].get(key) for node in self._nodes]
            if re.fullmatch(r"[A-Za-z]\w*", key) and key not in _METHODS and all(type(x) in (str, int) for x in values):
                variables[f"node.data.{key}"] = values
        variables[_LAST_OCTET] = [str(node.address).rpartition(".")[2] for node in self._nodes]
        return variables

    def _from_variables(self, values: Sequence[Any]) -> Expression | None:
        variables = self._variables()
        if exact := next((name for name, own in variables.items() if own == values and name != _LAST_OCTET), None):
            return self._expression(["", exact, ""])
        if not isinstance(values[0], str):
            return None
        for parts in _splits(values[0], {name: str(own[0]) for name, own in variables.items()}):
            if all(_rendered(parts, variables, index) == value for index, value in enumerate(values)):
                return self._expression(parts)
        return None

    def _from_new_key(self, setting: PatchSetting, path: Path, values: Sequence[Any]) -> Expression:
        before, after, own = _around_difference(values)
        if not self._new_keys_left or not all(_DATA_VALUE.fullmatch(str(value)) for value in own):
            raise _NoTemplateError
        self._new_keys_left -= 1
        stem = "mac" if _MAC.fullmatch(str(own[0])) else self._key_name(setting, path)
        names = (stem, *(f"{stem}{number}" for number in range(2, len(self._taken) + 3)))
        key = next(name for name in names if name not in self._taken)
        self._taken.add(key)
        for node, value in zip(self._nodes, own, strict=True):
            self.data[node.name][key] = value
        return self._expression([before, f"node.data.{key}", after])

    def _key_name(self, setting: PatchSetting, path: Path) -> str:
        """Name a value after its key and its document, such as ``rack`` or ``dataDiskSelector``."""
        keys = [part for part in path if isinstance(part, str) and part != "match"]
        document = setting.title.removeprefix(kind_of(setting.title))
        parts = [document, *(key.rpartition("/")[2] for key in keys[-1:])]
        public = " ".join(parts) if not self._known.names_in([document[1:], *keys]) else ""
        first, *words = re.findall(r"[A-Za-z][A-Za-z0-9]*|[0-9]+", public) or ["value"]
        name = first[:1].lower() + first[1:] + "".join(word[:1].upper() + word[1:] for word in words)
        return name if name[0].isalpha() else f"value{name}"

    def _expression(self, parts: Sequence[str]) -> Expression:
        """Return the expression for texts that alternate with variables."""
        self.variables.update(parts[1::2])
        terms = []
        for index, part in enumerate(parts):
            if index % 2:
                terms.append(f"({part})" if part == _LAST_OCTET else part)
            elif part:
                terms.append(literal(part))
        return Expression.joining(*terms)


def _splits(text: str, variables: Mapping[str, str]) -> Iterator[list[str]]:
    """Yield the ways to read a text as literal parts that alternate with variables: all of them, then each alone."""
    by_value = {value: name for name, value in reversed(list(variables.items())) if value and name != _LAST_OCTET}
    parts = re.split(_whole_word("|".join(map(re.escape, sorted(by_value, key=len, reverse=True)))), text)
    yield [by_value[part] if index % 2 else part for index, part in enumerate(parts)]
    for name, value in variables.items():
        for match in re.finditer(_whole_word(re.escape(value)), text):
            before = text[: match.start()]
            if name != _LAST_OCTET or _THREE_OCTETS.search(before):
                yield [before, name, text[match.end() :]]


def _whole_word(pattern: str) -> str:
    return rf"(?<![A-Za-z0-9])({pattern})(?![A-Za-z0-9])"


def _rendered(parts: Sequence[str], variables: Mapping[str, Sequence[Any]], node: int) -> str:
    return "".join(str(variables[part][node]) if index % 2 else part for index, part in enumerate(parts))


def _common_start(lists: Sequence[Sequence[str]]) -> list[str]:
    columns = takewhile(lambda column: len(set(column)) == 1, zip(*lists, strict=False))
    return [column[0] for column in columns]


def _around_difference(values: Sequence[Any]) -> tuple[str, str, list[Any]]:
    """Return the words with which all values start and end, and what each has in between."""
    if not isinstance(values[0], str):
        return "", "", list(values)
    words = [_WORDS.split(value) for value in values]
    start = _common_start(words)
    end = _common_start([own[len(start) :][::-1] for own in words])[::-1]
    return "".join(start), "".join(end), ["".join(own[len(start) : len(own) - len(end)]) for own in words]
