"""`talos-stacks manifests`: render a stack's Helm charts to files that previews and nodes use."""

from talos_stacks.cli.commands.manifests import update
from talos_stacks.cli.usage import Group

_ABOUT = "Manage the manifests that the control planes apply to Kubernetes."
_EPILOG = """examples:
  talos-stacks manifests update --stack staging
  talos-stacks manifests update --help"""


group = Group("manifests", commands=[update.run], help=_ABOUT, epilog=_EPILOG)
