"""Generate the machine config of a role, for machines that the stack does not list."""

from collections.abc import Mapping
from typing import Any

import pulumi

from talos_stacks.findings import FindingsError
from talos_stacks.machineconfig.role_config import (
    EXAMPLE_NODES,
    require_same_patches,
    with_example_nodes,
    without_identity,
)
from talos_stacks.machinery import Bundle

from .inputs.plan import RenderedStack, prepare, validation_error
from .machine_config import MachineConfigArgs, config_text


def role_config(
    plan: RenderedStack,
    role: str,
    keys: Mapping[str, Any],
    bundle: pulumi.Output[Bundle],
    opts: pulumi.ResourceOptions | None,
) -> pulumi.Output[str]:
    """Return the secret config. ``opts`` are those of the cluster. Raises ``pulumi.RunError``."""
    subject = f'machine_config("{role}")'
    workers = [known.name for known in plan.topology.known_roles if known.machine_type == "worker"]
    if role not in workers:
        raise pulumi.RunError(f"{subject}: is no role of workers; use one of {', '.join(workers)}")
    try:
        try:
            settings = with_example_nodes(plan.topology, role, keys)
            extended = prepare(plan.config, topology=settings, opts=opts, unknown=plan.unknown, is_draft=True)
            require_same_patches(extended)
        except FindingsError as error:
            raise validation_error(error.findings) from None
    except pulumi.RunError as error:
        raise pulumi.RunError(f"{subject}, checked as the node {EXAMPLE_NODES[0]}: {error}") from None
    node = extended.topology.node(EXAMPLE_NODES[0])
    patches = pulumi.Output.from_input(extended.filled_patches(node)).apply(without_identity)
    return config_text(MachineConfigArgs(extended.topology, node, bundle, patches))
