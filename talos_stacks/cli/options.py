"""Options that several commands share, and how a command is added to the parser."""

import argparse
import os
from collections.abc import Callable, Iterable
from pathlib import Path
from typing import TYPE_CHECKING, Any, TypeAlias

from talos_stacks.cli.errors import CliError
from talos_stacks.cli.stack import Stack
from talos_stacks.project import find_project, is_project

if TYPE_CHECKING:  # what reads files is loaded late: `status` starts the engine before
    from talos_stacks.cli.stackfile import StackFile

EXIT_CODES = "exit codes:\n  0  all is well\n  1  an error, which stderr explains"
Parsers: TypeAlias = "argparse._SubParsersAction[argparse.ArgumentParser]"


def command(
    parsers: Parsers, name: str, run: Callable[[argparse.Namespace], int], *, summary: str, about: str, epilog: str
) -> argparse.ArgumentParser:
    """Add a command with the options that every command has; `about` and `epilog` keep their line breaks.

    An `epilog` that says nothing of exit codes goes on with the usual ones.
    """
    parser = _parser(parsers, name, summary, about, epilog)
    parser.set_defaults(run=run)
    parser.add_argument(
        "--project",
        type=Path,
        metavar="DIR",
        help="the checkout with the stack files (default: the one you are in, else the one it is installed from)",
    )
    return parser


def group(parsers: Parsers, name: str, modules: Iterable[Any], *, summary: str, about: str, epilog: str) -> None:
    """Add a command that has commands of its own: what the `add` of each module puts there."""
    found = _parser(parsers, name, summary, about, epilog).add_subparsers(metavar="COMMAND", dest=name, required=True)
    for module in modules:
        module.add(found)


def _parser(parsers: Parsers, name: str, summary: str, about: str, epilog: str) -> argparse.ArgumentParser:
    return parsers.add_parser(
        name,
        help=summary,
        description=about,
        epilog=epilog if "exit codes:" in epilog else f"{epilog.rstrip()}\n\n{EXIT_CODES}",
        formatter_class=argparse.RawDescriptionHelpFormatter,
        allow_abbrev=False,
    )


def stack_option(parser: argparse.ArgumentParser, default: str = "all stacks") -> None:
    """Add --stack; `default` says in the help what is taken without it."""
    parser.add_argument(
        "--stack", metavar="NAME", action=_Once, help=f"the stack of Pulumi.NAME.yaml (default: {default})"
    )


class _Once(argparse.Action):
    """Takes a name that is not empty, and only one: the last of two would be taken in silence."""

    def __call__(
        self, parser: argparse.ArgumentParser, namespace: argparse.Namespace, values: Any, option: str | None = None
    ) -> None:
        if getattr(namespace, self.dest) is not None:
            parser.error(f"{option} names one stack, or leave it out for the default")
        if not values:
            parser.error(f"{option} is empty: name a stack, or leave it out for the default")
        setattr(namespace, self.dest, values)


def node_option(parser: argparse.ArgumentParser) -> None:
    """Add --node, which can be given more than once."""
    parser.add_argument("--node", metavar="NAME", action="append", default=[], help="only this node; repeatable")


def talosconfig_option(parser: argparse.ArgumentParser) -> None:
    """Add --talosconfig."""
    parser.add_argument("--talosconfig", type=Path, metavar="FILE", help="credentials, in place of the state's")


def output_option(parser: argparse.ArgumentParser, *more: str) -> None:
    """Add --output, with what there is beside text and JSON."""
    parser.add_argument("--output", choices=("text", "json", *more), default="text", help="default: text")


def project(options: argparse.Namespace) -> Path:
    """The checkout: what --project names, else the nearest folder upwards, else the one this program lies in.

    Raises CliError where it is none, or its Pulumi.yaml is broken.
    """
    from talos_stacks.cli import projectfile

    found = _checkout(options)
    projectfile.check(found)
    return found.resolve()


def _checkout(options: argparse.Namespace) -> Path:
    if options.project is not None and not is_project(options.project):
        raise CliError(f"{options.project} is not a checkout of talos-stacks: it needs Pulumi.yaml and patches/")
    found = options.project or _nearest()
    if not is_project(found):
        raise CliError(f"there is no project in {Path.cwd()} or above it: `talos-stacks new` makes one")
    return Path(found)


def _nearest() -> Path:
    try:
        return find_project()
    except FileNotFoundError:
        raise CliError("the folder that you are in is gone: change to another one") from None


def selected(options: argparse.Namespace, *, clusters: bool = True) -> tuple["StackFile", ...]:
    """The stack that --stack names, or all of them, where ``clusters`` those that have one."""
    from talos_stacks.cli.stackfile import read

    folder = project(options)
    files = (read(name, folder) for name in names(options))
    return tuple(file for file in files if options.stack or file.has_cluster or not clusters)


def names(options: argparse.Namespace) -> tuple[str, ...]:
    """The name that --stack gives, or those of all stacks."""
    from talos_stacks.topology import stackfile

    if options.stack:
        return (options.stack,)
    folder = project(options)
    found = stackfile.names(folder)
    if not found:
        raise CliError(f"there is no stack file in {folder}: write Pulumi.NAME.yaml, from one of the examples")
    return found


def named(options: argparse.Namespace) -> Stack:
    """The stack that --stack names, else PULUMI_STACK, else `lab`."""
    name = options.stack or os.environ.get("PULUMI_STACK") or "lab"
    return Stack(name, _checkout(options).resolve() / f"Pulumi.{name}.yaml")


def one(options: argparse.Namespace) -> "StackFile":
    """The same, read."""
    from talos_stacks.cli.stackfile import read

    return read(named(options).name, project(options))
