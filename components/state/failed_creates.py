"""Replace the platform resources that exist although their creation failed, such as a server without a host.

Terraform would mark them as tainted. Pulumi sends them an update instead, which succeeds without repairing anything.
"""

from collections.abc import Collection, Sequence

import pulumi

from talos_stacks.state import Resource, StateIndex

_INIT_ERROR = "#initerror"
"""The path that makes Pulumi replace a resource with ``initErrors`` (pkg/resource/deploy/step_generator.go)."""


def replace_failed_creates(resources: Sequence[Resource], retiring: Collection[str]) -> pulumi.ResourceTransformation:
    """Return the transformation that replaces them. They hold no data, because nothing has used them.

    Args:
        resources: The cluster's resources in the state.
        retiring: The names of the nodes whose resources are about to be deleted anyway.
    """
    state = StateIndex(resources)
    failed = {
        (resource.type, resource.name): resource
        for resource in state
        if resource.exists and resource.creation_error and not any(map(resource.is_part_of_node, retiring))
    }

    def transform(args: pulumi.ResourceTransformationArgs) -> pulumi.ResourceTransformationResult | None:
        resource = failed.get((args.type_, args.name))
        if resource is None:
            return None
        kind = resource.kind
        pulumi.log.warn(f"{args.name}: its {kind} is replaced, because its creation failed: {resource.creation_error}")
        # The broken resource may hold a name, an address or quota. Deleting it first must not take others with it.
        is_unused = not any(resource.urn in other.dependencies for other in state)
        options = pulumi.ResourceOptions(replace_on_changes=[_INIT_ERROR], delete_before_replace=is_unused or None)
        return pulumi.ResourceTransformationResult(args.props, pulumi.ResourceOptions.merge(args.opts, options))

    return transform
