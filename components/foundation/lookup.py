"""Load this stack's foundation, and find the foundation that a cluster depends on, which may be another stack's."""

import os

import pulumi

from talos_stacks.findings import Finding, join_names
from talos_stacks.topology import Topology, TopologyError
from talos_stacks.topology.platforms.scaleway.foundation import (
    OUTPUT,
    SECRETS,
    Foundation,
    Outputs,
    foundation_mismatches,
    foundation_warnings,
    load_foundation,
    read_outputs,
)

from ..inputs.plan import check_environment, default_config, missing_secrets, read_config_object, validation_error
from ..nodes.scaleway.provider import Locality, environment_for
from ..runtime.registry import FoundationNetwork, current_program


def load_settings(config: pulumi.Config) -> tuple[Foundation | None, list[str]]:
    """Return the foundation's settings, or None if they are invalid, together with all errors."""
    try:
        settings = load_foundation(read_config_object(config, "foundation"))
    except TopologyError as error:
        return None, list(error.lines)
    for warning in foundation_warnings(settings):
        pulumi.log.warn(str(warning))
    locality = Locality(settings.project, settings.region, settings.zone)
    secret_errors = missing_secrets(config, dict.fromkeys(SECRETS, "platform scaleway"))
    return settings, [*secret_errors, *check_environment(environment_for(locality), os.environ)]


async def check_cluster_fits(topology: Topology, own: Foundation | None) -> Outputs | None:
    """Check that a cluster fits its foundation. ``own`` is the foundation of this stack, if it has one.

    Returns the foundation's outputs if it belongs to another stack, and otherwise None. Raises ``pulumi.RunError`` with
    all mismatches.
    """
    stack = str(topology.platform.foundation_stack)
    outputs = await _read_stack_outputs(stack) if stack != pulumi.get_stack() else None
    foundation = outputs or own
    if foundation is None:
        hint = "add talos-stacks:foundation to the stack file, or name another stack"
        missing = Finding.at(("platform", "foundation"), stack, "is this stack, which has no foundation", hint)
        raise validation_error([str(missing)])
    if mismatches := topology.unknown.certain(foundation_mismatches(topology, foundation)):
        raise validation_error(map(str, mismatches))
    return outputs


async def find_network(topology: Topology) -> FoundationNetwork | None:
    """Return the network of the foundation that a cluster names: another stack's, or the one this program created."""
    settings, network = current_program().foundation or (None, None)
    outputs = await check_cluster_fits(topology, settings)
    if outputs and outputs.network:
        return FoundationNetwork(outputs.network.id, outputs.gateway.id if outputs.gateway else None)
    return network


async def _read_stack_outputs(stack: str) -> Outputs:
    qualified_name = f"{pulumi.get_organization()}/{pulumi.get_project()}/{stack}"
    if await _is_missing(qualified_name):
        raise validation_error([_missing_stack(stack)])
    raw = await pulumi.StackReference(stack, qualified_name).get_output(OUTPUT).future()
    try:
        return read_outputs(raw, stack)
    except TopologyError as error:
        raise validation_error(error.lines) from None


async def _is_missing(qualified_name: str) -> bool:
    """Ask with a function of Pulumi's, because a StackReference that fails ends the run with Pulumi's own error."""
    try:
        await pulumi.runtime.invoke_async("pulumi:pulumi:readStackOutputs", {"name": qualified_name})
    except Exception as error:  # the SDK raises a plain Exception
        return "unknown stack" in str(error)  # The StackReference reports any other error.
    return False


def _missing_stack(stack: str) -> Finding:
    config = default_config()
    commands = [
        f"`talos-stacks pulumi stack init {stack} --no-select`",
        *(f"`talos-stacks pulumi config set --secret {config.full_key(key)} --stack {stack}`" for key in SECRETS),
        f"`talos-stacks up --stack {stack}`",
    ]
    message = "does not exist in this Pulumi backend, and the foundation must be deployed first"
    return Finding.at(("platform", "foundation"), stack, message, f"run {join_names(commands)}")
