"""The rule for ``allowSchedulingOnControlPlanes``, whose default depends on whether the stack has workers."""

from collections.abc import Iterator

from talos_stacks.findings import NOTHING, Finding
from talos_stacks.machineconfig.pod_impact.node import runs_ordinary_pods

from ..runtime.messages import node_list
from .change import StackChange

_KEY = "allowSchedulingOnControlPlanes"


def check_control_plane_scheduling(change: StackChange) -> Iterator[Finding]:
    """Warn when control plane nodes stop taking ordinary pods, or start to because the last worker leaves."""
    is_allowed = change.topology.allow_scheduling_on_control_planes
    nodes = []
    for old, node in change.control_planes:
        final = None if node.hold else change.render(node)
        if final and runs_ordinary_pods(old.configuration) != is_allowed == runs_ordinary_pods(final.configuration):
            nodes.append(node)
    if not nodes:
        return
    is_default = "allow_scheduling_on_control_planes" not in change.topology.model_fields_set
    hint = f"to keep them as they are, set `{_KEY}: {str(not is_allowed).lower()}`"
    if is_allowed and is_default:
        message = (
            f"now defaults to true, because the stack has no workers, so ordinary pods can run on {node_list(nodes)}"
        )
        yield Finding.at((_KEY,), NOTHING, message, hint)
    elif not is_allowed:
        cause = "now defaults to false, because the stack has a worker, which" if is_default else "is now false, which"
        message = (
            f"{cause} taints {node_list(nodes)} and takes them out of load balancers; their pods keep running, but"
            " after a drain they must fit on the workers, and those with local volumes stay Pending"
        )
        yield Finding.at((_KEY,), NOTHING, message, hint)
