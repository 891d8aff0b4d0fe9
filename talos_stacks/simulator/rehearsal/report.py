"""Format the lab's terminal output, and keep the cluster's credentials current in the lab's files."""

import json
import shlex
import shutil
import sys
import textwrap
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Any

from talos_stacks.core.console.terminal import colorize, format_table, keep_whole, printable, wrap
from talos_stacks.core.files import PRIVATE, replace_file
from talos_stacks.engine.launcher import Launch
from talos_stacks.findings import join_names, plural
from talos_stacks.simulator import control, journal
from talos_stacks.simulator.clock import repeating
from talos_stacks.simulator.rehearsal import narrative
from talos_stacks.simulator.rehearsal.narrative import Failure, Kind, Outcome
from talos_stacks.simulator.rehearsal.replay import History
from talos_stacks.simulator.run import Run
lazy from talos_stacks.cli.output.reports import format_erasures
lazy from talos_stacks.simulator.lab.history import update_files

_CREDENTIALS = ("kubeconfig", "talosconfig")
"""The stack outputs that are written to files in the lab's folder."""
_CLIENTS = ("talosctl", "kubectl")
"""The clients that use those files."""

_POLL_SECONDS = 0.1


def write_credentials(run: Run) -> None:
    """Write the kubeconfig and talosconfig from the stack's outputs, readable only by their owner."""
    command = [str(run.bin / "pulumi"), "stack", "output", "--json", "--show-secrets"]
    result = Launch(command, run.environment()).capture()
    outputs = json.loads(result.stdout) if result.returncode == 0 else {}
    for name in _CREDENTIALS:
        if isinstance(outputs.get(name), str):
            replace_file(run.folder / name, outputs[name], mode=PRIVATE)  # a client may be reading


def summary(run: Run, outcome: Outcome, page: Path | None = None) -> str:
    """Return the text that is printed after a rehearsal. That of a failure ends with the cause and the next step."""
    history = History(journal.read(run.journal), outcome.change_start)
    files = {"report": page, "Pulumi's log": run.engine_log}
    figures = _format_figures(history) if narrative.has_figures(outcome, history) else []
    if outcome.failure:
        paragraphs = [figures, _format_files(files), _format_activation(), _format_failure(outcome, outcome.failure)]
    else:
        machines = control.list_machines(at=run.socket)
        paragraphs = [
            [_table(machines)] if machines else [],
            [colorize(wrap(printable(narrative.headline(outcome, history)), hanging=0), "bold"), *figures],
            _format_files({name: run.folder / name for name in _CREDENTIALS} | files),
            _format_next_steps(run, outcome, has_machines=bool(machines)),
        ]
    paragraphs.insert(0, format_erasures({"": outcome.erasures}))
    return "\n" + "\n\n".join("\n".join(lines) for lines in paragraphs if lines)


def _format_figures(history: History) -> list[str]:
    """Format the order and the figures of a change. A plus joins nodes that changed at the same time."""
    order = ", ".join(" + ".join(machine.name for machine in batch) for batch in history.order)
    label = f"  {'order':17}"
    lines = textwrap.wrap(
        printable(order),
        max(shutil.get_terminal_size((120, 24)).columns - 1, 2 * len(label)),
        initial_indent=label,
        subsequent_indent=" " * len(label),
        break_long_words=False,
        break_on_hyphens=False,
    )
    for figure in narrative.figures(history):
        value = colorize(figure.value, "red" if figure.tone == "bad" else "yellow") if figure.tone else figure.value
        lines.append(f"  {figure.name:17}{value}{f' ({figure.note})' if figure.note else ''}")
    return lines


def _format_files(files: Mapping[str, Path | None]) -> list[str]:
    return [keep_whole(printable(f"{name:13} {path}")) for name, path in files.items() if path and path.exists()]


def _program_off_path() -> Path | None:
    """Return this installation's talos-stacks if the shell finds none or another, as after `make lab`."""
    program = Path(sys.executable).with_name("talos-stacks")
    found = shutil.which("talos-stacks")
    if not program.exists() or (found and program.samefile(found)):
        return None
    return program


def _format_activation() -> list[str]:
    """Say how to make the commands in an error message work."""
    program = _program_off_path()
    if not program or shutil.which("talos-stacks"):
        return []
    return [f'Your shell does not find talos-stacks. First run: export PATH={shlex.quote(str(program.parent))}:"$PATH"']


def _spell_program() -> str:
    """Return the word that starts this installation's talos-stacks in the user's shell."""
    program = _program_off_path()
    if not program:
        return "talos-stacks"
    if Path.cwd() in program.parent.parents:
        program = program.relative_to(Path.cwd())
    return shlex.quote(str(program))


