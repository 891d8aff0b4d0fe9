"""`talos-stacks rehearse`: the arguments of a rehearsal."""

import argparse
from pathlib import Path

from talos_stacks.cli.commands import lab
from talos_stacks.cli.options import SINGLE_STACK, Parsers, add_command, add_stack_option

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


def add(parsers: Parsers) -> None:
    """Register the command."""
    parser = add_command(parsers, "rehearse", lab.run, about=_ABOUT, epilog=_EPILOG)
    parser.set_defaults(action="rehearse", all=False)
    add_stack_option(parser, SINGLE_STACK)
    add_base_option(parser)
    parser.add_argument(
        "--snapshot", metavar="FILE", help="restore this etcd snapshot: a file or an s3:// URL from `etcd snapshot`"
    )
    add_identity_option(parser)
    add_verbose_option(parser)


def add_base_option(parser: argparse.ArgumentParser, default: str = "") -> None:
    """Add --from-rev."""
    parser.add_argument(
        "--from-rev",
        metavar="REV",
        default=default,
        help="the Git revision to start from, or none to create the cluster from the working tree"
        " (default: the running lab, or else HEAD)",
    )


def add_identity_option(parser: argparse.ArgumentParser) -> None:
    """Add --identity."""
    parser.add_argument(
        "--identity",
        type=Path,
        metavar="FILE",
        help="the age identity that decrypts the snapshot (default: the stack's own keys)",
    )


def add_verbose_option(parser: argparse.ArgumentParser) -> None:
    """Add --verbose."""
    parser.add_argument("--verbose", action="store_true", help="show Pulumi's output instead of the compact view")
