"""The objects of one rendering: their names, what differs in another one, images whose tag floats."""

import json
import re
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from functools import cached_property
from typing import Any

from talos_stacks.machineconfig.paths import MAIN, leaves, written
from talos_stacks.machinery import ConfigError
from talos_stacks.machinery.yaml.load import load

_SEPARATOR = re.compile(r"^---(?:[ \t].*)?$\n?", re.MULTILINE)
_HOOK = "helm.sh/hook"
_CONTAINERS = re.compile(r"(?:^|\.)(?:initContainers|containers|ephemeralContainers)\[[0-9]+\]\.image$")
_PINNED = re.compile(r"@sha256:[0-9a-f]{64}$|:(?!latest$)[\w.-]+$")


@dataclass(frozen=True)
class Document:
    """One document of a rendering: its text, and what it says."""

    text: str = field(repr=False)
    value: Mapping[str, Any] = field(repr=False)

    @property
    def metadata(self) -> Mapping[str, Any]:
        """Its metadata."""
        return self.value.get("metadata") or {}

    @property
    def name(self) -> str:
        """`Secret kube-system/cilium-ca`, as messages name it."""
        places = (str(self.metadata[key]) for key in ("namespace", "name") if self.metadata.get(key))
        return f"{self.value.get('kind')} {'/'.join(places)}"

    @property
    def hook(self) -> str:
        """When helm would make it and no one else does; empty for what belongs to the release."""
        return str((self.metadata.get("annotations") or {}).get(_HOOK, ""))

    @cached_property
    def leaves(self) -> dict[str, Any]:
        """Every value by its place."""
        return {written(MAIN, path): value for path, value in leaves(self.value)}

    @property
    def floating(self) -> Iterator[str]:
        """Yield the images that can be others tomorrow."""
        for place, value in self.leaves.items():
            if _CONTAINERS.search(place) and not _PINNED.search(str(value).rpartition("/")[2]):
                yield str(value)


def documents(rendering: str) -> list[Document]:
    """Return what has objects in it. Raises machinery.ConfigError for what is not YAML."""
    found = [(text, value) for text in _SEPARATOR.split(rendering) for value in load(text) if value]
    return [each for text, value in found for each in _of(text, value)]


def _of(text: str, value: Any) -> Iterator[Document]:
    """Yield an object, or each one of a list: a namespace is written into single ones."""
    if not isinstance(value, dict) or not value.get("kind"):
        raise ConfigError("a document has no kind")
    if str(value["kind"]).endswith("List") and isinstance(value.get("items"), list):
        for item in value["items"]:
            yield from _of(json.dumps(item, indent=2), item)
    else:
        yield Document(text, value)


def differences(first: list[Document], second: list[Document]) -> Iterator[tuple[str, str]]:
    """Yield the object and the place of all that differs, and no value: it is a key more often than not."""
    ours, theirs = ({each.name: each.leaves for each in side} for side in (first, second))
    for name in dict.fromkeys((*ours, *theirs)):
        if name not in ours or name not in theirs:
            yield name, ""
            continue
        for place in dict.fromkeys((*ours[name], *theirs[name])):
            if ours[name].get(place, ...) != theirs[name].get(place, ...):
                yield name, place
