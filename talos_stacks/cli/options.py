"""Register commands, add the options that they share, and resolve `--project` and `--stack`."""

import argparse
import os
from collections.abc import Callable, Iterable
from pathlib import Path
from typing import TYPE_CHECKING, Any, TypeAlias

from talos_stacks.cli.command_table import SUMMARIES, manual_section
from talos_stacks.core.environment import StackName
from talos_stacks.core.errors import CliError
from talos_stacks.engine.stack import project_name
from talos_stacks.project import (
    StackRef,
    default_stack,
    find_project,
    is_project,
    is_simulated,
    no_project_message,
    no_stack_file_message,
    stack_names,
)
from talos_stacks.project.environment import restore_environment

if TYPE_CHECKING:  # the YAML modules are imported late, so that `status` can start Pulumi first
    from talos_stacks.cli.project.stackfile import StackFile

EXIT_CODES = "exit codes:\n  0  success\n  1  error; see stderr"
SINGLE_STACK = "$PULUMI_STACK, or the only stack, or lab"
"""The default of `--stack` in the help of commands that work on one stack."""
Parsers: TypeAlias = "argparse._SubParsersAction[argparse.ArgumentParser]"


def add_command(
    parsers: Parsers,
    name: str,
    run: Callable[[argparse.Namespace], int],
    *,
    summary: str = "",
    about: str,
    epilog: str,
    with_project: bool = True,
    resumes: bool = False,
) -> argparse.ArgumentParser:
    """Register a command and return its parser. Only a subcommand has a `summary`; the table has the others.

    The help shows the first paragraph of `about`, and the manual all of it.
    The default exit codes are appended to an `epilog` that lists none.
    With `resumes`, an interrupted command says to run the same command line again.
    """
    parser = _add_parser(parsers, name, summary, about, epilog)
    parser.set_defaults(run=run, resumes=resumes)
    if with_project:
        parser.add_argument(
            "--project",
            type=Path,
            metavar="DIR",
            help="the project with the stack files (default: the nearest one from the current directory upward,"
            " or the checkout that talos-stacks is installed from)",
        )
    return parser


def add_command_group(parsers: Parsers, name: str, modules: Iterable[Any], *, about: str, epilog: str) -> None:
    """Register a command with subcommands, which the `add` function of each module provides."""
    subparsers = _add_parser(parsers, name, "", about, epilog).add_subparsers(
        metavar="COMMAND", dest=name, required=True
    )
    for module in modules:
        module.add(subparsers)


def _add_parser(parsers: Parsers, name: str, summary: str, about: str, epilog: str) -> argparse.ArgumentParser:
    return parsers.add_parser(
        name,
        help=summary or SUMMARIES[name],
        manual=manual_section(f"{parsers._prog_prefix} {name}"),
        description=about,
        epilog=epilog if "exit codes:" in epilog else f"{epilog.rstrip()}\n\n{EXIT_CODES}",
        formatter_class=argparse.RawDescriptionHelpFormatter,
        allow_abbrev=False,
    )


def add_stack_option(parser: argparse.ArgumentParser, default: str = "all stacks") -> None:
    """Add --stack. `default` describes the default in the help."""
    parser.add_argument(
        "--stack", metavar="NAME", action=StoreStack, help=f"the stack defined in Pulumi.NAME.yaml (default: {default})"
    )


def add_all_option(parser: argparse.ArgumentParser, description: str) -> None:
    """Add --all, for a command that otherwise works on one stack."""
    parser.add_argument("--all", action="store_true", help=description)


def reject_with_all(options: argparse.Namespace, *names: str) -> None:
    """Raise CliError if --stack, or another of these options for one stack, is given together with --all."""
    for name in ("stack", *names):
        if getattr(options, name):
            raise CliError(f"--{name.replace('_', '-')} is for one stack; remove it or --all")


class StoreStack(argparse.Action):
    """Stores a stack's short name, and all parts of its name as ``stack_name``.

    It rejects an empty or repeated value. By default, argparse silently keeps the last one.
    """

    def __call__(
        self, parser: argparse.ArgumentParser, namespace: argparse.Namespace, values: Any, option: str | None = None
    ) -> None:
        """Store the option's value."""
        if getattr(namespace, self.dest) is not None:
            parser.error(f"{option} can be given only once; name one stack, or omit it for the default")
        if not values:
            parser.error(f"{option} is empty; name a stack, or omit it for the default")
        namespace.stack_name = StackName.parse(values)
        setattr(namespace, self.dest, namespace.stack_name.stack)


def add_node_option(parser: argparse.ArgumentParser) -> None:
    """Add the repeatable --node."""
    parser.add_argument("--node", metavar="NAME", action="append", default=[], help="limit to this node; repeatable")


