"""Run Pulumi with any arguments, after our checks, and supply whatever this machine lacks for it.

Pulumi comes from PATH or is built once. A fallback language host is added if there is no real one. The backend
and the credentials are the user's own.
"""

import os
import sys
from collections.abc import Sequence
from dataclasses import replace
from pathlib import Path

from talos_stacks.core.console.terminal import write_message
from talos_stacks.core.errors import PulumiError
from talos_stacks.core.internal_variables import CONFIRMED_ERASURES
from talos_stacks.engine.backend import explain_other_organization, precheck_error
from talos_stacks.engine.flags import (
    RUN_PROGRAM,
    SELECTING_FLAGS,
    STACK_FLAGS,
    flag_names,
    flag_values,
    is_preview,
    logflow_error,
    uses_deployed_providers,
    values_in_variables,
    working_folder,
)
from talos_stacks.engine.lock_holders import require_unlocked
from talos_stacks.engine.passphrase import ask_for_passphrase, reject_new_empty_passphrase
from talos_stacks.engine.stack import PulumiStack, prepare_launch, project_folder
from talos_stacks.engine.tools import PULUMI, ToolError, ensure_tool
from talos_stacks.engine.tools.sources import use_project
lazy from talos_stacks.engine.credentials import find_outdated, store_credentials
lazy from talos_stacks.engine.ports import port_access
lazy from talos_stacks.engine.saved_plans import require_fresh

NODE_COMMANDS = ("up", "update", "destroy", "refresh")
"""Pulumi commands that contact the nodes, and so need a gateway's ports to be open."""
_LOCKING_COMMANDS = (*NODE_COMMANDS, "import", "state")
_WITHOUT_PROGRAM = ("destroy", "refresh")
"""Those of ``NODE_COMMANDS`` that do not run the program, which would reject the state of a newer release."""


def main(arguments: Sequence[str]) -> int:
    """Run Pulumi, and return its exit code."""
    if reason := logflow_error(arguments, os.environ):  # Our checks start Pulumi too.
        write_message(reason, sys.stderr)
        return 1
    try:
        with use_project(project_folder(working_folder(arguments))):
            executable = ensure_tool(PULUMI, lambda line: write_message(line, sys.stderr))
    except ToolError as error:
        write_message(str(error), sys.stderr)
        return 1
    return _run_checked(executable, _without_linked_environment(arguments))


def _without_linked_environment(arguments: Sequence[str]) -> Sequence[str]:
    """Keep ``install`` away from a .venv that is a link. It has all packages, and Pulumi would fail to create it."""
    if [*arguments[:1]] != ["install"] or not (project_folder(working_folder(arguments)) / ".venv").is_symlink():
        return arguments
    write_message("==> .venv is a link to an environment that has its packages; installing only plugins", sys.stderr)
    return [*arguments, "--no-dependencies"]


def _run_checked(executable: Path, arguments: Sequence[str]) -> int:
    """Run Pulumi unless the stack is locked, missing or unsafe to use."""
    is_help = bool({"-h", "--help"} & {*arguments})
    try:
        if arguments and arguments[0] in _LOCKING_COMMANDS and not is_help:
            _prepare_change(PulumiStack.selected_by(executable, arguments), arguments)
        if arguments[:1] == ["stack"] and not is_help:
            _check_creation(executable, arguments)
        variables = {**os.environ}  # with a passphrase that was just typed
        if uses_deployed_providers(arguments, variables) and not is_help:
            stack = PulumiStack.selected_by(executable, arguments)
            stack.require_safe_start(arguments, variables)
            arguments = _with_current_credentials(stack, arguments)
        launch = prepare_launch(executable, arguments, base=variables)
    except PulumiError as error:
        write_message(str(error), sys.stderr)
        return 1
    if reason := precheck_error(executable, arguments):
        elsewhere = explain_other_organization(PulumiStack.selected_by(executable, arguments))
        write_message(elsewhere or reason, sys.stderr)
        return 1
    if arguments and _needs_open_ports(arguments):
        return port_access.run_with_open_ports(launch)
    return launch.run()


def _with_current_credentials(stack: PulumiStack, arguments: Sequence[str]) -> Sequence[str]:
    """Make a command that takes its providers from the state use the config's credentials. No preview writes."""
    flags = flag_names(arguments)
    if is_preview(arguments):
        return [*arguments, RUN_PROGRAM] if RUN_PROGRAM not in flags and find_outdated(stack) else arguments
    if "--preview-only" not in flags:
        for action in store_credentials(stack):
            write_message(f"==> {action}", sys.stderr)
    return arguments


def _needs_open_ports(arguments: Sequence[str]) -> bool:
    """The lifecycle provider opens them for a whole destroy. A partial destroy is for the user's own resources."""
    if arguments[0] == "destroy":
        return any(flag_values(arguments, *SELECTING_FLAGS)) or any(values_in_variables(SELECTING_FLAGS, os.environ))
    return arguments[0] in NODE_COMMANDS


def _check_creation(executable: Path, arguments: Sequence[str]) -> None:
    """Raise PulumiError if ``pulumi stack ...`` would create a stack with an empty passphrase."""
    if "init" in arguments[1:2] or {"--create", "-c"} & {*arguments}:
        names = [*(word for word in arguments[2:3] if not word.startswith("-")), *flag_values(arguments, *STACK_FLAGS)]
        stack = PulumiStack(executable, next(iter(names), ""), working_folder(arguments))
        reject_new_empty_passphrase(stack, next(iter(flag_values(arguments, "--secrets-provider")), ""))


def _prepare_change(stack: PulumiStack, arguments: Sequence[str]) -> None:
    require_unlocked(stack)
    if "--non-interactive" not in arguments:  # Our checks need it too, and do not get what is typed for Pulumi.
        ask_for_passphrase(stack.name, stack.folder)
    if arguments[0] in _WITHOUT_PROGRAM:
        stack.reject_newer_state()
    plans = [*values_in_variables(["--plan"], os.environ), *flag_values(arguments, "--plan")]
    # `talos-stacks up` sets the variable. It has checked the plan, and may have repaired the state since then.
    if plans and arguments[0] in ("up", "update") and CONFIRMED_ERASURES not in os.environ:
        folder = working_folder(arguments)
        require_fresh(replace(stack, folder=project_folder(folder)), folder / plans[-1])
