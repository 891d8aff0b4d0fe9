"""Compare the machine configs of whole stacks: two renderings, two Git revisions, or the nodes and the files."""

from collections.abc import Callable, Iterable, Sequence
from contextlib import ExitStack, suppress
from dataclasses import replace
from pathlib import Path

from talos_stacks.core.console.terminal import warn
from talos_stacks.core.errors import CliError
from talos_stacks.engine import stack_state
from talos_stacks.engine.cluster import running_configs
from talos_stacks.engine.cluster.context import accepted_credentials
from talos_stacks.engine.cluster.node_ports import reaching_nodes
from talos_stacks.engine.cluster.running_configs import RunningConfig
from talos_stacks.engine.configs.compare import (
    NodeDifference,
    diff_node,
    is_real_change,
    one_sided_nodes,
    rendered_side,
    running_and_rendered,
)
from talos_stacks.engine.configs.rendered_configs import PreparedStack, prepare
from talos_stacks.engine.configs.secret_files import SecretDifference, diff_secrets
from talos_stacks.engine.configs.stored_renderings import RenderedConfig, RenderedStack
from talos_stacks.engine.configs.stored_renderings import read as read_folders
from talos_stacks.engine.declaration import can_run_program, warn_of_caveats, with_declared_cluster
from talos_stacks.engine.stack_file import StackFile, read
from talos_stacks.findings import FindingsError
from talos_stacks.lifecycle.health.installation import reconfigure_hint
from talos_stacks.lifecycle.node.task_inputs import use_routes
from talos_stacks.machineconfig.provenance.lookup import Cause, OriginsTable, cause_finder
from talos_stacks.machineconfig.provenance.origins import origins_table
from talos_stacks.project import revisions
from talos_stacks.state.deployed import DeployedState
from talos_stacks.topology import Node, stackfile

type Comparison = tuple[list[NodeDifference], list[SecretDifference], list[str]]
"""The differences per node and per Secret, and the errors of the nodes that could not be compared."""


def compare_folders(old_folder: Path, new_folder: Path, only_stack: str, only_nodes: Sequence[str]) -> Comparison:
    """Compare two renderings. An empty selection of a stack or of nodes means all of them. Raises CliError."""
    old, new = read_folders(old_folder), read_folders(new_folder)
    if only_stack:
        old, new = ({name: side[name] for name in side if name == only_stack} for side in (old, new))
        if not old and not new:
            raise CliError(f"neither directory contains a rendering of stack {only_stack}")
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
    return _filter_nodes(only_nodes, diffs), secrets, []


def _cause_of_rendered(before: RenderedConfig, after: RenderedConfig) -> Cause:
    """Name no causes if either side was rendered without origins."""
    old, new = before.origins, after.origins
    return (lambda change: "") if old is None or new is None else cause_finder(lambda: new, lambda: old)


def compare_revisions(
    folder: Path, from_rev: str, to_rev: str | None, only_stack: str, only_nodes: Sequence[str], *, files_only: bool
) -> Comparison:
    """Compare two Git revisions of a project. Without ``to_rev``, the new one is the working tree. Raises CliError."""
    with revisions.tree(folder, from_rev) as old, revisions.tree(folder, to_rev) as new:
        names = [only_stack] if only_stack else sorted({*stackfile.names(old), *stackfile.names(new)})
        if to_rev and not files_only:
            names = [
                name
                for name in names
                if _can_compare_without_program(name, (old, new), to_rev, is_named=bool(only_stack))
            ]
        pairs = [
            (
                _prepare_revision(name, old, from_rev, folder, files_only=files_only),
                _prepare_revision(name, new, to_rev or "working tree", folder, files_only=files_only),
            )
            for name in names
        ]
        if only_stack and pairs == [(None, None)]:
            raise CliError(f"neither revision has a stack {only_stack}")
        secrets: list[SecretDifference] = []
        for name, (left, right) in zip(names, pairs, strict=True):
            before, after = (side.kubernetes_secrets() if side else {} for side in (left, right))
            secrets += diff_secrets(name, before, after, right.bootstrap_objects() if right else ())
        return _filter_nodes(only_nodes, [diff for pair in pairs for diff in _compare_stacks(*pair)]), secrets, []


def _can_compare_without_program(name: str, folders: Iterable[Path], to_rev: str, *, is_named: bool) -> bool:
    """The new revision may be a stranger's, and naming it must not run its code."""
    with suppress(FindingsError):  # The comparison reports it.
        if any(name in stackfile.names(folder) and can_run_program(read(name, folder)) for folder in folders):
            problem = (
                f"{name} is not compared, because that would run the program of {to_rev}; if you trust that"
                " revision, check it out and omit --to-rev, or else add --files-only"
            )
            if is_named:
                raise CliError(problem)
            warn(problem)
            return False
    return True


def _prepare_revision(
    name: str, folder: Path, revision: str, project: Path, *, files_only: bool
) -> PreparedStack | None:
    if name not in stackfile.names(folder):
        return None
    try:
        file = read(name, folder)
        file = with_declared_cluster(file, project, files_only=files_only)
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


def compare_running(
    stack: StackFile, only_nodes: Sequence[str], talosconfig: Path | None, cleanup: ExitStack
) -> Comparison:
    """Compare the running nodes with the files. ``cleanup`` closes a gateway's ports. Raises CliError."""
    deployed = None if talosconfig else stack_state.read(stack)
    prepared = prepare(stack, state=deployed)
    use_routes(prepared.plan.topology)
    nodes = prepared.nodes(only_nodes)
    cleanup.enter_context(reaching_nodes(stack, prepared.plan.topology))
    if talosconfig:
        credentials = running_configs.read_talosconfig(talosconfig)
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


def _filter_nodes(only_nodes: Sequence[str], diffs: list[NodeDifference]) -> list[NodeDifference]:
    missing = set(only_nodes) - {diff.node for diff in diffs}
    if missing:
        raise CliError(f"there is no node {', '.join(sorted(missing))} on either side")
    return [diff for diff in diffs if not only_nodes or diff.node in only_nodes]
