"""Keep the components without children that earlier releases registered for each node.

New nodes get none, because every resource makes a file or bucket backend write the whole state twice. A deletion would
cost the same, show up in the preview, and fail for a protected component.
"""

from collections.abc import Sequence

import pulumi

from talos_stacks.core.tokens import BARE_METAL_NODE, MACHINE_CONFIG
from talos_stacks.state import Resource, StateIndex
from talos_stacks.topology import Topology


def retain_components(
    state: Sequence[Resource], topology: Topology, *, cluster: pulumi.Resource, platform: pulumi.Resource
) -> list[pulumi.Resource]:
    """Register the components in the state again, unless their node has left the topology."""
    index = StateIndex(state)
    retained: list[pulumi.Resource] = []
    for type_token, parent in ((BARE_METAL_NODE, platform), (MACHINE_CONFIG, cluster)):
        names = index.recorded(type_token)
        options = pulumi.ResourceOptions(parent=parent)
        retained += (
            pulumi.ComponentResource(type_token, node.name, None, options)
            for node in topology.nodes
            if node.name in names
        )
    return retained
