"""The rule that keeps KubePrism connected to the API servers during an update."""

from collections.abc import Iterator

from talos_stacks.findings import Finding
from talos_stacks.machineconfig.checks.control_plane_needs import can_answer_readiness_check, has_readiness_check

from ..runtime.messages import node_list
from .change import StackChange


def check_readiness_endpoint(change: StackChange) -> Iterator[Finding]:
    """Reject the end of anonymous access to /readyz while the KubePrism of another node still checks it.

    Control plane nodes change first, so a worker would lose all API servers before it gets its own new config.
    """
    checking = [node for applied, node in change.existing_nodes if has_readiness_check(applied.configuration)]
    for applied, node in change.control_planes:
        others = [other for other in checking if other.name != node.name]
        final = change.render(node) if others and not node.hold else None
        if final is None or can_answer_readiness_check(final.configuration):
            continue
        if can_answer_readiness_check(applied.configuration):
            message = f"the API servers would reject the anonymous readiness check of KubePrism on {node_list(others)}"
            hint = "turn only that check off in this update, and end anonymous access to /readyz in the next one"
            yield final.finding(message, hint, title="KubeAuthenticationConfig", path=("configuration", "anonymous"))
            return
