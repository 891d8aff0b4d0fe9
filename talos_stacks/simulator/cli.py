"""The ``talos-stacks-lab`` command."""

import argparse
import os
import sys
from collections.abc import Callable
from importlib.metadata import version
from pathlib import Path

from talos_stacks.findings import join_names
from talos_stacks.project import find_project
from talos_stacks.pulumi_cli.tools import ToolError
from talos_stacks.simulator import control, settings
from talos_stacks.simulator.errors import LabError
from talos_stacks.simulator.faults import KINDS
from talos_stacks.simulator.lab import lifecycle
from talos_stacks.simulator.lab.exec import execute
from talos_stacks.simulator.networking.namespace import NamespaceError
from talos_stacks.simulator.rehearsal import bringup, report
from talos_stacks.simulator.rehearsal.base import NO_TARGET
from talos_stacks.simulator.rehearsal.restore import rehearse_restore
from talos_stacks.simulator.run import STACK_NAME, Run
from talos_stacks.simulator.stackfile import StackError, StackFile, path_of, read

_USER_ERRORS = (LabError, StackError, ToolError, NamespaceError, control.ControlError)
"""Errors that are printed without a traceback."""
_DESCRIPTION = (
    "Rehearse a stack in a lab: simulated Talos machines and platforms, with real Pulumi and etcd."
    " A lab has its own Pulumi state and secrets."
)
_MACHINE_HELP = "the machine's name, address or UUID"

Handler = Callable[[argparse.Namespace], int]


def main(arguments: list[str] | None = None) -> int:
    """Run a lab command. Return 0, 1 for an error, or the exit code of the command that ran in the lab.

    Invalid arguments exit with 2.
    """
    options = parser().parse_args(arguments)
    handler: Handler = options.handler
    try:
        return handler(options)
    except _USER_ERRORS as error:
        _print_error(str(error))
        return 1


def parser() -> argparse.ArgumentParser:
    """Build the argument parser."""
    root = argparse.ArgumentParser(prog="talos-stacks-lab", description=_DESCRIPTION)
    root.add_argument(
        "--version", action="version", version=f"%(prog)s {version('talos-stacks')}", help="show the version and exit"
    )
    root.add_argument(
        "--project",
        type=Path,
        default=find_project(),
        help="the folder that contains Pulumi.yaml (default: the current project)",
    )
    commands = root.add_subparsers(title="commands", required=True, metavar="COMMAND")

    def add(name: str, handler: Handler, summary: str, *, all_by_default: bool = False) -> argparse.ArgumentParser:
        command = commands.add_parser(name, help=summary, description=summary)
        command.set_defaults(handler=handler)
        if all_by_default:
            command.add_argument("stack", nargs="?", type=_stack_name, help="the stack name (default: all labs)")
        else:
            command.add_argument("stack", type=_stack_name, help="the stack name, as in Pulumi.<stack>.yaml")
        return command

    up = add("up", _up, "deploy a stack as committed, then apply the working tree to it with pulumi up")
    up.add_argument(
        "--from-rev",
        metavar="REV",
        default=os.environ.get("TARGET", ""),
        help=f"the Git revision to start from, or {NO_TARGET} to create the cluster from the working tree"
        " (default: $TARGET, or else the running lab, or else HEAD)",
    )
    restore = add("restore", _restore, "deploy the cluster from an etcd snapshot and read the restored data")
    restore.add_argument("snapshot", help="a file or an s3:// URL, as printed by `talos-stacks etcd snapshot`")
    restore.add_argument("--identity", type=Path, help="an age identity file (default: the stack's snapshotIdentity)")
    for command in (up, restore):
        command.add_argument("--verbose", action="store_true", help="show Pulumi's output instead of the compact view")
    add("start", _start, "start a stack's lab without deploying anything")
    run = add("run", _run, "run a command in a lab, for example: run STACK -- pulumi preview")
    run.add_argument("command", nargs=argparse.REMAINDER, help="the command and its arguments, after --")
    add("shell", _shell, "open a shell in a lab")
    add("status", _status, "show machines, active faults and invariant violations", all_by_default=True)
    down = add("down", _down, "stop one lab or all labs, and delete their files", all_by_default=True)
    down.add_argument("--keep", action="store_true", help="keep the lab's folder with the journal, logs and state")
    fault = add("fault", _fault, "inject a fault into a machine, or clear it")
    fault.add_argument("machine", help=_MACHINE_HELP)
    fault.add_argument("fault", help=f"one of {', '.join(KINDS)}")
    fault.add_argument(
        "arguments", nargs="*", default=[], metavar="KEY=VALUE", help="numeric arguments, such as every=3 or seconds=30"
    )
    fault.add_argument("--clear", action="store_true", help="clear the fault")
    power = add("power", _power, "power a machine on or off, or power-cycle it without a shutdown")
    power.add_argument("machine", help=_MACHINE_HELP)
    power.add_argument("state", choices=["on", "off", "cycle"], help="the power action")
    join = add("join", _join, "reinstall a kubeadm machine and rejoin it with kubeadm join")
    join.add_argument("machine", help=_MACHINE_HELP)
    return root


