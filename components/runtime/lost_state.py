"""The update with which `talos-stacks recover` rebuilds a lost state."""

import pulumi

from talos_stacks.topology.secret_names import RECOVERED_SECRETS_KEY


def is_rebuilding(config: pulumi.Config) -> bool:
    """Return whether this update imports the stack's own running cluster."""
    return config.get(RECOVERED_SECRETS_KEY) is not None


def reject_leftover_key(config: pulumi.Config) -> None:
    """Raise ``pulumi.RunError`` if a complete state would still be rebuilt, which would skip a requested rotation."""
    if is_rebuilding(config):
        command = f"talos-stacks pulumi config rm {config.full_key(RECOVERED_SECRETS_KEY)} --stack {pulumi.get_stack()}"
        raise pulumi.RunError(f"the state is rebuilt, but the config still asks for that; run `{command}`")
