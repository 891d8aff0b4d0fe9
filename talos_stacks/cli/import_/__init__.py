"""`talos-stacks import`: a cluster that runs, managed by something else, becomes a stack."""

from talos_stacks.cli.import_ import cluster, talhelper, talosctl, tofu, topf
from talos_stacks.cli.import_.common import EXIT_CODES
from talos_stacks.cli.options import Parsers, group

_COMMANDS = (cluster, talosctl, talhelper, topf, tofu)
_ABOUT = """Makes a stack of a Talos cluster that runs: a stack file, patches, and its secrets, which are encrypted.
Then it renders that stack and compares it with what the machines have. No machine is changed."""
_EPILOG = f"""examples:
  talos-stacks import cluster 10.0.0.11 --talosconfig talosconfig --name prod --out .
  talos-stacks import talosctl configs/ --name prod --out .
  talos-stacks import talhelper talconfig.yaml --name prod --out .
  talos-stacks import topf . --name prod --out ../talos-stacks
  tofu state pull | talos-stacks import tofu - --name prod --out .
  talos-stacks import cluster --help

{EXIT_CODES}"""


def add(parsers: Parsers) -> None:
    """Put the commands into the table."""
    group(parsers, "import", _COMMANDS, summary="make a stack of a cluster that runs", about=_ABOUT, epilog=_EPILOG)
