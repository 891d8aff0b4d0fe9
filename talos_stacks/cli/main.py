"""The command table, the top-level parser and error reporting of `talos-stacks`."""

import argparse
import importlib
import shlex
import sys
from collections.abc import Sequence
from keyword import iskeyword
from types import ModuleType
from typing import Any, NoReturn

from talos_stacks.cli.errors import CliError
from talos_stacks.cli.output.terminal import colorize, print_result
from talos_stacks.findings import FindingsError
from talos_stacks.pulumi_cli.entrypoint import describe_internal_error

COMMAND_GROUPS = {
    "Project": ("new", "update", "doctor", "check", "manifests", "take", "comment", "schema", "completion"),
    "Deploy": ("up", "recover"),
    "Inspect": ("render", "explain", "diff", "preview", "status", "draw", "cost"),
    "Operate": ("access", "login", "etcd", "reset", "replace", "wipe", "rotate-ca", "rotate-token", "destroy"),
    "Migrate": ("import", "export", "kubeadm"),
}
"""The commands, under their headings in `--help`.

Each names a module whose `add(parsers)` registers a parser with `run(options) -> int` as a default."""
COMMANDS = tuple(name for names in COMMAND_GROUPS.values() for name in names)
_ABOUT = "Validate, inspect and operate Talos Linux clusters defined in Pulumi stack files."
_EPILOG = """examples:
  talos-stacks check
  talos-stacks render --stack lab
  talos-stacks explain lab-worker-01 machine.install.disk
  talos-stacks diff --stack lab

exit codes:
  0  success
  1  error, including invalid arguments
  2  the command found differences or findings

Run `talos-stacks COMMAND --help` for details. Set NO_COLOR to disable colored output."""


class _HelpFormatter(argparse.RawDescriptionHelpFormatter):
    """Lists the commands by group, which argparse has no option for."""

    def _format_action(self, action: argparse.Action) -> str:
        if not isinstance(action, argparse._SubParsersAction):
            return super()._format_action(action)
        summaries = {choice.dest: choice.help for choice in action._choices_actions}
        width = max(map(len, COMMANDS))
        return "\n".join(
            f"  {heading}:\n"
            + "".join(f"    {name:{width}}  {summaries[name]}\n" for name in names if name in summaries)
            for heading, names in COMMAND_GROUPS.items()
        )


class _PrintVersion(argparse.Action):
    """Like argparse's version action, but only reads the package metadata, which is slow, when it is used."""

    def __call__(self, parser: argparse.ArgumentParser, *_: Any, **__: Any) -> NoReturn:
        from importlib.metadata import version

        print_result(f"{parser.prog} {version('talos-stacks')}")
        parser.exit()


class _Parser(argparse.ArgumentParser):
    """Exits with 1 for invalid arguments. The default of 2 is reserved for findings."""

    def error(self, message: str) -> NoReturn:
        self.exit(1, f"{self.prog}: {message}; see `{self.prog} --help`\n")


def main(arguments: Sequence[str] | None = None) -> int:
    """Run a command and return its exit code. Errors go to stderr, without a traceback."""
    try:
        options = _parse_arguments(sys.argv[1:] if arguments is None else arguments)
        code: int = options.run(options)
        return code
    except BrokenPipeError:  # the reader is gone, so the entry point exits silently
        raise
    except Exception as error:  # unexpected errors also get one line instead of a traceback
        return _report_error(error)


def import_commands(arguments: Sequence[str]) -> Sequence[str]:
    """Import the modules that the arguments need, and return their command names. Help and errors need them all."""
    if arguments and arguments[0] == "--version":
        return ()
    names = arguments[:1] if arguments and arguments[0] in COMMANDS else COMMANDS
    for name in names:
        _import_command(name)
    return names


def _import_command(name: str) -> ModuleType:
    """Import a command's module. Python keywords get a trailing underscore (`import_`)."""
    return importlib.import_module(f"{__package__}.commands.{name.replace('-', '_')}{'_' * iskeyword(name)}")


def _parse_arguments(arguments: Sequence[str]) -> argparse.Namespace:
    """Parse the arguments. If options precede the command, the error shows the corrected command line."""
    root = parser(import_commands(arguments))
    position = next((index for index, word in enumerate(arguments) if word in COMMANDS), 0)
    if position and arguments[0].startswith("--") and arguments[0] not in ("--help", "--version"):
        corrected = shlex.join([root.prog, arguments[position], *arguments[:position], *arguments[position + 1 :]])
        root.error(f"options must follow the command: `{corrected}`")
    options, unknown = root.parse_known_args(arguments)
    if "pulumi_options" not in options:
        return root.parse_args(arguments) if unknown else options
    options.pulumi_options = unknown
    return options


def parser(commands: Sequence[str] = COMMANDS) -> argparse.ArgumentParser:
    """Build the top-level parser with the given commands."""
    root = _Parser(
        prog="talos-stacks",
        description=_ABOUT,
        epilog=_EPILOG,
        formatter_class=_HelpFormatter,
        allow_abbrev=False,
    )
    root.add_argument("--version", action=_PrintVersion, nargs=0, help="show the version and exit")
    parsers = root.add_subparsers(title="commands", metavar="COMMAND", dest="command", required=True)
    for name in commands:
        _import_command(name).add(parsers)
    return root


def _report_error(error: Exception) -> int:
    message = str(error) if isinstance(error, CliError | FindingsError) else _describe_unexpected(error)
    lines = message.splitlines() or [type(error).__name__]
    sys.stderr.write(f"{colorize('error:', 'red', sys.stderr)} {lines[0]}\n")
    for line in lines[1:]:
        sys.stderr.write(f"  {line}\n")
    return 1


def _describe_unexpected(error: Exception) -> str:
    if isinstance(error, OSError) and error.strerror:
        return f"{error.filename}: {error.strerror}" if error.filename else error.strerror
    return describe_internal_error(error)
