"""The top-level parser and error reporting of `talos-stacks`."""

import argparse
import importlib
import re
import shlex
import sys
from collections.abc import Sequence
from contextlib import ExitStack
from keyword import iskeyword
from types import ModuleType
from typing import Any, NoReturn

from talos_stacks.cli.command_table import COMMAND_GROUPS, COMMANDS
from talos_stacks.cli.errors import describe_error
from talos_stacks.cli.output.terminal import colorize, print_progress, print_result, print_verbatim
from talos_stacks.core.console.help_page import HelpParser, format_row, format_text
from talos_stacks.core.console.hints import address_command, hints_for
from talos_stacks.core.console.wrapping import wrap
from talos_stacks.core.environment import use_organization
from talos_stacks.core.secrets.masking import masked_streams
from talos_stacks.engine.flags import flag_names
from talos_stacks.findings import nearest

_SYNONYMS = {
    **dict.fromkeys(("apply", "deploy", "upgrade"), "up"),
    **dict.fromkeys(("create", "init"), "new"),
    **dict.fromkeys(("lint", "validate"), "check"),
    **{name: f"lab {name}" for name in ("shell", "fault", "power")},
    **{f"lab-{name}": f"lab {name}" for name in ("shell", "status", "down")},
    **{name: f"pulumi {name}" for name in ("config", "refresh", "stack", "state")},
    "talosconfig": "access --role os:admin --out talosconfig",
    "version": "--version",
    "plan": "preview",
    "scan": "discover",
    "snapshot": "etcd snapshot",
    "restore": "etcd restore",
}
"""Words that users guess from other tools, and the commands that they mean."""
_LAB_SYNONYMS = {"up": "talos-stacks rehearse", "restore": "talos-stacks rehearse --snapshot FILE"}
_OPTION_SYNONYMS = {"-s": "--stack", "-y": "--yes", "-C": "--project", "--json": "--output json"}
_SIMILAR_PULUMI_OPTIONS = ("--plan",)
"""The options of `pulumi up` that look like a mistyped one of ours."""
_HOMONYMS = {
    "update": (
        r"--stack.*|--refresh",
        "`update` updates the project's files; to update a cluster, run `talos-stacks up`",
    ),
    "login": (
        r"--local|\w+://.*",
        "`login` signs in to a cluster; for a state backend, run `talos-stacks pulumi login`",
    ),
}
"""Commands whose name means something else in Pulumi, the arguments that show that meaning, and the correction."""
_ABOUT = "Build and operate Talos Linux Kubernetes clusters, one stack file each."
_EPILOG = """examples:
  talos-stacks new homelab
  talos-stacks rehearse
  talos-stacks up --stack homelab

exit codes:
  0  success
  1  error, including invalid arguments
  2  the command found differences or findings

Run `talos-stacks COMMAND --help` for details. Set NO_COLOR to disable colored output."""
_FOOTER = """exit codes: 0 success, 1 error, 2 differences or findings
More: `talos-stacks COMMAND --help`, `talos-stacks --help-all` and `--version`."""
_POSITIONAL_STACK = re.compile(r"(?:STACK=)?(\w[\w.-]*)")


class _PrintOverview(argparse.Action):
    """Prints help that fits on one screen."""

    def __call__(self, parser: argparse.ArgumentParser, *_: Any, **__: Any) -> NoReturn:
        (first, described), *others = COMMAND_GROUPS.items()
        rows = [format_row(f"  {name:10}", summary) for name, summary in described.items()]
        groups = [format_row(f"{f'{heading}:':12}", ", ".join(names)) for heading, names in others]
        _print_help(
            parser,
            "\n".join([f"{first}:", *rows]),
            "\n".join(groups),
            "\n".join(map(format_text, _FOOTER.splitlines())),
        )


class _PrintAllCommands(argparse.Action):
    """Prints the summary of every command, by group."""

    def __call__(self, parser: argparse.ArgumentParser, *_: Any, **__: Any) -> NoReturn:
        width = max(map(len, COMMANDS))
        groups = []
        for heading, commands in COMMAND_GROUPS.items():
            rows = [format_row(f"    {name:{width}}  ", summary) for name, summary in commands.items()]
            groups.append("\n".join([f"  {heading}:", *rows]))
        _print_help(parser, *groups, *map(format_text, _EPILOG.split("\n\n")))


