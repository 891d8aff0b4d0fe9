"""Describe how an update ended: what it finished, what it did not, and what to do next."""

import shlex
from collections.abc import Iterable, Iterator, Sequence
from pathlib import Path

from talos_stacks.cli.commands.up.options import TIME_LIMIT_REACHED, exit_code
from talos_stacks.core.console.entrypoint import INTERRUPTED
from talos_stacks.core.console.hints import address_command
from talos_stacks.core.console.terminal import colorize, keep_whole, printable, wrap
from talos_stacks.core.errors import PulumiError
from talos_stacks.core.progress import ProgressEvent
from talos_stacks.engine.backend import credential_hints, pulumi_stack
from talos_stacks.engine.preview import next_steps
from talos_stacks.engine.stack_file import StackFile
from talos_stacks.findings import join_names
from talos_stacks.project import find_project
from talos_stacks.state import StateIndex
from talos_stacks.state.proxmox import HostOutage
lazy from talos_stacks.cli.output.progress.rows import CLUSTER
lazy from talos_stacks.cli.output.pulumi_run import UpdateResult
lazy from talos_stacks.core.console.durations import format_seconds

_TITLE_WIDTH = 14
_OUTCOMES = {0: "succeeded", INTERRUPTED: "was interrupted", TIME_LIMIT_REACHED: "stopped at its time limit"}


def lines(
    stack: str, result: UpdateResult, seconds: float, log: Path, command: str, held: Sequence[str] = ()
) -> Iterator[str]:
    """Yield the summary. ``command`` resumes the update, and ``held`` has the nodes that it left alone."""
    code = exit_code(result)
    yield from outcome_lines(f"The update of {stack}", result, seconds)
    yield from _grouped("held", (("not changed", name) for name in held))
    for index, problem in enumerate(result.report.unverified):
        yield titled_line("" if index else "not verified", problem)
    yield log_line(log)
    if code == TIME_LIMIT_REACHED:
        yield f"To continue, run: {command}"
    elif code == INTERRUPTED:
        yield f"To resume, run: {command}"
    elif code:
        yield f"{colorize('error:', 'red')} {printable(result.cause)}"
        yield from next_steps(result.cause) or credential_hints(result.cause)
        yield f"Remove the cause, then resume with: {command}"
    if code and ("--target-replace" in command or ("--replace" in command and "*" in command)):
        yield "First remove the finished nodes from that command, or it erases them again."


def outcome_lines(subject: str, result: UpdateResult, seconds: float) -> Iterator[str]:
    """Yield how a run of Pulumi ended, and which steps it has finished or left. ``subject`` names the run."""
    code = exit_code(result)
    outcome = _OUTCOMES.get(code, "failed")
    yield ""
    yield colorize(f"{subject} {outcome} after {format_seconds(seconds)}.", "bold")
    yield from _grouped("finished", ((step, row.name) for row in result.rows for step in row.done))
    if code == TIME_LIMIT_REACHED:
        yield from _left(result)
    elif code:
        yield from _grouped("not finished", ((row.unfinished or row.current, row.name) for row in result.rows))
        waiting = [row for row in result.rows if not row.unfinished and not row.current]
        yield from _grouped("queued", ((step, row.name) for row in waiting for step in row.queued))


def titled_line(title: str, text: str) -> str:
    return wrap(printable(f"  {title:{_TITLE_WIDTH}}{text}"), hanging=_TITLE_WIDTH + 2)


def log_line(log: Path) -> str:
    return keep_whole(f"  {'log':{_TITLE_WIDTH}}{log}")


def without_changes(stack: str, result: UpdateResult) -> str:
    """Return the conclusion of a successful update that had no steps."""
    if problems := result.report.unverified or result.report.caveats:
        return printable(f"{stack} has nothing to apply, but {'; '.join(problems)}.")
    return up_to_date(stack)


def up_to_date(stack: str) -> str:
    return f"{stack} is up to date."


def kubeconfig_hint(project: Path) -> str:
    """Return the last line of a cluster's first update."""
    selection = [] if project.resolve() == find_project() else ["--project", str(project)]
    command = address_command(shlex.join(["talos-stacks", "kubeconfig", *selection]))
    return f"To use the cluster with kubectl, run: {command}"


def _left(result: UpdateResult) -> Iterator[str]:
    """Yield the planned steps that are left. Without a preview, or among kubelets, only the error names the nodes."""
    nodes = [row for row in result.rows if row.name != CLUSTER]
    yield from _grouped("left", ((step, row.name) for row in nodes for step in row.queued))
    place, _, _hint = ProgressEvent.parse(result.cause.splitlines()[-1]).detail.partition(";")
    yield titled_line("time limit", place)


def _grouped(title: str, steps: Iterable[tuple[str, str]]) -> Iterator[str]:
    """Yield one line for each set of nodes, with the steps that exactly these nodes have."""
    names: dict[str, list[str]] = {}
    for step, name in steps:
        if step:
            names.setdefault(step, []).append(name)
    shared: dict[tuple[str, ...], list[str]] = {}
    for step, nodes in names.items():
        shared.setdefault(tuple(nodes), []).append(step)
    for index, (group, texts) in enumerate(shared.items()):
        listed = join_names(group, limit=6, conjunction="")
        line = f"  {'' if index else title:{_TITLE_WIDTH}}{listed}: {', '.join(texts)}"
        yield wrap(printable(line), hanging=2 if index else _TITLE_WIDTH + 2)


def fence_lines(stack: StackFile, outage: HostOutage) -> Iterator[str]:
    """Yield the step that ends a rebuild, which only root can take. Each command has a line of its own.

    A VM that a failed update has left in the state is still its node's, and must start when its host returns.
    """
    if not outage.fences:
        return
    try:
        state = StateIndex.of_deployment(pulumi_stack(stack).deployment())
    except PulumiError:
        yield "The state cannot be read, so it is unknown which VMs are given up; the next preview names them."
        return
    kept = {vm.id for vm in state.machines.values()}
    commands = [command for vm_id, command in outage.fences.items() if vm_id not in kept]
    if not commands:
        return
    yield ""
    yield colorize("ACTION REQUIRED: keep the VMs that are given up from starting", "red")
    yield (
        "When its host returns, such a VM starts with its node's address and credentials, and runs the node's pods a"
        " second time. Proxmox VE's API cannot prevent that. Run this now, as root on a host that is online:"
    )
    for command in commands:
        yield keep_whole(f"  {command}")
