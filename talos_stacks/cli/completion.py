"""`talos-stacks completion`: what a shell needs to complete commands, options and the names of stacks."""

import argparse
from collections.abc import Iterator
from pathlib import Path

import shtab

from talos_stacks.cli import main
from talos_stacks.cli.options import Parsers, command
from talos_stacks.cli.terminal import say

_STACKS = {"bash": "_talos_stacks_names", "zsh": "_talos_stacks_names"}
_NAMES = {
    "bash": """_talos_stacks_names() {
  local each
  for each in Pulumi.*.yaml; do each=${each#Pulumi.}; compgen -W "${each%.yaml}" -- "$1"; done
}""",
    "zsh": """_talos_stacks_names() {
  local names=(Pulumi.*.yaml(N))
  compadd -- ${${names#Pulumi.}%.yaml}
}""",
}
"""Functions of the shells that know the stacks of the folder one is in."""
_ABOUT = """Prints a script for your shell. It completes commands, options, files, and in bash and zsh the names of the
stacks in the folder that you are in."""
_EPILOG = """examples:
  eval "$(talos-stacks completion bash)"        # in ~/.bashrc
  talos-stacks completion zsh > ~/.zfunc/_talos-stacks
  talos-stacks completion fish > ~/.config/fish/completions/talos-stacks.fish"""


def add(parsers: Parsers) -> None:
    """Put the command into the table."""
    parser = command(parsers, "completion", run, summary="complete commands in a shell", about=_ABOUT, epilog=_EPILOG)
    parser.add_argument(
        "shell", choices=shtab.SUPPORTED_SHELLS, metavar="SHELL", help=", ".join(shtab.SUPPORTED_SHELLS)
    )


def run(options: argparse.Namespace) -> int:
    """Print the script."""
    parser = main.parser()
    for action in _actions(parser):
        if action.dest == "stack":
            action.complete = _STACKS  # type: ignore[attr-defined]
        elif action.type is Path:
            action.complete = shtab.DIR if action.metavar == "DIR" else shtab.FILE  # type: ignore[attr-defined]
    say(shtab.complete(parser, shell=options.shell, preamble=_NAMES.get(options.shell, "")).rstrip())
    return 0


def _actions(parser: argparse.ArgumentParser) -> Iterator[argparse.Action]:
    for action in parser._actions:
        yield action
        if isinstance(action, argparse._SubParsersAction):
            for each in dict.fromkeys(action.choices.values()):
                yield from _actions(each)
