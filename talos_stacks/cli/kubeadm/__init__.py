"""`talos-stacks kubeadm`: a running kubeadm cluster becomes a stack."""

from talos_stacks.cli.kubeadm import finish, importing, preflight, transcribe
from talos_stacks.cli.options import Parsers, group

_COMMANDS = (transcribe, preflight, importing, finish)
_ABOUT = "Brings a running kubeadm cluster to Talos, machine by machine."
_EPILOG = """examples:
  talos-stacks kubeadm transcribe --kubeconfig admin.conf --name prod
  talos-stacks kubeadm preflight --kubeconfig admin.conf
  talos-stacks kubeadm import pki --token token.txt --stack prod
  talos-stacks kubeadm finish --stack prod
  talos-stacks kubeadm import --help"""


def add(parsers: Parsers) -> None:
    """Put the commands into the table."""
    group(parsers, "kubeadm", _COMMANDS, summary="take over a kubeadm cluster", about=_ABOUT, epilog=_EPILOG)
