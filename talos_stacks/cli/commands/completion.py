"""`talos-stacks completion`: print a shell completion script."""

import click
lazy from click.shell_completion import get_completion_class

from talos_stacks.cli.decorators import command
lazy from talos_stacks.cli.main import COMPLETION_VARIABLE, root
lazy from talos_stacks.cli.options import Options
lazy from talos_stacks.core.console.terminal import print_verbatim

_SHELLS = ("bash", "zsh", "fish", "powershell")
_ABOUT = """Print a completion script for your shell. It completes commands, options, files and the names of the
project's stacks. Bash must be version 4.4 or newer."""
_EPILOG = """examples:
  eval "$(talos-stacks completion bash)"        # in ~/.bashrc
  talos-stacks completion zsh > ~/.zfunc/_talos-stacks
  talos-stacks completion fish > ~/.config/fish/completions/talos-stacks.fish"""


@command("completion", help=_ABOUT, epilog=_EPILOG)
@click.argument("shell", type=click.Choice(_SHELLS), metavar="SHELL", help=f"one of {', '.join(_SHELLS)}")
def run(_: Options, shell: str) -> int:
    completion = get_completion_class(shell)
    assert completion  # noqa: S101 - click has all of these shells
    print_verbatim(completion(root, {}, "talos-stacks", COMPLETION_VARIABLE).source().rstrip())
    return 0
