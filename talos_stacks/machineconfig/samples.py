"""Sample values for secrets in fields that cannot hold a placeholder, such as an address, a number or a Boolean."""

import re
from collections.abc import Callable, Sequence
from dataclasses import replace
from functools import lru_cache

from talos_stacks.machineconfig.diff import parse_documents
from talos_stacks.machineconfig.generation import generate_args
from talos_stacks.machineconfig.model import Patch
from talos_stacks.machineconfig.paths import Path, leaves, title_of
from talos_stacks.machineconfig.placeholder import (
    has_placeholder,
    placeholder,
    placeholders_like,
    replace_secret_scalars,
    secrets_in,
)
from talos_stacks.machinery import Bundle, ConfigError, generate_configuration
from talos_stacks.machinery.structure import Scalar, Type
from talos_stacks.machinery.yaml.load import ScalarNode, load
from talos_stacks.machinery.yaml.spans import read_spans
from talos_stacks.topology import Node, Topology

SampledPaths = dict[tuple[str, Path], str]
"""The placeholder for each document title and path at which a config has a sample."""
_FORMATS = {
    "address": "192.0.2.{}",
    "addressport": '"192.0.2.{}:1"',
    "prefix": "192.0.2.{}/32",
    "mac": '"02:00:00:00:0{:03x}"',
    "duration": "{}s",
    "url": '"https://192.0.2.{}"',
    "base64": '"{:04}"',
    **dict.fromkeys(("bytes", "oldbytes", "size", "oldsize", "disksize", "diskcondition"), "{}GiB"),
}
"""The sample for a number, by Talos type. Other types take the number itself, unless they have fixed values."""
_CHOICES = {"bool": ("true", "false"), "failovermac": ("active", "follow")}
_TAGS = {"tag:yaml.org,2002:int": "int", "tag:yaml.org,2002:float": "int", "tag:yaml.org,2002:bool": "bool"}
"""The type of a secret in a free-form map, by the tag that the patch gives it."""
_SAMPLE = re.compile(r"true|\d{1,3}(s|GiB)?|(https://)?192\.0\.2\.\d+(/32|:1)?")
_COUNT = 100
"""The number of distinct samples. Twice as many still fit into one byte."""


def with_samples(patches: Sequence[Patch], *, varied: str = "") -> tuple[Patch, ...]:
    """Return patches that Talos can decode, with another sample for each secret. That of ``varied`` is changed."""
    names = tuple(sorted({name for patch in patches if has_placeholder(patch.text) for name in patch.secrets}))
    return tuple(_sampled(patch, names, varied) if has_placeholder(patch.text) else patch for patch in patches)


def is_sample(text: str) -> bool:
    """Return whether a value may be a sample."""
    return bool(_SAMPLE.fullmatch(text))


def sampled_paths(patches: Sequence[Patch], generate: Callable[[Sequence[Patch]], str]) -> SampledPaths:
    """Return where the samples end up in a config, which is where it changes with them. Raises ConfigError."""
    sampled = with_samples(patches)
    if sampled == tuple(patches):
        return {}
    values = dict(leaves(parse_documents(generate(sampled))))
    paths: SampledPaths = {}
    for name in sorted({name for patch in patches for name in patch.secrets}):
        if (varied := with_samples(patches, varied=name)) != sampled:
            others = dict(leaves(parse_documents(generate(varied))))
            changed = (path for path, value in values.items() if others.get(path) != value)
            paths |= {(str(path[0]), path[1:]): placeholder(name) for path in changed}
    return paths


def with_placeholders(text: str, paths: SampledPaths) -> str:
    """Return a config with placeholders in place of its samples. It is for display, since Talos cannot decode it."""
    if not paths:
        return text
    documents = zip(load(text), read_spans(text), strict=True)
    spans = [(title_of(values), span) for values, root in documents if values for span in root.walk()]
    for title, span in reversed(spans):
        if (title, span.path) in paths:
            text = text[: span.start] + paths[title, span.path] + text[span.end :]
    return text


def placeholder_config(topology: Topology, node: Node, patches: Sequence[Patch], bundle: Bundle) -> str | None:
    """Return a node's config with placeholders for all secrets, also those in ``bundle``, or None if it is invalid."""
    placeholders = placeholders_like(bundle)

    def generate(sampled: Sequence[Patch]) -> str:
        return generate_configuration(generate_args(topology, node, sampled, placeholders))

    try:
        return with_placeholders(generate(with_samples(patches)), sampled_paths(patches, generate))
    except ConfigError:
        return None


@lru_cache(maxsize=4096)
def _sampled(patch: Patch, names: tuple[str, ...], varied: str) -> Patch:
    def sample(node: ScalarNode, kind: Type | None) -> str | None:
        own = [name for name in secrets_in(node.value) if name in names]
        type_name = _TAGS.get(node.tag) or _rejecting_type(node, kind)
        return _sample(type_name, names.index(own[0]), is_varied=own[0] == varied) if own and type_name else None

    try:
        return replace(patch, text=replace_secret_scalars(patch.text, sample))
    except ConfigError:  # the checks report this, with its line number
        return patch


def _rejecting_type(node: ScalarNode, kind: Type | None) -> str:
    """Return the name of a scalar's type if that cannot hold the scalar."""
    if not isinstance(kind, Scalar):
        return ""
    try:
        kind.kind.read(node)
    except ValueError:
        return kind.name
    return ""


def _sample(type_name: str, index: int, *, is_varied: bool) -> str:
    if type_name.startswith("("):  # an enum, whose first name is the zero value
        names = [name for name in type_name[1:-1].split("|") if not name.endswith("(0)")]
        choices = names[1:3] if len(names) > 2 else (names[-1], names[0])
        return choices[is_varied]
    if type_name in _CHOICES:
        return _CHOICES[type_name][is_varied]
    return _FORMATS.get(type_name, "{}").format(1 + index % _COUNT + is_varied * _COUNT)
