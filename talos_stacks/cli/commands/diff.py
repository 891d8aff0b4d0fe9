"""`talos-stacks diff`: compare machine configs between running nodes, renderings or Git revisions."""

import sys
from collections.abc import Callable, Iterable, Sequence
from contextlib import suppress
from dataclasses import asdict, dataclass, replace
from pathlib import Path
from typing import Any

import click

from talos_stacks.cli.decorators import (
    PATH,
    SINGLE_STACK,
    command,
    node_option,
    output_option,
    stack_option,
    talosconfig_option,
)
from talos_stacks.cli.options import Options, deployed_stack, resolve_project
lazy from talos_stacks.core.console.hints import address_hints
lazy from talos_stacks.core.console.terminal import (
    colorize,
    print_json,
    print_progress,
    print_result,
    print_verbatim,
    warn,
)
lazy from talos_stacks.core.errors import CliError
lazy from talos_stacks.engine import stack_state
lazy from talos_stacks.engine.cluster import running_configs
lazy from talos_stacks.engine.cluster.context import accepted_credentials
lazy from talos_stacks.engine.cluster.node_ports import reaching_nodes
lazy from talos_stacks.engine.cluster.running_configs import RunningConfig
lazy from talos_stacks.engine.configs.compare import (
    NodeDifference,
    diff_node,
    is_real_change,
    one_sided_nodes,
    rendered_side,
    running_and_rendered,
)
lazy from talos_stacks.engine.configs.render_folders import (
    RenderedConfig,
    RenderedStack,
    SecretDifference,
    diff_secrets,
)
lazy from talos_stacks.engine.configs.render_folders import read as read_folders
lazy from talos_stacks.engine.configs.rendered_configs import PreparedStack, prepare
lazy from talos_stacks.engine.declaration import needs_program, warn_of_caveats, with_declared_cluster
lazy from talos_stacks.engine.stack_file import StackFile, read
lazy from talos_stacks.findings import FindingsError, plural
lazy from talos_stacks.lifecycle.health.installation import reconfigure_hint
lazy from talos_stacks.lifecycle.node.task_inputs import use_routes
lazy from talos_stacks.machineconfig.provenance.lookup import Cause, OriginsTable, cause_finder
lazy from talos_stacks.machineconfig.provenance.origins import origins_table
lazy from talos_stacks.project import revisions
lazy from talos_stacks.state.deployed import DeployedState
lazy from talos_stacks.topology import Node, stackfile

_ABOUT = """Compare each node's running machine config with the one that your files produce now. You can also compare
two Git revisions or two renderings. Nothing is changed.

Differences are listed by document, removals first, each with the file that causes it. A line that starts with !
(`readOnce` in JSON) warns that a running node or cluster does not read that field again.

Every value is compared, but it is only shown if it cannot come from a secret:
  (secret)     depends on a secret of the stack, or looks like a secret
  (not shown)  free text on a node that is in no file, and so may come from a deleted secret
Booleans, numbers, addresses, images and devices are always shown. In JSON, `secret` is true for omitted values.

Credentials and secrets come from the Pulumi state, which is decrypted in memory. With --talosconfig
(role os:admin), the state is not needed and secrets are not compared.

Without nodes, state or credentials, you can compare two Git revisions, or two directories written by
`render`. The causing file is not named if either directory was rendered with --no-origins.
These two modes also list changed Secrets of the manifests, which are in no machine config. To compare
those with a running cluster, use `talos-stacks pulumi preview --refresh`."""
_EPILOG = """examples:
  talos-stacks diff --stack lab                              # all running nodes
  talos-stacks diff --stack lab --node lab-worker-01 --output json
  talos-stacks diff --from out/before --to out/lab           # two renderings
  talos-stacks diff --from-rev main                          # main against the working tree, all stacks
  talos-stacks diff --stack lab --from-rev v1 --to-rev v2

exit codes:
  0  no differences
  1  error, including an unreachable node
  2  there are differences"""


@dataclass(frozen=True, kw_only=True)
class DiffOptions(Options):
    node: Sequence[str]
    old: Path | None
    new: Path | None
    from_rev: str | None
    to_rev: str | None


