"""Generate the machine config of a role, for machines that the stack does not list."""

from collections.abc import Mapping
from dataclasses import replace
from typing import Any

import pulumi

from talos_stacks.findings import FindingsError
from talos_stacks.machineconfig.plan import plan_with_unknown
from talos_stacks.machineconfig.role_config import (
    EXAMPLE_NODES,
    require_same_patches,
    with_example_nodes,
    without_default_disk,
    without_identity,
)
from talos_stacks.machineconfig.sources import Sources
from talos_stacks.machinery import Bundle

from .inputs.plan import RenderedStack, require_secrets, validation_error
from .inputs.project_folder import project_folder
from .machine_config import MachineConfigArgs, config_text


def role_config(
    plan: RenderedStack, role: str, keys: Mapping[str, Any], bundle: pulumi.Output[Bundle]
) -> pulumi.Output[str]:
    """Return the secret config. Raises ``pulumi.RunError``."""
    subject = f'machine_config("{role}")'
    workers = [known.name for known in plan.topology.known_roles if known.machine_type == "worker"]
    if role not in workers:
        raise pulumi.RunError(f"{subject}: is no role of workers; use one of {', '.join(workers)}")
    try:
        examples = _render_examples(plan, role, keys)
    except (FindingsError, pulumi.RunError) as error:
        problem = validation_error(error.findings) if isinstance(error, FindingsError) else error
        message = f"{subject}, checked as the node {EXAMPLE_NODES[0]}: {problem}"
        raise pulumi.RunError(plan.unknown.mask(message)) from None
    node = examples.topology.node(EXAMPLE_NODES[0])
    filled = pulumi.Output.from_input(examples.filled_patches(node))
    patches = filled.apply(lambda it: without_default_disk(examples.topology, node, without_identity(it)))
    return config_text(MachineConfigArgs(examples.topology, node, bundle, patches))


def _render_examples(plan: RenderedStack, role: str, keys: Mapping[str, Any]) -> RenderedStack:
    """Return a plan with the patches of only the example nodes. Raises FindingsError or ``pulumi.RunError``."""
    settings = with_example_nodes(plan.topology, role, keys)
    sources = Sources(project_folder() / "patches", plan.program_patches)
    rendered, unknown_patches = plan_with_unknown(
        settings, sources, stack=pulumi.get_stack(), unknown=plan.unknown, only=EXAMPLE_NODES
    )
    require_same_patches(rendered)
    return replace(
        plan,
        topology=rendered.topology,
        schematics=rendered.schematics,
        patches=rendered.patches,
        unknown_patches=unknown_patches,
        secret_files=require_secrets(plan.config, rendered.secrets),
    )
