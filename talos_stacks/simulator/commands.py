"""What ``talos-stacks rehearse`` and ``talos-stacks lab`` do. Their arguments are in ``cli.commands``."""

import argparse
import os
import re
import shlex
import sys
from collections.abc import Callable, Mapping
from pathlib import Path

from talos_stacks.cli.options import project_folder, selected_stack_ref
from talos_stacks.cli.output.terminal import print_progress, print_result
from talos_stacks.core.errors import CliError
from talos_stacks.engine.tools import ToolError
from talos_stacks.findings import join_names
from talos_stacks.project import stack_names
from talos_stacks.project.environment import restore_environment
from talos_stacks.project.manual import restore_manual
from talos_stacks.simulator import control, settings
from talos_stacks.simulator.errors import LabError
from talos_stacks.simulator.lab import lifecycle
from talos_stacks.simulator.lab.exec import execute, hints_for_lab
from talos_stacks.simulator.networking.namespace import NamespaceError
from talos_stacks.simulator.rehearsal import bringup, report
from talos_stacks.simulator.rehearsal.report import current_credentials
from talos_stacks.simulator.rehearsal.restore import rehearse_restore
from talos_stacks.simulator.run import STACK_NAME, Run
from talos_stacks.simulator.stackfile import StackError, StackFile, path_of, read

USER_ERRORS = (LabError, StackError, ToolError, NamespaceError, control.ControlError)
"""Errors that are printed without a traceback."""


def run_in_project(options: argparse.Namespace) -> int:
    """Select the project and the stack as every command does, and run the action. Raises CliError."""
    if options.all and options.stack:
        raise CliError(f"--all selects every lab; remove it or --stack {options.stack}")
    options.stack = None if options.all else selected_stack_ref(options).name
    options.project = project_folder(options).resolve()
    if options.stack and not STACK_NAME.fullmatch(options.stack):
        raise CliError(f"{options.stack!r} is not a valid stack name")
    try:
        options.home = settings.home(options.project)
        return HANDLERS[options.action](options)
    except USER_ERRORS as error:
        raise CliError(str(error)) from error


def _print(line: str) -> None:
    print_result(line, hanging=4 if line.startswith("==> ") else 2)
    sys.stdout.flush()


def _compatible_lab(options: argparse.Namespace) -> Run:
    """Return the named lab, running or not. Raises LabError if another version started it."""
    run = Run(options.stack, options.home)
    if error := lifecycle.version_error(run):
        raise LabError(error)
    return run


def _lab_and_stack(options: argparse.Namespace) -> tuple[Run, StackFile]:
    """Validate the LAB_* variables, and return the named lab with its stack file."""
    settings.check()
    restore_environment(options.project)
    restore_manual(options.project)
    return _compatible_lab(options), read(options.stack, options.project.resolve())


def _running_lab(options: argparse.Namespace) -> Run:
    """Return the named lab. Raises LabError if it is not running, and StackError if there is no such stack."""
    run = _compatible_lab(options)
    if not lifecycle.is_running(run):
        lifecycle.reject_crashed(run)
        path_of(run.stack, options.project)
        raise LabError(f"{run} is not running; start it with `talos-stacks rehearse --stack {run.stack}`")
    return run


def _all_labs(home: Path) -> list[Run]:
    """Return every lab that has a folder, running or not."""
    folders = sorted(home.iterdir()) if home.is_dir() else []
    return [Run(folder.name, home) for folder in folders if folder.is_dir() and STACK_NAME.fullmatch(folder.name)]


def _start(options: argparse.Namespace) -> int:
    lifecycle.start(*_lab_and_stack(options), _print)
    return 0


def _add(options: argparse.Namespace) -> int:
    run, stack = _lab_and_stack(options)
    guests = [read(name, stack.path.parent) for name in options.guests]
    lifecycle.start(run, stack, _print)
    lifecycle.add_guests(run, stack, guests, _print)
    return 0


def _rehearse(options: argparse.Namespace) -> int:
    with hints_for_lab(options.stack, options.project):
        return _deploy(options)


def _deploy(options: argparse.Namespace) -> int:
    if options.snapshot is None:
        if options.identity:
            raise LabError("--identity decrypts a snapshot; add --snapshot FILE, or remove --identity")
        return bringup.up(*_lab_and_stack(options), _print, target=options.from_rev, verbose=options.verbose)
    if options.from_rev:
        raise LabError("--snapshot creates the cluster from the working tree; remove --from-rev")
    return rehearse_restore(
        *_lab_and_stack(options), options.snapshot, options.identity, _print, verbose=options.verbose
    )


