"""`talos-stacks explain`: show which file and line set a machine config value, and what it overrode."""

from collections.abc import Iterator
from typing import Any

import click

from talos_stacks.cli.decorators import command, files_only_option, output_option, stack_option
lazy from talos_stacks.cli.options import Options, declared_stacks
lazy from talos_stacks.core.console.terminal import colorize, print_json, print_verbatim
lazy from talos_stacks.core.trees import map_strings
lazy from talos_stacks.engine.configs.explanations import HIDDEN, Explanation, explain_path, safe_value, stack_of_node
lazy from talos_stacks.engine.configs.rendered_configs import prepare
lazy from talos_stacks.machineconfig.provenance.trace import ValueEvent
lazy from talos_stacks.machinery.yaml import emit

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


@command("explain", help=_ABOUT, epilog=_EPILOG)
@click.argument("node_name", metavar="NODE", help="the node's name")
@click.argument("path", help="the path of the value, such as machine.certSANs")
@stack_option("the one that has this node")
@files_only_option
@output_option()
def run(options: Options, node_name: str, path: str) -> int:
    prepared = prepare(stack_of_node(declared_stacks(options), node_name))
    node = prepared.node(node_name)
    entries = explain_path(prepared, node, path)
    if options.output == "json":
        result = {"node": node.name, "stack": prepared.stack, "entries": [_to_json(entry) for entry in entries]}
        print_json(map_strings(prepared.file.unknown.mask, result), verbatim=True)
        return 0
    for entry in entries:
        for line in _format_entry(entry):
            print_verbatim(prepared.file.unknown.mask(line))
    return 0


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
    value = safe_value(entry, step)
    text = HIDDEN if value == HIDDEN else emit.format_scalar(value, "")
    return text if len(text) <= _MAX_VALUE_LENGTH else f"{text[:_MAX_VALUE_LENGTH]}..."


def _to_json(entry: Explanation) -> dict[str, Any]:
    last = entry.steps[-1]
    return {
        "path": str(entry.location),
        "value": None if last.deleted else safe_value(entry, last),
        "deleted": last.deleted,
        "steps": [
            {
                "file": step.origin.path,
                "line": step.origin.line,
                "origin": str(step.origin),
                "deletes": step.deleted,
                "value": safe_value(entry, step),
            }
            for step in entry.steps
        ],
    }
