"""The record of the gateway port that stays open for kubectl. That port forward is not a Pulumi resource."""

from talos_stacks.core import tokens
from talos_stacks.state import StateIndex

OPEN_PORT = "openKubernetesPort"
"""The output of the platform's component."""


def open_kubernetes_port(state: StateIndex) -> int | None:
    """Return the public port that the last update has left open, if any."""
    port = state.outputs(tokens.SCALEWAY_PLATFORM).get(OPEN_PORT)
    return int(port) if port else None
