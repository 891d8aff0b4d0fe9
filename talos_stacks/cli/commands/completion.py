"""`talos-stacks completion`: print a shell completion script."""

import argparse
from collections.abc import Iterator
from pathlib import Path

import shtab

from talos_stacks.cli import main
from talos_stacks.cli.options import Parsers, add_command
from talos_stacks.cli.output.terminal import print_verbatim

_STACK_COMPLETERS = {"bash": "_talos_stacks_names", "zsh": "_talos_stacks_names"}
_SHELL_FUNCTIONS = {
    "bash": """_talos_stacks_names() {
    local file
  for file in Pulumi.*.yaml; do file=${file#Pulumi.}; compgen -W "${file%.yaml}" -- "$1"; done
}""",
    "zsh": """_talos_stacks_names() {
  local names=(Pulumi.*.yaml(N))
  compadd -- ${${names#Pulumi.}%.yaml}
}""",
}
"""Shell functions that list the stacks in the current directory."""
_ABOUT = """Print a completion script for your shell. It completes commands, options and files. In bash and zsh,
it also completes the names of the stacks in the current directory."""
_EPILOG = """examples:
  eval "$(talos-stacks completion bash)"        # in ~/.bashrc
  talos-stacks completion zsh > ~/.zfunc/_talos-stacks
  talos-stacks completion fish > ~/.config/fish/completions/talos-stacks.fish"""


def add(parsers: Parsers) -> None:
    """Register the command."""
    parser = add_command(parsers, "completion", run, about=_ABOUT, epilog=_EPILOG)
    parser.add_argument(
        "shell", choices=shtab.SUPPORTED_SHELLS, metavar="SHELL", help=f"one of {', '.join(shtab.SUPPORTED_SHELLS)}"
    )


def run(options: argparse.Namespace) -> int:
    """Print the script."""
    parser = main.parser()
    for action in _all_actions(parser):
        if action.dest == "stack":
            action.complete = _STACK_COMPLETERS  # type: ignore[attr-defined]
        elif action.type is Path:
            action.complete = shtab.DIR if action.metavar == "DIR" else shtab.FILE  # type: ignore[attr-defined]
    print_verbatim(
        shtab.complete(parser, shell=options.shell, preamble=_SHELL_FUNCTIONS.get(options.shell, "")).rstrip()
    )
    return 0


def _all_actions(parser: argparse.ArgumentParser) -> Iterator[argparse.Action]:
    for action in parser._actions:
        yield action
        if isinstance(action, argparse._SubParsersAction):
            for subparser in dict.fromkeys(action.choices.values()):
                yield from _all_actions(subparser)
