"""The user's confirmation that a node really is in maintenance mode.

A machine in maintenance mode has a self-signed certificate, so anyone on the network path can pose as one.
"""

import os

RECONFIGURE = "TALOS_STACKS_RECONFIGURE"
"""The environment variable that names, separated by commas, the nodes that may get a config without verification."""
UNVERIFIED = "claims to be in maintenance mode, but may be an impostor at the address of a configured node"


def may_reconfigure(name: str) -> bool:
    """Return whether the user has confirmed that this node is in maintenance mode."""
    return name in os.environ.get(RECONFIGURE, "").replace(",", " ").split()


def reconfigure_hint(*names: str, stack: str = "") -> str:
    """Return how to configure nodes again that are back in maintenance mode."""
    command = f"{RECONFIGURE}={','.join(names)} talos-stacks up --refresh" + (f" --stack {stack}" if stack else "")
    return f"if the console shows maintenance mode too, run `{command}`"