def add_talosconfig_option(parser: argparse.ArgumentParser) -> None:
    """Add --talosconfig."""
    parser.add_argument(
        "--talosconfig", type=Path, metavar="FILE", help="use these credentials instead of those in the Pulumi state"
    )


def add_output_option(parser: argparse.ArgumentParser, *extra_formats: str) -> None:
    """Add --output, with text, JSON and any extra formats."""
    parser.add_argument(
        "--output", choices=("text", "json", *extra_formats), default="text", help="output format (default: text)"
    )


def resolve_project(options: argparse.Namespace) -> Path:
    """Return the project folder: --project, or the nearest project upward, or the checkout of this program.

    Raises CliError if that is not a project, or if its Pulumi.yaml is invalid.
    """
    from talos_stacks.cli.project import projectfile

    folder = project_folder(options)
    projectfile.check(folder)
    return folder.resolve()


def project_folder(options: argparse.Namespace) -> Path:
    """Return the project folder like ``resolve_project``, without reading its Pulumi.yaml."""
    if options.project is not None and not is_project(options.project):
        raise CliError(f"{options.project} is not a talos-stacks project: it needs a Pulumi.yaml named talos-stacks")
    folder = options.project or _nearest_project()
    if not is_project(folder):
        raise CliError(no_project_message())
    return Path(folder)


def _nearest_project() -> Path:
    try:
        return find_project()
    except FileNotFoundError:
        raise CliError("the current directory no longer exists; change to another one") from None


def selected_stacks(options: argparse.Namespace, *, clusters: bool = True) -> tuple["StackFile", ...]:
    """Read the stack that --stack names, or else all stacks. With ``clusters``, "all" skips those without a cluster."""
    from talos_stacks.cli.project.stackfile import read

    folder = resolve_project(options)
    files = (read(name, folder) for name in selected_stack_names(options))
    return tuple(file for file in files if options.stack or file.has_cluster or not clusters)


def selected_stack_names(options: argparse.Namespace) -> tuple[str, ...]:
    """Return the name given with --stack, or the names of all stacks."""
    if options.stack:
        return (options.stack,)
    folder = resolve_project(options)
    names = stack_names(folder)
    if not names:
        raise CliError(no_stack_file_message(folder))
    return names


def named_stack(options: argparse.Namespace) -> str:
    """Return the short name of the stack that --stack or PULUMI_STACK names, or ""."""
    return options.stack or _stack_in_environment().stack


def _stack_in_environment() -> StackName:
    return StackName.parse(os.environ.get("PULUMI_STACK", ""))


def selected_organization(options: argparse.Namespace) -> str:
    """Return the organization in --stack or PULUMI_STACK, or "". Raises CliError if they name another project."""
    name: StackName | None = getattr(options, "stack_name", None)
    if name is None and "stack" in options and not getattr(options, "all", False):
        name = _stack_in_environment()
    if name is None:
        return ""
    if name.project and "project" in options and name.project != (own := project_name(project_folder(options))):
        raise CliError(
            f"stack {name.organization}/{name.project}/{name.stack} belongs to the project {name.project}, but"
            f" Pulumi.yaml names {own}; use --stack {name.organization}/{name.stack}, or select that project's folder"
            " with --project"
        )
    if is_simulated() or options.command in ("lab", "rehearse"):  # a lab has its own state
        return ""
    return name.organization


def stack_for_hints(options: argparse.Namespace) -> str:
    """Return the stack that --stack names, or "" if a suggested command would select it without that option."""
    name: StackName | None = getattr(options, "stack_name", None)
    if name is None or name == _stack_in_environment():
        return ""
    if name.organization or os.environ.get("PULUMI_STACK") or "project" not in options:
        return name.stack
    is_only_stack = stack_names(options.project or _nearest_project()) == (name.stack,)
    return "" if is_only_stack else name.stack


def selected_stack_ref(options: argparse.Namespace) -> StackRef:
    """Return the stack that --stack or PULUMI_STACK names, or else the default one, without reading its file.

    Raises CliError if --yes or --rotate would change a real stack that nobody has named or confirmed.
    """
    folder = project_folder(options).resolve()
    named = named_stack(options)
    name = named or default_stack(folder)
    if not named and (names := stack_names(folder)) and name not in names:
        raise CliError(f"the project has several stacks, so name one with --stack: {', '.join(names)}")
    flag = next((flag for flag in ("yes", "rotate") if getattr(options, flag, False)), "")
    if flag and not named and name != "lab":
        raise CliError(f"--{flag} changes the stack without asking, so name it: --stack {name}")
    return StackRef(name, folder / f"Pulumi.{name}.yaml")


def selected_stack(options: argparse.Namespace) -> "StackFile":
    """Read the stack that --stack or PULUMI_STACK names, or else the default one."""
    from talos_stacks.cli.project.stackfile import read

    name, folder = selected_stack_ref(options).name, resolve_project(options)
    restore_environment(folder)
    return read(name, folder)