@command("diff", help=_ABOUT, epilog=_EPILOG, options=DiffOptions)
@stack_option(f"all stacks; for running nodes, {SINGLE_STACK}")
@node_option
@talosconfig_option
@click.option("--from", "old", type=PATH, metavar="DIR", help="the old directory, written by `render`")
@click.option("--to", "new", type=PATH, metavar="DIR", help="the new directory, written by `render`")
@click.option("--from-rev", metavar="REV", help="the old Git revision")
@click.option("--to-rev", metavar="REV", help="the new Git revision (default: the working tree)")
@output_option()
def run(options: DiffOptions) -> int:
    """Compare, and return 2 if anything differs."""
    if options.old or options.new:
        _reject_combination("--from and --to", options.from_rev, options.to_rev, options.talosconfig)
        if not (options.old and options.new):
            raise CliError("--from DIR and --to DIR must be used together")
        return _report(options, *_compare_folders(options, options.old, options.new))
    if options.from_rev or options.to_rev:
        _reject_combination("--from-rev and --to-rev", options.talosconfig)
        if not options.from_rev:
            raise CliError("--to-rev needs --from-rev")
        return _report(options, *_compare_revisions(options, options.from_rev))
    return _report(options, *_compare_nodes(options))


type Comparison = tuple[list[NodeDifference], list[SecretDifference], list[str]]
"""The differences per node and per Secret, and the errors of the nodes that could not be compared."""


def _compare_folders(options: DiffOptions, old_folder: Path, new_folder: Path) -> Comparison:
    old, new = read_folders(old_folder), read_folders(new_folder)
    if options.stack:
        old, new = ({name: side[name] for name in side if name == options.stack} for side in (old, new))
        if not old and not new:
            raise CliError(f"neither directory contains a rendering of stack {options.stack}")
    diffs: list[NodeDifference] = []
    secrets: list[SecretDifference] = []
    missing = RenderedStack("redacted", {})
    for stack in sorted(old.keys() | new.keys()):
        left, right = old.get(stack, missing), new.get(stack, missing)
        if left.nodes and right.nodes and left.secrets != right.secrets:
            raise CliError(f"{stack}: only one rendering shows secrets; use --show-secrets for both or for neither")
        secrets += diff_secrets(stack, left.kubernetes_secrets, right.kubernetes_secrets, right.bootstrap_objects)
        diffs += one_sided_nodes(stack, left.nodes, right.nodes)
        for name in sorted(left.nodes.keys() & right.nodes.keys()):
            before, after = left.nodes[name], right.nodes[name]
            diffs.append(diff_node(stack, name, before.config, after.config, _cause_of_rendered(before, after)))
    return _filter_nodes(options, diffs), secrets, []


def _cause_of_rendered(before: RenderedConfig, after: RenderedConfig) -> Cause:
    """Name no causes if either side was rendered without origins."""
    old, new = before.origins, after.origins
    return (lambda change: "") if old is None or new is None else cause_finder(lambda: new, lambda: old)


def _compare_revisions(options: DiffOptions, from_rev: str) -> Comparison:
    folder = resolve_project(options)
    with revisions.tree(folder, from_rev) as old, revisions.tree(folder, options.to_rev) as new:
        names = [options.stack] if options.stack else sorted({*stackfile.names(old), *stackfile.names(new)})
        if options.to_rev:
            names = [name for name in names if _can_compare_without_program(name, (old, new), options)]
        pairs = [
            (
                _prepare_revision(name, old, from_rev, folder),
                _prepare_revision(name, new, options.to_rev or "working tree", folder),
            )
            for name in names
        ]
        if options.stack and pairs == [(None, None)]:
            raise CliError(f"neither revision has a stack {options.stack}")
        secrets: list[SecretDifference] = []
        for name, (left, right) in zip(names, pairs, strict=True):
            before, after = (side.kubernetes_secrets() if side else {} for side in (left, right))
            secrets += diff_secrets(name, before, after, right.bootstrap_objects() if right else ())
        return _filter_nodes(options, [diff for pair in pairs for diff in _compare_stacks(*pair)]), secrets, []


def _can_compare_without_program(name: str, folders: Iterable[Path], options: DiffOptions) -> bool:
    """The new revision may be a stranger's, and naming it must not run its code."""
    with suppress(FindingsError):  # The comparison reports it.
        if any(name in stackfile.names(folder) and needs_program(read(name, folder)) for folder in folders):
            problem = (
                f"{name} is not compared, because that would run the program of {options.to_rev}; if you trust that"
                " revision, check it out and omit --to-rev"
            )
            if options.stack:
                raise CliError(problem)
            warn(problem)
            return False
    return True


def _prepare_revision(name: str, folder: Path, revision: str, project: Path) -> PreparedStack | None:
    if name not in stackfile.names(folder):
        return None
    try:
        file = with_declared_cluster(read(name, folder), project)
        warn_of_caveats(file)
        return prepare(file) if file.has_cluster else None
    except (CliError, FindingsError) as error:
        raise CliError(f"{revision}: {error}") from None


