"""`talos-stacks import`: create a stack from an existing Talos cluster."""

from talos_stacks.cli.commands.import_ import cluster, pulumi, talhelper, talosctl, tofu, topf
from talos_stacks.cli.commands.import_.common import EXIT_CODES
from talos_stacks.cli.usage import Group

_ABOUT = """Create a stack from an existing Talos cluster. No node is changed, and nothing is written without --out.

The stack has a stack file, patches for the settings that have no key in it, and encrypted secrets. The new stack is
then rendered and compared with the nodes' machine configs, and every difference is listed."""
_EPILOG = f"""examples:
  talos-stacks import cluster 10.0.0.11 --talosconfig talosconfig --stack prod --out .
  talos-stacks import talosctl configs/ --stack prod --out .
  talos-stacks import talhelper talconfig.yaml --stack prod --out .
  talos-stacks import topf . --stack prod --out ../talos-stacks
  tofu state pull | talos-stacks import tofu - --stack prod --out .
  pulumi stack export --show-secrets --cwd ../old | talos-stacks import pulumi - --stack prod --out .
  talos-stacks import cluster --help

{EXIT_CODES}"""


group = Group(
    "import",
    commands=[cluster.run, talosctl.run, talhelper.run, topf.run, tofu.run, pulumi.run],
    help=_ABOUT,
    epilog=_EPILOG,
)
