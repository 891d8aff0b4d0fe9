"""`talos-stacks talosctl`: run talosctl against a stack's nodes."""

from collections.abc import Sequence

import click

from talos_stacks.cli.decorators import SINGLE_STACK, WrapperCommand, command, stack_option
lazy from talos_stacks.cli.options import Options, deployed_stack
lazy from talos_stacks.engine.wrappers.run import run_talosctl

_ABOUT = """Run talosctl in the version of the cluster, as os:admin. Its --nodes and --endpoints take node names. No
health gate protects what you change with it. For talosctl's own help, run `talos-stacks talosctl help`.

The certificate is valid for an hour, is logged like those of `access`, and is stored nowhere. Your own talosconfig is
neither read nor changed. The endpoints are the control plane nodes, and there are no default nodes.

All arguments but --stack and --project go to talosctl. Its commands that would leave a credential or etcd's data in a
file are rejected, and so are those that edit a talosconfig. The error names the command to use instead."""
_EPILOG = """examples:
  talos-stacks talosctl --stack prod -n prod-worker-01 logs kubelet
  talos-stacks talosctl --stack prod -n prod-worker-01,prod-worker-02 services
  talos-stacks talosctl --stack prod -e prod-worker-01 -n prod-worker-01 dmesg

exit codes:
  0  success
  1  error; if talosctl ran, its own exit code"""


@command("talosctl", help=_ABOUT, epilog=_EPILOG, cls=WrapperCommand)
@stack_option(SINGLE_STACK)
@click.argument("words", nargs=-1, metavar="[ARGUMENT]...", help="talosctl's arguments")
def run(options: Options, words: Sequence[str]) -> int:
    return run_talosctl(deployed_stack(options), words)
