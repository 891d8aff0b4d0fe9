"""`talos-stacks explain`: show which file and line set a machine config value, and what it overrode."""

from collections.abc import Iterator
from dataclasses import dataclass, replace
from typing import Any

import click

from talos_stacks.cli.decorators import command, output_option, stack_option
lazy from talos_stacks.cli.options import Options, declared_stacks
lazy from talos_stacks.core.console.terminal import colorize, print_json, print_verbatim
lazy from talos_stacks.core.errors import CliError
lazy from talos_stacks.core.secrets.formats import has_secret_object
lazy from talos_stacks.core.trees import map_strings, walk
lazy from talos_stacks.engine.configs.rendered_configs import prepare
lazy from talos_stacks.engine.stack_file import StackFile
lazy from talos_stacks.machineconfig import paths
lazy from talos_stacks.machineconfig.final_config import SampledPaths
lazy from talos_stacks.machineconfig.paths import ConfigPath, Path
lazy from talos_stacks.machineconfig.placeholder import with_all_markers
lazy from talos_stacks.machineconfig.provenance.origins import Origins
lazy from talos_stacks.machineconfig.provenance.trace import ValueEvent, ValueEvents
lazy from talos_stacks.machineconfig.redaction import is_hidden, secret_files
lazy from talos_stacks.machinery.yaml import emit
lazy from talos_stacks.topology.node_ranges import expand_nodes

_ABOUT = """Show which file and line set a value in a node's machine config, and which values it overrode, newest
first. For a map or a list, every value in it is explained, including those that a patch deleted.

Write the path as in the machine config, with list items by index. For a document with a kind, put the
kind first: UserVolumeConfig/local:provisioning.minSize. A key that contains dots can go in brackets.
A field such as cluster.clusterName is also found in the document that replaces it, and the reverse.

Values that Talos generates from the topology (name, endpoint, role, Kubernetes images) are traced to
their line in the stack file. Secrets of the stack appear as placeholders such as <secret name>.
(hidden) replaces a literal value in a patch that looks like a secret or is in a field for one."""
_EPILOG = """examples:
  talos-stacks explain lab-worker-01 machine.certSANs
  talos-stacks explain lab-controlplane-01 'LinkConfig/eth0:addresses[0]'
  talos-stacks explain lab-worker-01 HostnameConfig:hostname --output json"""
_MAX_VALUE_LENGTH = 500
HIDDEN = "(hidden)"


@command("explain", help=_ABOUT, epilog=_EPILOG)
@click.argument("node_name", metavar="NODE", help="the node's name")
@click.argument("path", help="the path of the value, such as machine.certSANs")
@stack_option("the one that has this node")
@output_option()
def run(options: Options, node_name: str, path: str) -> int:
    prepared = prepare(_select_stack(options, node_name))
    node = prepared.node(node_name)
    origins = prepared.origins(node)
    sampled = prepared.sampled_paths(node)
    entries = [_without_sample(entry, sampled) for entry in _explain_path(origins, path.rstrip("."))]
    if not entries:
        deleted_paths = (paths.format_config_path(title, removed) for title, removed, _ in origins.removed)
        similar = paths.similar_paths(origins.documents, path, deleted_paths)
        hint = f"; similar paths: {with_all_markers(', '.join(similar))}" if similar else ""
        raise CliError(f"{node.name} has no value at {path}, and no patch deletes one{hint}")
    if options.output == "json":
        result = {"node": node.name, "stack": prepared.stack, "entries": [_to_json(entry) for entry in entries]}
        print_json(map_strings(prepared.file.unknown.mask, result), verbatim=True)
        return 0
    for entry in entries:
        for line in _format_entry(entry):
            print_verbatim(prepared.file.unknown.mask(line))
    return 0


# A dataclass evaluates its annotations, which would resolve the lazy imports.
type _Path = Path
type _Steps = ValueEvents


@dataclass(frozen=True)
class Explanation:
    """One value, and the steps that set or deleted it."""

    title: str
    path: _Path
    steps: _Steps
    is_secret: bool = False
    """Whether the value's document declares it secret."""

    @property
    def location(self) -> ConfigPath:
        return ConfigPath(self.title, self.path)


def _without_sample(entry: Explanation, sampled: SampledPaths) -> Explanation:
    """Show the secret instead of the sample that stands for it in a field such as an address or a number."""
    if (entry.title, entry.path) not in sampled:
        return entry
    *earlier, last = entry.steps
    return replace(entry, steps=(*earlier, replace(last, value=sampled[entry.title, entry.path])))


