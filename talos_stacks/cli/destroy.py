"""`talos-stacks destroy`: the end of all that a stack has."""

import argparse
from collections.abc import Iterator

from talos_stacks.cli import pulumi, state
from talos_stacks.cli.cluster_context import topology_of
from talos_stacks.cli.confirm import confirm, yes_option
from talos_stacks.cli.errors import CliError
from talos_stacks.cli.options import Parsers, command, one, stack_option
from talos_stacks.cli.stackfile import StackFile
from talos_stacks.lifecycle.node_removal.run import DESTROY
from talos_stacks.topology import Topology

_ABOUT = """Destroys a cluster: resets every machine that answers, without moving pods away or asking etcd, then deletes
what its platform made, such as VMs, and forgets its secrets. Bare metal comes back in maintenance mode. A machine that
does not answer is named and left as it is. Nothing brings the data back: take a snapshot of etcd and a talosconfig
before. `pulumi destroy` alone is refused. After a failure or a kill, the same command goes on.

Of a foundation the database and the buckets stay, with what they depend on. Nothing is deleted while a cluster stands
on it."""
_EPILOG = """examples:
  talos-stacks destroy --stack homelab
  talos-stacks destroy --stack homelab --yes"""

_SHARED = (
    "the stack file has `kubeadm`: its machines and those of this stack are members of one etcd, which would lose its"
    " majority; let the nodes go one at a time with `talos-stacks reset`, or end the move and take `kubeadm` out first"
)


def add(parsers: Parsers) -> None:
    """Put the command into the table."""
    summary = "end a whole cluster, or a foundation"
    parser = command(parsers, "destroy", run, summary=summary, about=_ABOUT, epilog=_EPILOG)
    stack_option(parser, "PULUMI_STACK, else lab")
    yes_option(parser)


def run(options: argparse.Namespace) -> int:
    """Lift the protection of all but data, then let the engine destroy, and the provider know that all of it goes."""
    stack = one(options)
    topology = topology_of(stack) if stack.has_cluster else None
    if topology and topology.kubeadm:
        raise CliError(_SHARED)
    confirm(options, "\n".join(_told(stack, topology)), stack.name)
    if protected := state.protected(stack):
        pulumi.run(stack, "state", "unprotect", "--yes", *protected)
    gone = ("destroy", "--exclude-protected", "--yes", "--skip-preview", "--non-interactive")
    pulumi.run(stack, *gone, environment={DESTROY: stack.name})
    return 0


def _told(stack: StackFile, topology: Topology | None) -> Iterator[str]:
    if topology:
        names = ", ".join(node.name for node in topology.nodes)
        yield f"{topology.name} is destroyed, with all that is on its machines: {names}"
    if "foundation" in stack.config:
        yield "the foundation is destroyed, with its registry and its secrets; its database and its buckets stay"
