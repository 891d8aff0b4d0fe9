"""`talos-stacks reset NODE`: a machine leaves the cluster and waits in maintenance mode."""

import argparse
from collections.abc import Iterable, Sequence
from typing import Any

from talos_stacks.cli.cluster_context import answered, living
from talos_stacks.cli.confirm import confirm, yes_option
from talos_stacks.cli.errors import CliError
from talos_stacks.cli.options import Parsers, command, stack_option, talosconfig_option
from talos_stacks.cli.terminal import say, tell
from talos_stacks.lifecycle.node.spec import Machine
from talos_stacks.lifecycle.node_removal.run import end
from talos_stacks.lifecycle.node_removal.spec import Membership
from talos_stacks.topology import KubeadmNode, Node, Topology

_ABOUT = """Resets the machine of a node as if the node retired: its pods move away within their budgets, a
control plane leaves etcd if the others keep their majority, the partitions are wiped, its Node is deleted. It then
waits in maintenance mode; `pulumi up --refresh` gives it its configuration again. After a kill, the same command goes
on.

The EPHEMERAL partition is /var: wiping it erases the node's local volumes (hostPath, local-path, Longhorn's default
directory)."""
_EPILOG = """examples:
  talos-stacks reset talos-worker-01 --stack homelab
  talos-stacks reset talos-worker-01 --stack homelab --system-labels-to-wipe STATE --yes"""


def add(parsers: Parsers) -> None:
    """Put the command into the table."""
    parser = command(parsers, "reset", run, summary="reset the machine of a node", about=_ABOUT, epilog=_EPILOG)
    parser.add_argument("node", metavar="NODE", help="a node of the stack file")
    stack_option(parser, "PULUMI_STACK, else lab")
    talosconfig_option(parser)
    parser.add_argument(
        "--system-labels-to-wipe",
        metavar="LABEL",
        action="append",
        help="a system partition, with STATE among them; repeatable (default: as the stack file says)",
    )
    yes_option(parser)


def run(options: argparse.Namespace) -> int:
    """End the membership of the machine."""
    found = living(options)
    node = node_of(found.topology, options.node)
    labels = tuple(options.system_labels_to_wipe or found.topology.rollout.reset.system_labels_to_wipe)
    if labels and "STATE" not in labels:
        raise CliError("without STATE the machine keeps its configuration and joins again; add STATE")
    wiped = are_wiped(labels or ("its whole system disk",))
    if not labels or "EPHEMERAL" in labels:
        wiped += "\nthat erases all of /var, including local volumes (hostPath, local-path, Longhorn)"
    confirm(options, f"{node.name} ({node.address}) leaves {found.topology.name}, and {wiped}", node.name)
    membership = membership_of(found.topology, node, labels)
    answered(lambda: end(membership, found.credentials, tell))
    say(f"{node.name} is reset; `pulumi up --refresh --stack {found.stack.name}` gives it its configuration again")
    return 0


def are_wiped(names: Sequence[str]) -> str:
    """Say of partitions or disks that they are wiped."""
    return f"{' and '.join(names)} {'is' if len(names) == 1 else 'are'} wiped"


def node_of(topology: Topology, name: str) -> Node:
    """Return a node, one that is to retire too; raises CliError."""
    nodes = {node.name: node for node in (*topology.nodes, *topology.retiring)}
    if name not in nodes:
        raise CliError(f"there is no node {name} in {topology.name}; there are: {', '.join(nodes)}")
    return nodes[name]


def membership_of(topology: Topology, node: Node, labels: tuple[str, ...]) -> Membership:
    """Return how the membership of a node ends; ``labels`` are the system partitions that are wiped then."""
    move = topology.move
    planes: list[Node | KubeadmNode] = [*topology.controlplanes, *(move.control_planes if move else ())]
    return Membership(**task(topology, node, planes), labels=labels, reboot=True)


def task(topology: Topology, node: Node, planes: Iterable[Node | KubeadmNode]) -> dict[str, Any]:
    """Return what the provider is told of every machine that goes down or leaves."""
    rollout = topology.rollout
    return {
        "machine": Machine.of(node),
        "is_control_plane": node.is_controlplane,
        "control_planes": tuple(map(Machine.of, planes)),
        "timeout": rollout.timeout,
        "drain_timeout": rollout.drain.timeout,
        "go_on_undrained": rollout.drain.on_timeout == "continue",
    }
