"""`talos-stacks kubeadm`: migrate a running kubeadm cluster to Talos."""

from talos_stacks.cli.commands.kubeadm import finish, importing, preflight, transcribe
from talos_stacks.cli.usage import Group

_ABOUT = "Migrate a running kubeadm cluster to Talos, one node at a time."
_EPILOG = """examples:
  talos-stacks kubeadm transcribe --kubeconfig admin.conf --stack prod
  talos-stacks kubeadm preflight --kubeconfig admin.conf
  talos-stacks kubeadm import pki --token token.txt --stack prod
  talos-stacks kubeadm finish --stack prod
  talos-stacks kubeadm import --help"""


group = Group(
    "kubeadm", commands=[transcribe.run, preflight.run, importing.run, finish.run], help=_ABOUT, epilog=_EPILOG
)
