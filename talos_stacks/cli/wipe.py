"""`talos-stacks wipe NODE DISK`: disks of a machine that stays in the cluster."""

import argparse

from talos_stacks.cli.cluster_context import answered, living
from talos_stacks.cli.confirm import confirm, yes_option
from talos_stacks.cli.options import Parsers, command, stack_option, talosconfig_option
from talos_stacks.cli.reset import are_wiped, node_of, task
from talos_stacks.cli.terminal import say, tell
from talos_stacks.lifecycle.node.wipe import Wipe, wipe

_ABOUT = """Wipes disks of a machine that Talos is not installed on. Its pods move away within their budgets, it
reboots if etcd keeps its majority without it, and takes pods again when it is healthy. After a kill, the same command
wipes again. The disk of Talos is wiped by `talos-stacks reset`."""
_EPILOG = """examples:
  talos-stacks wipe talos-worker-01 /dev/sdb --stack homelab
  talos-stacks wipe talos-worker-01 /dev/sdb /dev/sdc --stack homelab --yes"""


def add(parsers: Parsers) -> None:
    """Put the command into the table."""
    parser = command(parsers, "wipe", run, summary="wipe disks of a node", about=_ABOUT, epilog=_EPILOG)
    parser.add_argument("node", metavar="NODE", help="a node of the stack file")
    parser.add_argument("disks", metavar="DISK", nargs="+", help="as `talosctl get disks` names it: /dev/sdb")
    stack_option(parser, "PULUMI_STACK, else lab")
    talosconfig_option(parser)
    yes_option(parser)


def run(options: argparse.Namespace) -> int:
    """Wipe, and wait until the machine is back."""
    found = living(options)
    node = node_of(found.topology, options.node)
    wiped = are_wiped(options.disks)
    confirm(options, f"{node.name} ({node.address}) reboots, and {wiped}", node.name)
    wanted = Wipe(
        **task(found.topology, node, found.topology.controlplanes),
        accept_quorum_loss=found.topology.rollout.accept_quorum_loss,
        disks=tuple(options.disks),
    )
    answered(lambda: wipe(wanted, found.credentials, tell))
    say(f"{node.name}: {wiped}, and it takes pods again")
    return 0
