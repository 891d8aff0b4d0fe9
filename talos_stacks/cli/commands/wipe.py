"""`talos-stacks wipe NODE DISK`: wipe data disks on a node that stays in the cluster."""

import argparse

from talos_stacks.cli.commands.reset import find_node
from talos_stacks.cli.deployed.cluster_context import load_context, run_async
from talos_stacks.cli.deployed.outages import CommandLock, loss_lines
from talos_stacks.cli.options import SINGLE_STACK, Parsers, add_command, add_stack_option, add_talosconfig_option
from talos_stacks.cli.output.confirm import add_yes_option, confirm
from talos_stacks.cli.output.terminal import print_progress, print_result
from talos_stacks.findings import join_names
from talos_stacks.lifecycle.node.task_inputs import outage_fields
from talos_stacks.lifecycle.node.wipe import Wipe, wipe

_ABOUT = """Wipe data disks on a running node. The system disk is not touched; use `talos-stacks reset` for that.
All data on the named disks is lost.

The node is drained within its PodDisruptionBudgets, and the disks are wiped while it reboots. A control
plane reboots only if etcd keeps quorum without it. The node is uncordoned once it is healthy again.
After an interruption, run the same command again to resume."""
_EPILOG = """examples:
  talos-stacks wipe talos-worker-01 /dev/sdb --stack homelab
  talos-stacks wipe talos-worker-01 /dev/sdb /dev/sdc --stack homelab --yes"""


def add(parsers: Parsers) -> None:
    """Register the command."""
    parser = add_command(
        parsers, "wipe", run, summary="wipe data disks on a running node", about=_ABOUT, epilog=_EPILOG
    )
    parser.add_argument("node", metavar="NODE", help="the node's name in the stack file")
    parser.add_argument(
        "disks", metavar="DISK", nargs="+", help="a device path such as /dev/sdb; see `talosctl get disks`"
    )
    add_stack_option(parser, SINGLE_STACK)
    add_talosconfig_option(parser)
    add_yes_option(parser)


def run(options: argparse.Namespace) -> int:
    """Confirm, wipe the disks, and wait until the node is healthy again."""
    context = load_context(options)
    node = find_node(context.topology, options.node)
    disks = join_names(options.disks)
    lock = CommandLock(context)
    plan = f"{node.name} ({node.address}) will reboot, and {disks} will be wiped"
    confirm(options, "\n".join([plan, *loss_lines(context, [node.name], [node.name])]), node.name)
    spec = Wipe(
        **outage_fields(context.topology, node, context.members),
        disks=tuple(options.disks),
    )
    with lock.held():
        run_async(lambda: wipe(spec, context.credentials, print_progress))
    print_result(f"{node.name}: wiped {disks}; the node is schedulable again")
    return 0
