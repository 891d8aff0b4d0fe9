"""Names of earlier releases that the commands no longer use. ``talos_stacks.deprecated`` forwards to them."""

from collections.abc import Sequence

from talos_stacks.cli.deployed import backend
from talos_stacks.cli.project.stackfile import StackFile
from talos_stacks.state import StateIndex
from talos_stacks.state.deployed import DeployedState


def replacement_urns(
    stack: StackFile | backend.Resources = (), resources: backend.Resources | None = None
) -> dict[str, list[str]]:
    """Call `StateIndex.replacement_urns` for a stack, or for its resources in either argument."""
    if resources is None:
        resources = stack if isinstance(stack, Sequence) else backend.resources(stack)
    return StateIndex(resources).replacement_urns()


def is_bootstrapped(resources: backend.Resources) -> bool:
    """Return `DeployedState.is_bootstrapped`."""
    return DeployedState.of(StateIndex(resources)).is_bootstrapped


def configured_nodes(resources: backend.Resources) -> set[str]:
    """Return `DeployedState.nodes.keys()`."""
    return set(DeployedState.of(StateIndex(resources)).nodes.keys())
