"""`talos-stacks manifests`: render a stack's Helm charts to files that previews and nodes use."""

from talos_stacks.cli.commands.manifests import update
from talos_stacks.cli.options import Parsers, add_command_group

_COMMANDS = (update,)
_ABOUT = "Manage the manifests that the control planes apply to Kubernetes."
_EPILOG = """examples:
  talos-stacks manifests update --stack staging
  talos-stacks manifests update --help"""


def add(parsers: Parsers) -> None:
    """Register the command and its subcommands."""
    add_command_group(parsers, "manifests", _COMMANDS, about=_ABOUT, epilog=_EPILOG)
