"""`talos-stacks rehearse`: the arguments of a rehearsal."""

import click

from talos_stacks.cli.decorators import PATH, SINGLE_STACK, command, stack_option
lazy from talos_stacks.cli.commands import lab
lazy from talos_stacks.cli.options import Options

_ABOUT = """Try a change on simulated machines. This deploys the stack as it is committed, applies your working tree
to that cluster, and reports what happened to each node. Nothing real is changed, and you need no credentials.

The lab keeps running, and the next rehearsal starts from its cluster. `talos-stacks lab down` stops it.

With --snapshot, the command creates the cluster from an etcd snapshot instead, and reads the restored data."""
_EPILOG = """examples:
  talos-stacks rehearse
  talos-stacks rehearse --stack prod --from-rev main
  talos-stacks rehearse --stack prod --snapshot prod.db.age

exit codes:
  0  success
  1  error, a failed update or a violated invariant; Pulumi's own exit code is passed on"""


@command("rehearse", help=_ABOUT, epilog=_EPILOG)
@stack_option(SINGLE_STACK)
@click.option(
    "--from-rev",
    default="",
    metavar="REV",
    help="the Git revision to start from, or none to create the cluster from the working tree"
    " (default: the running lab, or else HEAD)",
)
@click.option(
    "--snapshot", metavar="FILE", help="restore this etcd snapshot: a file or an s3:// URL from `etcd snapshot`"
)
@click.option(
    "--identity",
    type=PATH,
    metavar="FILE",
    help="the age identity that decrypts the snapshot (default: the stack's own keys)",
)
@click.option("--verbose", is_flag=True, help="show Pulumi's output instead of the compact view")
def run(options: Options, **arguments: object) -> int:
    return lab.run_action("rehearse", options, **arguments)
