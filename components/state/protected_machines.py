"""Retire a node whose machine is protected in the state.

An import leaves that protection, and so did the first update of earlier releases. Pulumi only lifts it from a resource
that the program still registers, and a state migration may not change it. So the node leaves the cluster in this
update, and its machine stays, unchanged and unprotected, until the next one.
"""

from collections.abc import Sequence

import pulumi

from talos_stacks.state import Resource, StateIndex
from talos_stacks.topology import Node, Topology


def protected_retiring_nodes(topology: Topology, resources: Sequence[Resource]) -> list[Node]:
    """Return the retiring nodes that have a protected resource on the platform."""
    protected = [resource for resource in StateIndex(resources) if resource.is_protected]
    return [node for node in topology.retiring if any(resource.is_part_of_node(node.name) for resource in protected)]


def keep_unchanged(args: pulumi.ResourceTransformationArgs) -> pulumi.ResourceTransformationResult:
    """Ignore all changes to a resource. They would bypass the health gates."""
    options = pulumi.ResourceOptions(ignore_changes=["*"] if isinstance(args.resource, pulumi.CustomResource) else [])
    return pulumi.ResourceTransformationResult(args.props, pulumi.ResourceOptions.merge(args.opts, options))
