"""``talos-stacks-lab``: an alias of ``talos-stacks rehearse`` and ``lab`` that takes the stack as an argument."""

import argparse
import os
import sys
from pathlib import Path

from talos_stacks.cli.commands import lab, rehearse
from talos_stacks.core.console.wrapping import write_message
from talos_stacks.engine.tools.checksums import use_project
from talos_stacks.project import find_project, is_project, no_project_message
from talos_stacks.project.release import installed_release
from talos_stacks.simulator import settings
from talos_stacks.simulator.commands import HANDLERS, USER_ERRORS
from talos_stacks.simulator.errors import LabError
from talos_stacks.simulator.run import STACK_NAME

_DESCRIPTION = "An alias of `talos-stacks rehearse` and `talos-stacks lab` that takes the stack as an argument."


def main(arguments: list[str] | None = None) -> int:
    """Run a lab command. Return 0, 1 for an error, or the exit code of the command that ran in the lab.

    Invalid arguments exit with 2.
    """
    options = parser().parse_args(arguments)
    try:
        is_outside = not is_project(find_project())
        if is_outside and options.project == find_project() and settings.HOME not in os.environ:
            raise LabError(no_project_message())
        options.home = settings.home(options.project if is_outside else None)
        with use_project(options.project):
            return HANDLERS[options.action](options)
    except USER_ERRORS as error:
        write_message(str(error), sys.stderr)
        return 1


def parser() -> argparse.ArgumentParser:
    """Build the argument parser."""
    root = argparse.ArgumentParser(prog="talos-stacks-lab", description=_DESCRIPTION)
    root.add_argument(
        "--version", action="version", version=f"%(prog)s {installed_release()}", help="show the version and exit"
    )
    root.add_argument(
        "--project",
        type=Path,
        default=find_project(),
        help="the folder that contains Pulumi.yaml (default: the current project)",
    )
    commands = root.add_subparsers(title="commands", required=True, metavar="COMMAND")

    def add(name: str, action: str, summary: str, *, all_by_default: bool = False) -> argparse.ArgumentParser:
        command = commands.add_parser(name, help=summary, description=summary)
        command.set_defaults(action=action)
        if all_by_default:
            command.add_argument("stack", nargs="?", type=_stack_name, help="the stack name (default: all labs)")
        else:
            command.add_argument("stack", type=_stack_name, help="the stack name, as in Pulumi.<stack>.yaml")
        return command

    up = add("up", "rehearse", "deploy a stack as committed or at $TARGET, then apply the working tree to it")
    up.set_defaults(snapshot=None, identity=None)
    rehearse.add_base_option(up, os.environ.get("TARGET", ""))
    restore = add("restore", "rehearse", "deploy the cluster from an etcd snapshot and read the restored data")
    restore.set_defaults(from_rev="")
    restore.add_argument("snapshot", help="a file or an s3:// URL, as printed by `talos-stacks etcd snapshot`")
    rehearse.add_identity_option(restore)
    for command in (up, restore):
        rehearse.add_verbose_option(command)
    for action in lab.ACTIONS:
        action.add_arguments(add(action.name, action.name, action.summary, all_by_default=action.takes_all))
    return root


def _stack_name(text: str) -> str:
    if not STACK_NAME.fullmatch(text):
        raise argparse.ArgumentTypeError(f"{text!r} is not a valid stack name")
    return text