def _run(options: argparse.Namespace) -> int:
    """Run a command in the lab, starting the lab if necessary."""
    command = options.words[1:] if options.words[:1] == ["--"] else options.words
    if not command:
        raise LabError("missing command; put it after --, as in `talos-stacks lab run -- talos-stacks up`")
    if command[1:2] == ["--"] and command[0] in stack_names(options.project):
        raise LabError(f"name the stack with --stack: talos-stacks lab run --stack {shlex.join(command)}")
    run = _compatible_lab(options)
    if lifecycle.is_running(run):
        _apply_variables(run)
    else:
        lifecycle.reject_crashed(run)
        _start(options)
    with current_credentials(run), hints_for_lab(run.stack, options.project):
        code = execute(run, command)
    is_recovery = re.search(r"talos-stacks recover\b", " ".join(command))
    # A failed `recover` has said itself what to do next.
    if code and not is_recovery and bringup.was_killed(run):
        print_progress(bringup.recovery_hint(run))
    return code


def _shell(options: argparse.Namespace) -> int:
    run = _running_lab(options)
    _apply_variables(run)
    _print(f"==> this shell runs in {run}, with {join_names(report.available_commands())}; type exit to leave")
    with current_credentials(run), hints_for_lab(run.stack, options.project):
        return execute(run, [os.environ.get("SHELL") or "/bin/sh"])


def _apply_variables(run: Run) -> None:
    """Report the variables that a running lab ignores. On request, restore the checks that a rehearsal left out."""
    lifecycle.report_ignored_variables(run, print_progress)
    if run.settings().get("fits_checks") and settings.is_enabled("LAB_HEALTH_CHECKS"):
        lifecycle.choose_health_checks(run, read(run.stack, Path(run.settings()["root"])))


def _status(options: argparse.Namespace) -> int:
    """Return 1 if an invariant was violated, or if a lab crashed or was started by another version."""
    errors, running = [], []
    for run in [_running_lab(options)] if options.stack else _all_labs(options.home):
        if error := lifecycle.version_error(run):
            errors.append(error)
        elif lifecycle.is_running(run):
            running.append(run)
        elif reason := lifecycle.crash_reason(run):
            errors.append(f"{run} crashed: {reason}; clean up with `talos-stacks lab down --stack {run.stack}`")
    if not running and not errors:
        _print("no lab is running; start one with `talos-stacks rehearse --stack NAME`")
    for error in errors:
        _print(error)
    failed = bool(errors)
    for run in running:
        status = control.status(at=run.socket)
        _print(report.format_status(run, status))
        failed = failed or bool(status["violations"])
    return 1 if failed else 0


def _down(options: argparse.Namespace) -> int:
    """Stop one lab or all of them. A lab that is not running is no error, but an unknown stack is."""
    for run in [Run(options.stack, options.home)] if options.stack else _all_labs(options.home):
        if lifecycle.stop(run, _print, options.keep):
            _print(f"==> stopped {run}" + (f"; kept {run.folder}" if options.keep else ""))
        elif options.stack:
            path_of(run.stack, options.project)
            _print(f"{run} is not running")
    return 0


def _fault(options: argparse.Namespace) -> int:
    run = _running_lab(options)
    if options.clear:
        if options.arguments:
            raise LabError(f"--clear takes no arguments; remove {' '.join(options.arguments)}")
        _print(report.format_faults(*control.clear_fault(options.machine, options.fault, at=run.socket)))
        return 0
    arguments = dict(map(_parse_fault_argument, options.arguments))
    if len(arguments) < len(options.arguments):
        raise LabError(f"{' '.join(options.arguments)}: duplicate argument; pass each one only once")
    _print(report.format_faults(*control.inject_fault(options.machine, options.fault, arguments, at=run.socket)))
    return 0


def _parse_fault_argument(text: str) -> tuple[str, float]:
    """Parse KEY=NUMBER. The simulator validates the key and the range."""
    key, _, value = text.partition("=")
    try:
        return key, float(value)
    except ValueError as error:
        raise LabError(f"{text}: expected KEY=NUMBER, such as every=3") from error


def _power(options: argparse.Namespace) -> int:
    _print(report.format_machine(control.set_power(options.machine, options.state, at=_running_lab(options).socket)))
    return 0


def _host(options: argparse.Namespace) -> int:
    from talos_stacks.simulator.lab import proxmox  # imports the fake provider

    run = _running_lab(options)
    _print(proxmox.set_state(run, read(run.stack, options.project), options.host, options.state))
    return 0


def _migrate(options: argparse.Namespace) -> int:
    from talos_stacks.simulator.lab import proxmox  # imports the fake provider

    run = _running_lab(options)
    _print(proxmox.migrate(run, read(run.stack, options.project), options.node, options.host))
    return 0


def _join(options: argparse.Namespace) -> int:
    _print(report.format_machine(control.join(options.machine, at=_running_lab(options).socket)))
    return 0


HANDLERS: Mapping[str, Callable[[argparse.Namespace], int]] = {
    "rehearse": _rehearse,
    "start": _start,
    "add": _add,
    "status": _status,
    "shell": _shell,
    "run": _run,
    "fault": _fault,
    "power": _power,
    "host": _host,
    "migrate": _migrate,
    "join": _join,
    "down": _down,
}
"""The function of each action. Besides its arguments, it gets ``project``, ``home`` and ``stack``, or None for all."""