def _explain_path(origins: Origins, text: str) -> list[Explanation]:
    """Return each value under a path in document order, followed by the values deleted there."""
    present: dict[ConfigPath, Explanation] = {}
    for title, path in paths.find_setting(origins.documents, text):
        for leaf, _ in paths.leaves(paths.value_at(origins.documents[title], path), path):
            present[ConfigPath(title, leaf)] = Explanation(title, leaf, origins.steps(title, leaf))
    deleted = (Explanation(*entry) for entry in origins.removed)
    entries = [
        *present.values(),
        *(entry for entry in deleted if entry.location not in present and _is_at(entry.location, text)),
    ]
    secret = secret_files(origins.documents)
    return [replace(entry, is_secret=(entry.title, entry.path[:1]) in secret) for entry in entries]


def _is_at(location: ConfigPath, text: str) -> bool:
    """Return whether a location or its setting is at or below the path that the user typed, ignoring brackets."""
    wanted = paths.normalize_path(text)
    for spelling in (str(location), ".".join(map(str, location.setting))):
        path = paths.normalize_path(spelling)
        if path == wanted or path.startswith((f"{wanted}.", f"{wanted}:")):
            return True
    return False


def _select_stack(options: Options, node_name: str) -> StackFile:
    """Return the stack that --stack names, or the only one that has the node."""
    stacks = declared_stacks(options)
    if len(stacks) == 1:
        return stacks[0]
    matches = [stack for stack in stacks if node_name in set(_node_names(stack.cluster))]
    if len(matches) == 1:
        return matches[0]
    names = ", ".join(stack.name for stack in matches or stacks)
    if matches:
        raise CliError(f"several stacks have a node {node_name}: {names}; choose one with --stack")
    raise CliError(f"no stack has a node {node_name}; the stacks are {names}")


def _node_names(cluster: Any) -> Iterator[str]:
    expanded = expand_nodes(cluster).cluster
    nodes = expanded.get("nodes") if isinstance(expanded, dict) else None
    for node in nodes if isinstance(nodes, list) else ():
        if isinstance(node, dict):
            yield str(node.get("name"))


def _format_entry(entry: Explanation) -> Iterator[str]:
    steps, display_path = entry.steps, colorize(str(entry.location), "bold")
    last = steps[-1]
    if last.deleted:
        yield f"{display_path}: {colorize('deleted', 'red')}"
    else:
        yield f"{display_path} = {_format_value(entry, last)}"
    yield f"  {'deleted' if last.deleted else 'set'} by {colorize(str(last.origin), 'green')}"
    for later, step in zip(reversed(steps), reversed(steps[:-1]), strict=False):
        yield f"  {_describe_previous(entry, step, later)}"


def _describe_previous(entry: Explanation, step: ValueEvent, later: ValueEvent) -> str:
    """Describe the value that `later` replaced."""
    if step.deleted:
        return f"after it was deleted by {step.origin}"
    return f"{'it was' if later.deleted else 'overrides'} {_format_value(entry, step)} from {step.origin}"


def _format_value(entry: Explanation, step: ValueEvent) -> str:
    value = _safe_value(entry, step)
    text = HIDDEN if value == HIDDEN else emit.format_scalar(value, "")
    return text if len(text) <= _MAX_VALUE_LENGTH else f"{text[:_MAX_VALUE_LENGTH]}..."


def _safe_value(entry: Explanation, step: ValueEvent) -> Any:
    """Return a step's value with placeholders for secrets, or HIDDEN if a patch has a secret in plaintext."""
    value = map_strings(with_all_markers, step.value, keys=True)
    if isinstance(value, int) and entry.path[-1:] == ("permissions",):
        return emit.Verbatim(f"0o{value:o}")  # octal, as in the patches
    if any(isinstance(item, str) and has_secret_object(item) for _, item in walk(value)):
        return HIDDEN  # A placeholder in a manifest says nothing about its other values.
    is_secret = entry.is_secret or is_hidden(entry.title, entry.path, value)
    return HIDDEN if is_secret and value == step.value else value


def _to_json(entry: Explanation) -> dict[str, Any]:
    last = entry.steps[-1]
    return {
        "path": str(entry.location),
        "value": None if last.deleted else _safe_value(entry, last),
        "deleted": last.deleted,
        "steps": [
            {
                "file": step.origin.path,
                "line": step.origin.line,
                "origin": str(step.origin),
                "deletes": step.deleted,
                "value": _safe_value(entry, step),
            }
            for step in entry.steps
        ],
    }