def _format_failure(outcome: Outcome, failure: Failure) -> list[str]:
    sentence = printable(f"{narrative.describe_failure(outcome, failure)}.")
    cause = (
        [] if failure.cause == narrative.INTERRUPTED else [f"{colorize('error:', 'red')} {printable(failure.cause)}"]
    )
    return [colorize(wrap(sentence, hanging=0), "bold"), *cause, printable(failure.next_step)]


def _format_next_steps(run: Run, outcome: Outcome, *, has_machines: bool) -> list[str]:
    """Suggest commands, each on a line of its own so that it can be pasted."""
    lab = f"{_spell_program()} lab"
    stack = f"--stack {run.stack}"
    if outcome.kind is Kind.CHANGE:
        lines = [f"The rehearsal took {outcome.seconds:.0f} s, and the lab is still running. Next:"]
    else:
        subject = "cluster" if has_machines else "foundation"
        lines = [f"The {subject} of {run.stack} is up after {outcome.seconds:.0f} s. Next:"]
    if has_machines:
        lines += ["  # check the cluster", f"  {lab} run {stack} -- talos-stacks status {stack}"]
    lines += [
        "  # show machines, faults and invariant violations",
        f"  {lab} status {stack}",
        f"  # open a shell with {join_names(available_commands())}",
        f"  {lab} shell {stack}",
        "  # stop the lab",
        f"  {lab} down {stack}",
    ]
    if has_machines and (missing := [name for name in _CLIENTS if name not in available_commands()]):
        lines += ["", f"To use the credentials above, install {join_names(missing)}."]
    return lines


def available_commands() -> list[str]:
    """Return the commands that are available in the lab's shell. The lab itself provides the first two."""
    return ["pulumi", "talos-stacks", *filter(shutil.which, _CLIENTS)]


def format_status(run: Run, status: Mapping[str, Any]) -> str:
    machines, events = plural(len(status["machines"]), "machine"), plural(status["events"], "event")
    lines = [f"{run}: {machines}, {events} in {run.journal}"]
    lines.append(f"Image Factory: {status['factory'] or 'unavailable; its hostname needs an isolated network'}")
    lines += ["", _table(status["machines"])]
    faults = [f"  {format_faults(name, active)}" for name, active in status["faults"].items() if active]
    lines += ["", "faults", *faults] if faults else []
    violations = [f"  {_violation(entry)}" for entry in status["violations"]]
    lines += ["", "violated invariants", *violations] if violations else ["", "no invariant was violated"]
    return "\n".join(lines)


def _table(machines: Sequence[Mapping[str, Any]]) -> str:
    return "\n".join(format_table([_row(machine) for machine in machines]))


def format_machine(machine: Mapping[str, Any]) -> str:
    return "  ".join(_row(machine).values())


def _row(machine: Mapping[str, Any]) -> dict[str, str]:
    etcd = machine["etcd"] or {}
    cells = {
        "name": machine["name"],
        "address": machine["address"],
        "state": machine["stage"],
        "role": machine["role"] or "-",
        "talos": machine["talos"],
        "etcd": "healthy" if etcd.get("healthy") else etcd.get("state") or "-",
        "vip": " ".join(machine["vips"]) or "-",
    }
    return {name: printable(text) for name, text in cells.items()}


def format_faults(machine: str, active: Mapping[str, Mapping[str, Any]]) -> str:
    faults = (" ".join([name, *(f"{k}={v:g}" for k, v in arguments.items())]) for name, arguments in active.items())
    return f"{machine}: {', '.join(faults) or 'no fault'}"


def _violation(entry: Mapping[str, Any]) -> str:
    details = {key: value for key, value in entry.items() if key not in ("n", "at", "event", "machine", "invariant")}
    detail = " ".join(f"{key}={value}" for key, value in details.items())
    return f"{entry.get('at', '')} {entry.get('machine', '')} {entry.get('invariant', '')} {detail}".strip()


@contextmanager
def current_credentials(run: Run) -> Iterator[None]:
    """Write the credentials of each update that ended before the block, or that ends in it."""
    handled = 0.0

    def refresh() -> None:
        nonlocal handled
        with suppress(FileNotFoundError):  # the lab was stopped
            updated = max((file.stat().st_mtime for file in update_files(run)[:1]), default=0.0)
            if updated > max(handled, _written_at(run)):
                handled = updated
                write_credentials(run)

    refresh()
    with repeating(refresh, _POLL_SECONDS):
        yield
    refresh()


def _written_at(run: Run) -> float:
    paths = (run.folder / name for name in _CREDENTIALS)
    return min(path.stat().st_mtime if path.exists() else 0.0 for path in paths)
