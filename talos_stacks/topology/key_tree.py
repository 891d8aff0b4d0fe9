"""The keys that a stack file may have at each depth, derived from the topology models."""

from __future__ import annotations

import typing
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from functools import cache, cached_property
from typing import Annotated, Any

from pydantic import BaseModel, TypeAdapter, ValidationError
from pydantic.fields import FieldInfo

from talos_stacks.findings import Path
from talos_stacks.topology.introspection import entry_type, fields_of, model_of, unwrap
from talos_stacks.topology.node import Node
from talos_stacks.topology.node_ranges import RANGE_KEYS
from talos_stacks.topology.topology import Topology

ANY_NAME, ANY_INDEX = "NAME", "[]"
EXTENDS = "extends"
"""The cluster's key for its shared files. It is in no model, because the files are merged before validation."""


@dataclass(frozen=True, eq=False)
class KeyTree:
    """The type of one value: a section with fixed ``keys``, a list or mapping with one ``entry`` type, or neither."""

    annotation: Any
    definition: FieldInfo | None = None
    node: Any = field(default=None, repr=False)
    """The platform's node model, whose keys the ``nodes`` defaults of roles and zones have."""

    @cached_property
    def keys(self) -> Mapping[str, KeyTree]:
        """The keys of a section."""
        model = model_of(self.annotation)
        if model is None:
            return {}
        keys = {key: KeyTree(info.annotation, info, self.node) for key, info in fields_of(model).items()}
        if self.node and "nodes" in keys and keys["nodes"].is_free_form:
            keys["nodes"] = KeyTree(self.node, keys["nodes"].definition, self.node)
        if issubclass(model, Topology):
            keys[EXTENDS] = KeyTree(str | list[str])
        return keys | dict.fromkeys(RANGE_KEYS if issubclass(model, Node) else (), KeyTree(int))

    @cached_property
    def entry(self) -> KeyTree | None:
        """The type of the entries of a list, or of a mapping whose keys the user chooses."""
        annotation = entry_type(self.annotation)
        return None if annotation is None else KeyTree(annotation, None, self.node)

    @cached_property
    def has_names(self) -> bool:
        """Whether this is a mapping whose keys the user chooses."""
        return typing.get_origin(unwrap(self.annotation)) is dict

    @property
    def is_free_form(self) -> bool:
        """Whether this is a mapping that takes any value."""
        return self.has_names and self.entry is not None and self.entry.annotation is Any

    @property
    def ignores_unknown_keys(self) -> bool:
        """Whether this section depends on a platform that is not known."""
        model = model_of(self.annotation)
        return model is not None and model.model_config.get("extra") == "ignore"

    @property
    def is_required(self) -> bool:
        """Whether the section that has this key must set it."""
        return self.definition is not None and self.definition.is_required()

    def accepts(self, value: object) -> bool:
        """Return whether a value is valid by itself, without the rules between keys."""
        metadata = self.definition.metadata if self.definition else ()
        annotation: Any = Annotated[self.annotation, *metadata] if metadata else self.annotation
        try:
            TypeAdapter(annotation).validate_python(value)
        except ValidationError:
            return False
        return True

    def resembles(self, value: object) -> bool:
        """Return whether a value has roughly the right form, although it may have errors."""
        if self.keys:
            return isinstance(value, dict) and (not value or not self.keys.keys().isdisjoint(value))
        return isinstance(value, dict) == self.has_names or self.accepts(value)

    def children(self, value: object) -> Iterator[tuple[str | int, KeyTree, Any]]:
        """Yield the key or index, the type and the value of each known part of a value."""
        if isinstance(value, dict):
            for key, item in value.items():
                if tree := self.entry if self.has_names else self.keys.get(key):
                    yield key, tree, item
        elif isinstance(value, list) and self.entry and not self.has_names:
            yield from ((index, self.entry, item) for index, item in enumerate(value))

    def knows_keys(self, value: object) -> bool:
        """Return whether all sections in a value are mappings without unknown keys."""
        if self.keys and (value is None or (isinstance(value, dict) and not value.keys() <= self.keys.keys())):
            return False
        return all(tree.knows_keys(item) for _, tree, item in self.children(value))

    def sections_with(self, key: str, path: Path = ()) -> Iterator[tuple[Path, KeyTree]]:
        """Yield the path of each section at any depth that has a key, and the key's type."""
        if key in self.keys:
            yield path, self.keys[key]
        for name, tree in self.keys.items():
            yield from tree.sections_with(key, (*path, name))
        if self.entry:
            yield from self.entry.sections_with(key, (*path, ANY_NAME if self.has_names else ANY_INDEX))


@cache
def key_tree(model: type[BaseModel]) -> KeyTree:
    """Return the tree of a cluster's or a foundation's model."""
    nodes = fields_of(model).get("nodes")
    return KeyTree(model, None, entry_type(nodes.annotation) if nodes else None)
