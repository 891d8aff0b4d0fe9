"""Issue os:admin credentials from the state. Those of the program resolve only after a rotation."""

from talos_stacks.clients.talos import Credentials
from talos_stacks.state.deployed import DeployedState
lazy from talos_stacks.lifecycle.rotation.apply import credentials


def admin_candidates(state: DeployedState) -> list[Credentials]:
    """Return credentials from each Talos CA that a node may use, the oldest first."""
    trusted = "\n".join(authority.crt for authority in state.talos_cas)
    return [credentials(authority, trusted) for authority in state.talos_cas]
