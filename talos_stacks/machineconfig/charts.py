"""Rendered Helm charts: where they are stored, and whether they still match the stack file.

Each file's header records the settings that it was rendered from, so a preview needs neither the chart nor helm.
"""

import hashlib
import json
import re
from collections.abc import Iterator
from dataclasses import dataclass
from typing import Any

from talos_stacks.core.trees import map_strings
from talos_stacks.findings import Finding, Location, join_names, secret_placeholder
from talos_stacks.machineconfig.layers import MANIFESTS
from talos_stacks.machineconfig.model import project_path
from talos_stacks.machineconfig.placeholder import placeholder, with_markers
from talos_stacks.topology import Topology
from talos_stacks.topology.manifests import SECRET_REFERENCE

UPDATE_COMMAND = "talos-stacks manifests update"
# Existing files are recognized by this exact line, so it must not change.
_HEADER_START = f"# Rendered by `{UPDATE_COMMAND}`, which replaces it: changes belong into the chart's values."
_HEADER = re.compile(r"(?:#.*\n)*# text: .*\n")
_HEADER_FIELD = re.compile(r"^# (\w+): (.*)$", re.MULTILINE)
_TEXT = "text"
_SKIPPED = "skippedHooks"
_UNDEFINED = "undefinedObjects"
_HOOKS_MANUAL = "docs/how-to/manifests.md#hooks"


@dataclass(frozen=True)
class SkippedHooks:
    """What a rendered chart lacks, compared with an installation by Helm."""

    hooks: tuple[str, ...] = ()
    undefined: tuple[str, ...] = ()
    """The objects that the chart's pods need, and that the hooks may create."""


def chart_path(topology: Topology, name: str) -> str:
    """Return the path of a rendered chart, relative to ``patches/``."""
    return f"{MANIFESTS}/{topology.name}/{name}.yaml"


def render_settings(topology: Topology, name: str) -> dict[str, str]:
    """Return the settings that a rendered chart depends on, by stack file key. The values are given as a digest."""
    chart = topology.manifests.charts[name]
    return {
        "repository": chart.repository,
        "chart": chart.chart or name,
        "version": chart.version,
        "digest": chart.digest or "",
        "namespace": chart.namespace,
        "podSecurity": chart.pod_security or "",
        "apiVersions": " ".join(chart.api_versions),
        "hooks": "apply" if chart.hooks == "apply" else "",
        "values": _digest(json.dumps(chart.values, sort_keys=True, default=str)),
        "kubernetes": str(topology.versions.kubernetes.contract),
    }


def with_header(topology: Topology, name: str, text: str, skipped: SkippedHooks | None = None) -> str:
    header_fields = render_settings(topology, name)
    if skipped:
        header_fields[_SKIPPED] = _on_one_line(skipped.hooks)
        header_fields[_UNDEFINED] = _on_one_line(skipped.undefined)
    header_fields[_TEXT] = _digest(text)
    return "\n".join([_HEADER_START, *(f"# {key}: {value}" for key, value in header_fields.items() if value), text])


def is_rendered(stored: str) -> bool:
    return stored.startswith(_HEADER_START)


def without_header(stored: str) -> str:
    match = _HEADER.match(stored)
    return stored[match.end() :] if match else stored


def read_header(stored: str) -> dict[str, str]:
    header = _HEADER.match(stored)
    return dict(_HEADER_FIELD.findall(header[0])) if header else {}


def check_skipped_hooks(topology: Topology, name: str, stored: str) -> Iterator[Finding]:
    """Warn about the install hooks that a stored chart lacks, unless the stack file says what to do with them."""
    header_fields = read_header(stored)
    if topology.manifests.charts[name].hooks or _SKIPPED not in header_fields:
        return
    hooks = join_names(header_fields[_SKIPPED].split(", "), limit=6)
    message = f"lacks the hooks that Helm would run to install it, which may create certificates or passwords: {hooks}"
    if undefined := header_fields.get(_UNDEFINED):
        message += f". Its pods need {join_names(undefined.split(', '), limit=6)}, which it does not define"
    hint = (
        f"to keep the hooks, set `hooks: apply` on the chart and run `{UPDATE_COMMAND}`; if the chart works without"
        f" them, set `hooks: skip` ({_HOOKS_MANUAL})"
    )
    yield Finding(Location(path=("manifests", "charts", name)), message, hint)


def check_stale(topology: Topology, name: str, stored: str | None) -> Iterator[Finding]:
    """Report why a chart must be rendered again. ``stored`` is the text of its file, or None if there is no file."""
    file = project_path(chart_path(topology, name))
    path = ("manifests", "charts", name)
    hint = f"run `{UPDATE_COMMAND}`"
    if stored is None:
        yield Finding(Location(path=path), f"is not rendered: {file} does not exist", hint)
        return
    header_fields = read_header(stored)
    changed = [key for key, value in render_settings(topology, name).items() if header_fields.get(key, "") != value]
    if changed:
        yield Finding(Location(path=path), f"{file} was rendered with different settings: {', '.join(changed)}", hint)
    elif header_fields[_TEXT] != _digest(without_header(stored)):
        message = "was edited after it was rendered, and rendering it again would undo the edit"
        yield Finding(Location(file), message, f"move the change into the chart's values and {hint}")


def with_placeholders(values: Any) -> Any:
    return map_strings(lambda text: SECRET_REFERENCE.sub(lambda match: placeholder(match[1]), text), values)


def markers_to_placeholders(text: str, secrets: frozenset[str]) -> str:
    """Replace the secret markers in a stored chart with placeholders. Every marker is inside a quoted string."""
    for name in secrets:
        text = text.replace(secret_placeholder(name), placeholder(name, 1))
    return text


def _on_one_line(names: tuple[str, ...]) -> str:
    return " ".join(with_markers(", ".join(names)).split())


def _digest(text: str) -> str:
    return hashlib.sha256(text.encode()).hexdigest()
