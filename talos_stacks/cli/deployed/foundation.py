"""What `destroy` checks and announces for a foundation."""

from collections.abc import Iterator

from talos_stacks.cli.deployed.cluster_context import run_async
from talos_stacks.cli.deployed.state import protected_urns
from talos_stacks.core import tokens
from talos_stacks.core.errors import CliError, OperationError
from talos_stacks.state import StateIndex, reveal
from talos_stacks.state.erasures import describe_foundation_data, has_storage, is_foundation_data


def require_unused_foundation(stack: str, resources: StateIndex) -> None:
    """Raise CliError if another stack's cluster uses the network.

    The Guard resource would object only after the protection is lifted, and this stack's own cluster is destroyed.
    """
    guard = resources.only(tokens.GUARD)
    if guard is None:
        return
    from talos_stacks.platforms.scaleway.network_users import require_unused_network  # slow to import

    keys = reveal(resources.provider_inputs(guard))
    leaving = stack if resources.only(tokens.CLUSTER) else ""
    try:
        run_async(lambda: require_unused_network(guard.input("network"), keys, leaving=leaving))
    except OperationError as error:
        raise CliError(str(error)) from None


def describe_destroyed_foundation(resources: StateIndex) -> Iterator[str]:
    """Say which data is erased, and which is kept because it stays protected, or something protected needs it."""
    yield "the foundation will be destroyed"
    kept = {item.urn for item in resources if item.is_protected} - {*protected_urns(resources)}
    for item in reversed([*resources]):  # The state has each resource after its dependencies.
        if item.urn in kept:
            kept.update(item.dependencies)
    for item in resources:
        if is_foundation_data(item) and has_storage(item):
            yield f"   {describe_foundation_data(item)} is {'kept' if item.urn in kept else 'erased'}"
