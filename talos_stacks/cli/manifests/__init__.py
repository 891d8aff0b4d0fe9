"""`talos-stacks manifests`: the charts of a stack, as the files that previews and machines use."""

from talos_stacks.cli.manifests import update
from talos_stacks.cli.options import Parsers, group

_COMMANDS = (update,)
_ABOUT = "Looks after the manifests that control planes make in Kubernetes."
_EPILOG = """examples:
  talos-stacks manifests update --stack staging
  talos-stacks manifests update --help"""


def add(parsers: Parsers) -> None:
    """Put the commands into the table."""
    group(parsers, "manifests", _COMMANDS, summary="render the charts of a stack", about=_ABOUT, epilog=_EPILOG)