def _print_help(parser: argparse.ArgumentParser, *blocks: str) -> NoReturn:
    heading = f"usage: {parser.prog} COMMAND [--stack NAME] [OPTIONS]\n{format_text(_ABOUT)}"
    print_verbatim("\n\n".join([heading, *blocks]))
    parser.exit()


class _PrintVersion(argparse.Action):
    """Like argparse's version action, but only reads the version, which is slow, when it is used."""

    def __call__(self, parser: argparse.ArgumentParser, *_: Any, **__: Any) -> NoReturn:
        from talos_stacks.project.release import installed_release

        print_result(f"{parser.prog} {installed_release()}")
        parser.exit()


class _Parser(HelpParser):
    """Exits with 1 for invalid arguments. The default of 2 is reserved for findings."""

    def error(self, message: str) -> NoReturn:
        self.exit(1, wrap(f"{self.prog}: {message}; see `{self.prog} --help`\n", sys.stderr))

    def _check_value(self, action: argparse.Action, value: Any) -> None:
        """Suggest a command for an unknown one, instead of listing them all."""
        if isinstance(action, argparse._SubParsersAction) and value not in action.choices:
            meant = {name: f"{self.prog} {name}" for name in action.choices}
            if action.dest == "command":
                meant |= {word: f"{self.prog} {command}" for word, command in _SYNONYMS.items()}
            elif action.dest == "lab":
                meant |= {**_LAB_SYNONYMS, "stop": meant["down"]}
            guess = meant.get(nearest(value, meant))
            self.error(f"unknown command {value!r}" + (f" (did you mean `{guess}`?)" if guess else ""))
        super()._check_value(action, value)


def main(arguments: Sequence[str] | None = None) -> int:
    """Run a command and return its exit code. Errors go to stderr, without a traceback."""
    words = sys.argv[1:] if arguments is None else arguments
    with masked_streams(), ExitStack() as selection:  # the hints of an error need the stack too
        try:
            options = _parse_arguments(words)
            _select_stack(options, selection)
            with ExitStack() as options.cleanup:  # for what must last until the command ends
                return _run(options, words)
        except BrokenPipeError:  # the reader is gone, so the entry point exits silently
            raise
        except Exception as error:  # unexpected errors also get one line instead of a traceback
            return _report_error(error)


def _run(options: argparse.Namespace, words: Sequence[str]) -> int:
    try:
        code: int = options.run(options)
    except KeyboardInterrupt:
        if getattr(options, "resumes", False):
            command = address_command(shlex.join(["talos-stacks", *words]))
            print_progress(f"interrupted; to continue, run: {command}")
        raise
    return code


def _select_stack(options: argparse.Namespace, selection: ExitStack) -> None:
    """Check the project, and select it, the organization and the stack of the options until ``selection`` closes."""
    # These modules take longer to import than all that the list of commands or a usage error needs.
    from talos_stacks.cli.options import selected_organization, stack_for_hints
    from talos_stacks.cli.project_release import prepare_project
    from talos_stacks.engine.tools.sources import use_project

    selection.enter_context(use_organization(selected_organization(options)))
    selection.enter_context(use_project(getattr(options, "project", None)))
    selection.enter_context(hints_for(stack_for_hints(options)))
    prepare_project(options)


def import_commands(arguments: Sequence[str]) -> Sequence[str]:
    """Import the modules that the arguments need, and return their command names. Only a command needs one."""
    names = arguments[:1] if arguments and arguments[0] in COMMANDS else ()
    for name in names:
        _import_command(name)
    return names


def _import_command(name: str) -> ModuleType:
    """Import a command's module. Python keywords get a trailing underscore (`import_`)."""
    return importlib.import_module(f"{__package__}.commands.{name.replace('-', '_')}{'_' * iskeyword(name)}")


