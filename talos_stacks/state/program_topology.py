"""The topology of a program that does not take it from the stack file. Commands read it from the state."""

import json
from typing import Any

from talos_stacks.core import tokens
from talos_stacks.state.index import StateIndex

TOPOLOGY = "topology"
"""The secret output of ``MachineSecrets`` with that topology, as JSON in the form of the stack file's ``cluster``.

An update stores it before it changes a node, so it says what is wanted, as a stack file does. It has the value of each
Output, and its shared settings are merged.
"""


def has_stored_topology(state: StateIndex) -> bool:
    """Return whether a state has such a topology. Its secrets may be encrypted."""
    secrets = state.only(tokens.MACHINE_SECRETS)
    return secrets is not None and bool(secrets.outputs.get(TOPOLOGY))


def stored_topology(state: StateIndex) -> dict[str, Any] | None:
    """Return the topology in a decrypted state, or None if the last update took its topology from the stack file."""
    text = state.outputs(tokens.MACHINE_SECRETS).get(TOPOLOGY)
    return json.loads(text) if isinstance(text, str) else None