def _compare_stacks(old: PreparedStack | None, new: PreparedStack | None) -> Iterable[NodeDifference]:
    left, right = ({node.name: node for node in side.nodes([])} if side else {} for side in (old, new))
    either = old or new
    if either:
        yield from one_sided_nodes(either.stack, left, right)
    if old and new:
        for name in (name for name in right if name in left):
            before = rendered_side(old, left[name], old.final(left[name]))
            after = rendered_side(new, right[name], new.final(right[name]))
            cause = cause_finder(_lazy_origins(new, right[name]), _lazy_origins(old, left[name]))
            yield diff_node(new.stack, name, before, after, cause)


def _compare_nodes(options: DiffOptions) -> Comparison:
    stack = deployed_stack(options)
    deployed = None if options.talosconfig else stack_state.read(stack)
    prepared = prepare(stack, state=deployed)
    use_routes(prepared.plan.topology)
    nodes = prepared.nodes(options.node)
    options.cleanup.enter_context(reaching_nodes(stack, prepared.plan.topology))
    if options.talosconfig:
        credentials = running_configs.read_talosconfig(options.talosconfig)
        warn("secrets are not compared: with --talosconfig, the Pulumi state is not read")
    else:
        assert deployed  # noqa: S101 - it is read unless there is a talosconfig
        credentials = accepted_credentials(nodes, deployed)
    answers = running_configs.fetch_configs(nodes, credentials)
    diffs: list[NodeDifference] = []
    for answer in answers:
        if not answer.error:
            diffs.append(_compare_node(prepared, answer.node, answer.text, secrets=deployed is not None))
    return diffs, [], [_describe_error(answer, stack, deployed) for answer in answers if answer.error]


def _describe_error(answer: RunningConfig, stack: StackFile, deployed: DeployedState | None) -> str:
    name, error = answer.node.name, answer.error
    if answer.in_maintenance and deployed:
        was_configured = name in deployed.nodes
        fix = (
            reconfigure_hint(name, stack=stack.name)
            if was_configured
            else f"run `talos-stacks up --stack {stack.name}`"
        )
        error += f"; {fix} to configure it (docs/how-to/dead-node.md#reconfigure-a-node-that-was-reset)"
    return f"{name}: {error}"


def _compare_node(prepared: PreparedStack, node: Node, text: str, *, secrets: bool) -> NodeDifference:
    before, after = running_and_rendered(prepared, node, text)
    diff = diff_node(prepared.stack, node.name, before, after, cause_finder(_lazy_origins(prepared, node), None))
    if secrets:
        return diff
    return replace(diff, changes=tuple(change for change in diff.changes if is_real_change(change, after)))


def _lazy_origins(prepared: PreparedStack, node: Node) -> Callable[[], OriginsTable]:
    return lambda: origins_table(prepared.origins(node))


def _reject_combination(flags: str, *others: Any) -> None:
    if any(others):
        raise CliError(f"{flags} cannot be combined with other modes; compare directories, revisions or running nodes")


def _filter_nodes(options: DiffOptions, diffs: list[NodeDifference]) -> list[NodeDifference]:
    missing = set(options.node) - {diff.node for diff in diffs}
    if missing:
        raise CliError(f"there is no node {', '.join(sorted(missing))} on either side")
    return [diff for diff in diffs if not options.node or diff.node in options.node]


def _report(
    options: DiffOptions, diffs: list[NodeDifference], secrets: list[SecretDifference], errors: list[str]
) -> int:
    secrets = [] if options.node else secrets
    errors = list(map(address_hints, errors))
    differing = [diff for diff in diffs if diff.differs]
    if options.output == "json":
        listed = {"secrets": list(map(asdict, secrets))} if secrets else {}
        print_json({"nodes": [diff.to_json() for diff in diffs], **listed, "errors": errors}, verbatim=True)
    else:
        has_several_stacks = len({diff.stack for diff in diffs}) > 1
        for diff in differing:
            for line in diff.lines(name_stack=has_several_stacks):
                print_verbatim(line)
        for secret in secrets:
            print_result(str(secret))
        if diffs or not errors:
            total = plural(len(diffs), "node")
            print_result(
                f"{len(differing)} of {len(diffs)} nodes differ" if differing or secrets else f"no difference ({total})"
            )
    for error in errors:
        print_progress(f"{colorize('error:', 'red', sys.stderr)} {error}")
    if errors:
        return 1
    return 2 if differing or secrets else 0