def _parse_arguments(arguments: Sequence[str]) -> argparse.Namespace:
    """Parse the arguments. If options precede the command, the error shows the corrected command line."""
    if not arguments or arguments[0] == "help":
        arguments = [*arguments[1:], "--help"]
    root = parser(import_commands(arguments))
    _reject_leading_options(root, arguments)
    options, unknown = root.parse_known_args(arguments)
    if getattr(options, "stack", "") is None and unknown and (named := _POSITIONAL_STACK.fullmatch(unknown[0])):
        root.error(f"unexpected argument {unknown[0]!r}; to name a stack, use --stack {named[1]}")
    pattern, correction = _HOMONYMS.get(options.command, ("", ""))
    if pattern and any(re.fullmatch(pattern, word) for word in unknown):
        root.error(correction)
    _reject_mistyped_options(_selected_parser(root, options), unknown, passes_on="pulumi_options" in options)
    if "pulumi_options" not in options:
        for word in unknown:
            if (meant := _OPTION_SYNONYMS.get(word)) and meant.split()[0].removeprefix("--") in options:
                root.error(f"unknown option {word} (did you mean `{meant}`?)")
        return root.parse_args(arguments) if unknown else options
    options.pulumi_options = unknown
    return options


def _reject_leading_options(parent: argparse.ArgumentParser, arguments: Sequence[str]) -> None:
    """Exit with the corrected command line if an option precedes a command or a subcommand."""
    subparsers = _subparsers(parent)
    if not subparsers or not arguments:
        return
    commands = subparsers.choices
    first = arguments[0]
    if first in commands:
        _reject_leading_options(commands[first], arguments[1:])
    elif first.startswith("--") and first.partition("=")[0] not in parent._option_string_actions:
        command = next((word for word in arguments if word in commands), "COMMAND")
        others = list(arguments)
        if command in others:
            others.remove(command)
        else:
            _reject_mistyped_options(parent, [first], passes_on=False)
        parent.error(f"options must follow the command: `{parent.prog} {command} {shlex.join(others)}`")


def _selected_parser(parent: argparse.ArgumentParser, options: argparse.Namespace) -> argparse.ArgumentParser:
    """Return the parser of the command or subcommand that the options are for."""
    if subparsers := _subparsers(parent):
        return _selected_parser(subparsers.choices[getattr(options, subparsers.dest)], options)
    return parent


def _subparsers(parent: argparse.ArgumentParser) -> "argparse._SubParsersAction[argparse.ArgumentParser] | None":
    return next((action for action in parent._actions if isinstance(action, argparse._SubParsersAction)), None)


def _reject_mistyped_options(command: argparse.ArgumentParser, unknown: Sequence[str], *, passes_on: bool) -> None:
    """Exit with a suggestion if an unknown option resembles one of the command's own."""
    known = [name for action in command._actions if action.help != argparse.SUPPRESS for name in action.option_strings]
    if passes_on:
        known += _SIMILAR_PULUMI_OPTIONS
    for name in flag_names(unknown):
        if name.startswith("--") and name not in known:
            if (negated := name.replace("--no-", "--", 1)) in known:
                command.error(f"unknown option {name}; `{negated}` has no opposite, so omit the option")
            completed = next((option for option in known if option.startswith(name)), "")
            if meant := completed or nearest(name, known, cutoff=0.8):
                command.error(f"unknown option {name} (did you mean `{meant}`?)")


def parser(commands: Sequence[str] = COMMANDS) -> argparse.ArgumentParser:
    """Build the top-level parser with the given commands. Without any, it only knows the names of all."""
    root = _Parser(
        prog="talos-stacks",
        description=_ABOUT,
        epilog=_EPILOG,
        formatter_class=argparse.RawDescriptionHelpFormatter,
        allow_abbrev=False,
        add_help=False,
    )
    root.add_argument("-h", "--help", action=_PrintOverview, nargs=0, help="list the commands and exit")
    root.add_argument("--help-all", action=_PrintAllCommands, nargs=0, help="describe every command and exit")
    root.add_argument("--version", action=_PrintVersion, nargs=0, help="show the version and exit")
    parsers = root.add_subparsers(title="commands", metavar="COMMAND", dest="command", required=True)
    for name in commands:
        _import_command(name).add(parsers)
    if not commands:
        for name in COMMANDS:
            parsers.add_parser(name, add_help=False)
    return root


def _report_error(error: Exception) -> int:
    message = "\n  ".join(describe_error(error).splitlines())
    print_progress(f"{colorize('error:', 'red', sys.stderr)} {message}")
    return 1
