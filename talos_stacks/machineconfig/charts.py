"""Rendered charts: where they are kept, and whether each still follows from the stack file.

The head of a file says what it was rendered from, so that a preview needs neither the chart nor helm.
"""

import hashlib
import json
import re
from collections.abc import Iterator, Mapping
from typing import Any

from talos_stacks.findings import Finding, Place, mark
from talos_stacks.machineconfig.layers import MANIFESTS
from talos_stacks.machineconfig.model import in_patches
from talos_stacks.machineconfig.placeholder import placeholder
from talos_stacks.topology import Topology
from talos_stacks.topology.manifests import ASKED

UPDATE = "talos-stacks manifests update"
_FIRST = f"# Rendered by `{UPDATE}`, which replaces it: changes belong into the chart's values."
_HEAD = re.compile(r"(?:#.*\n)*# text: .*\n")
_LINE = re.compile(r"^# (\w+): (.*)$", re.MULTILINE)
_TEXT = "text"


def file_of(topology: Topology, name: str) -> str:
    """Return where the chart of this name is kept, below `patches/`."""
    return f"{MANIFESTS}/{topology.name}/{name}.yaml"


def origin(topology: Topology, name: str) -> dict[str, str]:
    """Return what a rendering depends on, by the keys of the stack file; of values a digest."""
    chart = topology.manifests.charts[name]
    return {
        "repository": chart.repository,
        "chart": chart.chart or name,
        "version": chart.version,
        "digest": chart.digest or "",
        "namespace": chart.namespace,
        "podSecurity": chart.pod_security or "",
        "apiVersions": " ".join(chart.api_versions),
        "values": _digest(json.dumps(chart.values, sort_keys=True, default=str)),
        "kubernetes": str(topology.versions.kubernetes.contract),
    }


def with_head(topology: Topology, name: str, text: str) -> str:
    """Return a rendering as it is kept."""
    said = origin(topology, name) | {_TEXT: _digest(text)}
    return "\n".join([_FIRST, *(f"# {key}: {value}" for key, value in said.items() if value), text])


def is_rendered(kept: str) -> bool:
    """Whether a file was written by that command."""
    return kept.startswith(_FIRST)


def without_head(kept: str) -> str:
    """Return the objects of a file alone."""
    found = _HEAD.match(kept)
    return kept[found.end() :] if found else kept


def stale(topology: Topology, name: str, kept: str | None) -> Iterator[Finding]:
    """Say why a chart is to be rendered again; ``kept`` is the text of its file, None where there is none."""
    file, path, cure = in_patches(file_of(topology, name)), ("manifests", "charts", name), f"run `{UPDATE}`"
    if kept is None:
        yield Finding(Place(path=path), f"is not rendered: there is no {file}", cure)
        return
    head = _HEAD.match(kept)
    said = dict(_LINE.findall(head[0])) if head else {}
    other = [key for key, value in origin(topology, name).items() if said.get(key, "") != value]
    if other:
        yield Finding(Place(path=path), f"{file} was rendered with other settings: {', '.join(other)}", cure)
    elif said[_TEXT] != _digest(without_head(kept)):
        message = "was changed after it was rendered, and the next rendering would undo that"
        yield Finding(Place(file), message, f"write it into the chart's values and {cure}")


def with_placeholders(values: Any) -> Any:
    """Return a chart's values as helm gets them: with a placeholder for each secret."""
    if isinstance(values, str):
        return ASKED.sub(lambda found: placeholder(found[1]), values)
    if isinstance(values, Mapping):
        return {key: with_placeholders(each) for key, each in values.items()}
    return [with_placeholders(each) for each in values] if isinstance(values, list) else values


def asking(text: str, secrets: frozenset[str]) -> str:
    """Return a kept rendering with placeholders for its marks, each of which is in quotes there."""
    for name in secrets:
        text = text.replace(mark(name), placeholder(name, 1))
    return text


def _digest(text: str) -> str:
    return hashlib.sha256(text.encode()).hexdigest()
