"""Parse a rendered chart into objects, and compare two renderings."""

import json
import re
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from functools import cached_property
from typing import Any

from talos_stacks.machineconfig.paths import MAIN, format_config_path, leaves
from talos_stacks.machinery import ConfigError
from talos_stacks.machinery.releases.versions import ImageRef
from talos_stacks.machinery.yaml.load import load

_SEPARATOR = re.compile(r"^---(?:[ \t].*)?$\n?", re.MULTILINE)
_HOOK = "helm.sh/hook"
_CONTAINERS = re.compile(r"(?:^|\.)(?:initContainers|containers|ephemeralContainers)\[[0-9]+\]\.image$")


@dataclass(frozen=True)
class ManifestObject:
    """One Kubernetes object, as text and parsed."""

    text: str = field(repr=False)
    value: Mapping[str, Any] = field(repr=False)

    @property
    def metadata(self) -> Mapping[str, Any]:
        """The object's metadata."""
        return self.value.get("metadata") or {}

    @property
    def name(self) -> str:
        """The name for messages, such as `Secret kube-system/cilium-ca`."""
        parts = (str(self.metadata[key]) for key in ("namespace", "name") if self.metadata.get(key))
        return f"{self.value.get('kind')} {'/'.join(parts)}"

    @property
    def hook(self) -> str:
        """The object's Helm hook, such as `pre-install`. Empty for a regular object of the release."""
        return str((self.metadata.get("annotations") or {}).get(_HOOK, ""))

    @cached_property
    def leaves(self) -> dict[str, Any]:
        """All leaf values, by path."""
        return {format_config_path(MAIN, path): value for path, value in leaves(self.value)}

    @property
    def floating_images(self) -> Iterator[str]:
        """The container images that are not pinned by a tag or digest."""
        for path, value in self.leaves.items():
            if _CONTAINERS.search(path) and not _is_pinned(ImageRef.parse(str(value))):
                yield str(value)


def _is_pinned(image: ImageRef) -> bool:
    return bool(image.digest) or image.tag not in ("", "latest")


def parse_documents(rendering: str) -> list[ManifestObject]:
    """Return the objects in a rendering. Raises machinery.ConfigError for invalid YAML."""
    parsed = [(text, value) for text in _SEPARATOR.split(rendering) for value in load(text) if value]
    return [document for text, value in parsed for document in _flatten(text, value)]


def _flatten(text: str, value: Any) -> Iterator[ManifestObject]:
    """Yield an object, or each item of a List, because namespaces are added to single objects."""
    if not isinstance(value, dict) or not value.get("kind"):
        raise ConfigError("a document has no kind")
    if str(value["kind"]).endswith("List") and isinstance(value.get("items"), list):
        for item in value["items"]:
            yield from _flatten(json.dumps(item, indent=2), item)
    else:
        yield ManifestObject(text, value)


def differences(first: list[ManifestObject], second: list[ManifestObject]) -> Iterator[tuple[str, str]]:
    """Yield the object and path of each difference. Values are omitted, because they are often private keys."""
    ours, theirs = ({document.name: document.leaves for document in side} for side in (first, second))
    for name in dict.fromkeys((*ours, *theirs)):
        if name not in ours or name not in theirs:
            yield name, ""
            continue
        for path in dict.fromkeys((*ours[name], *theirs[name])):
            if ours[name].get(path, ...) != theirs[name].get(path, ...):
                yield name, path