def _stack_name(text: str) -> str:
    if not STACK_NAME.fullmatch(text):
        raise argparse.ArgumentTypeError(f"{text!r} is not a valid stack name")
    return text


def _print(line: str) -> None:
    sys.stdout.write(f"{line}\n")
    sys.stdout.flush()


def _print_error(line: str) -> None:
    sys.stderr.write(f"{line}\n")


def _compatible_lab(options: argparse.Namespace) -> Run:
    """Return the named lab, running or not. Raises LabError if another version started it."""
    run = Run(options.stack)
    if error := lifecycle.version_error(run):
        raise LabError(error)
    return run


def _lab_and_stack(options: argparse.Namespace) -> tuple[Run, StackFile]:
    """Validate the LAB_* variables, and return the named lab with its stack file."""
    settings.check()
    return _compatible_lab(options), read(options.stack, options.project.resolve())


def _running_lab(options: argparse.Namespace) -> Run:
    """Return the named lab. Raises LabError if it is not running, and StackError if there is no such stack."""
    run = _compatible_lab(options)
    if not lifecycle.is_running(run):
        lifecycle.reject_crashed(run)
        path_of(run.stack, options.project)
        raise LabError(f"{run} is not running; start it with `make rehearse STACK={run.stack}`")
    return run


def _all_labs() -> list[Run]:
    """Return every lab that has a folder, running or not."""
    home = settings.home()
    folders = sorted(home.iterdir()) if home.is_dir() else []
    return [Run(folder.name) for folder in folders if folder.is_dir() and STACK_NAME.fullmatch(folder.name)]


def _start(options: argparse.Namespace) -> int:
    lifecycle.start(*_lab_and_stack(options), _print)
    return 0


def _up(options: argparse.Namespace) -> int:
    return bringup.up(*_lab_and_stack(options), _print, target=options.from_rev, verbose=options.verbose)


def _restore(options: argparse.Namespace) -> int:
    return rehearse_restore(
        *_lab_and_stack(options), options.snapshot, options.identity, _print, verbose=options.verbose
    )


def _run(options: argparse.Namespace) -> int:
    """Run a command in the lab, starting the lab if necessary."""
    command = options.command[1:] if options.command[:1] == ["--"] else options.command
    if not command:
        raise LabError("missing command; put it after --, as in `talos-stacks-lab run STACK -- pulumi preview`")
    run = _compatible_lab(options)
    if lifecycle.is_running(run):
        lifecycle.report_ignored_variables(run, _print_error)
    else:
        lifecycle.reject_crashed(run)
        _start(options)
    code = execute(run, command)
    if code and bringup.was_killed(run):
        _print_error(bringup.recovery_hint(run))
    return code


def _shell(options: argparse.Namespace) -> int:
    run = _running_lab(options)
    lifecycle.report_ignored_variables(run, _print_error)
    _print(f"==> this shell runs in {run}, with {join_names(report.available_commands())}; type exit to leave")
    return execute(run, [os.environ.get("SHELL") or "/bin/sh"])


def _status(options: argparse.Namespace) -> int:
    """Return 1 if an invariant was violated, or if a lab crashed or was started by another version."""
    errors, running = [], []
    for run in [_running_lab(options)] if options.stack else _all_labs():
        if error := lifecycle.version_error(run):
            errors.append(error)
        elif lifecycle.is_running(run):
            running.append(run)
        elif reason := lifecycle.crash_reason(run):
            errors.append(f"{run} crashed: {reason}; clean up with `make lab-down STACK={run.stack}`")
    if not running and not errors:
        _print("no lab is running; start one with `make rehearse STACK=NAME`")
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
    for run in [Run(options.stack)] if options.stack else _all_labs():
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


def _join(options: argparse.Namespace) -> int:
    _print(report.format_machine(control.join(options.machine, at=_running_lab(options).socket)))
    return 0
