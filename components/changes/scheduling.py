"""The rules for ``allowSchedulingOnControlPlanes``, whose default depends on whether the stack has workers."""

from collections.abc import Iterator

from talos_stacks.findings import NOTHING, Finding
from talos_stacks.machineconfig.pod_impact import runs_ordinary_pods
from talos_stacks.topology import Node

from ..runtime.messages import node_list
from .change import StackChange

_KEY = "allowSchedulingOnControlPlanes"


def check_default_scheduling(change: StackChange) -> Iterator[Finding]:
    """Reject the first worker, or the removal of the last, if that would change where ordinary pods may run."""
    topology, state = change.topology, change.state
    is_allowed = topology.allow_scheduling_on_control_planes
    workers = {name for name, node in state.nodes.items() if not node.is_controlplane} - state.begun.joining
    if "allow_scheduling_on_control_planes" in topology.model_fields_set or is_allowed != bool(workers):
        return
    if nodes := _changing_nodes(change):
        if is_allowed:
            message = f"is not set, so without workers, ordinary pods would start to run on {node_list(nodes)}"
            hint = f"set `{_KEY}: true` to allow that, or false to leave the pods without a node"
        else:
            message = f"is not set, so the first worker {_describe_taint(nodes)}"
            hint = f"set `{_KEY}: true` to keep the nodes as they are, or false to taint them"
        yield Finding.at((_KEY,), NOTHING, message, hint)


def check_control_plane_scheduling(change: StackChange) -> Iterator[Finding]:
    """Warn when the user stops control plane nodes from taking ordinary pods."""
    nodes = [node for node in _changing_nodes(change) if not node.hold]
    if nodes and not change.topology.allow_scheduling_on_control_planes:
        hint = f"to keep them as they are, set `{_KEY}: true`"
        yield Finding.at((_KEY,), NOTHING, f"is now false, which {_describe_taint(nodes)}", hint)


def _changing_nodes(change: StackChange) -> list[Node]:
    is_allowed = change.topology.allow_scheduling_on_control_planes
    nodes = []
    for old, node in change.control_planes:
        final = change.render(node)
        if final and runs_ordinary_pods(old.configuration) != is_allowed == runs_ordinary_pods(final.configuration):
            nodes.append(node)
    return nodes


def _describe_taint(nodes: list[Node]) -> str:
    return (
        f"taints {node_list(nodes)} and takes them out of load balancers; their pods keep running, but after a drain"
        " they must fit on the workers, and those with local volumes stay Pending"
    )
