"""What the state says about a program that the user has written: its machines, its topology and its patches."""

import json
from typing import Any

from talos_stacks.core import tokens
from talos_stacks.state.index import StateIndex
from talos_stacks.state.resource import StateResource


def lacks_cluster(state: StateIndex) -> bool:
    """Return whether the state has none of the components that upgrade, drain and gate nodes."""
    return not (state.recorded(tokens.CLUSTER) or state.recorded(tokens.BRING_UP))


def cluster_urns(state: StateIndex) -> set[str]:
    """Return the URNs of the Cluster, of its descendants, and of the secrets that the program has passed to it."""
    return {item.urn for item in state.cluster if item.is_within(tokens.CLUSTER) or state.recorded(tokens.CLUSTER)}


def machine_owners(state: StateIndex) -> dict[str, str]:
    """Return the name of the node for the URN of each machine that the program has created itself."""
    memberships = (item for item in state if item.type == tokens.MEMBERSHIP)
    return {urn: item.name for item in memberships if (urn := item.input("machineUrn"))}


def destroyed_machines(state: StateIndex) -> dict[str, StateResource]:
    """Return, by node, the program's own machines that a destroy deletes."""
    owners = machine_owners(state)
    deleted = (item for item in state if not (item.is_retained or item.is_external or item.is_protected))
    return {owners[item.urn]: item for item in deleted if item.urn in owners and item.exists}


TOPOLOGY = "topology"
"""The secret output of ``MachineSecrets`` with the program's topology, as JSON like the stack file's ``cluster``.

An update stores it before it changes a node, so it says what is wanted, as a stack file does. It has the value of each
Output, and its shared settings are merged.
"""
PATCHES = "patches"
"""The secret output beside it with the texts of the program's patches by path, as JSON.

A program with patches stores its topology even if that is the stack file's, because no file describes its configs.
"""


def has_stored_topology(state: StateIndex) -> bool:
    """Return whether a state has the topology of a program. Its secrets may be encrypted."""
    secrets = state.only(tokens.MACHINE_SECRETS)
    return secrets is not None and bool(secrets.outputs.get(TOPOLOGY))


def stored_topology(state: StateIndex) -> dict[str, Any] | None:
    """Return the topology in a decrypted state, or None if the last update took its topology from the stack file."""
    text = state.outputs(tokens.MACHINE_SECRETS).get(TOPOLOGY)
    return json.loads(text) if isinstance(text, str) else None


def stored_patches(state: StateIndex) -> dict[str, str]:
    """Return the patches that the program has passed in the last update, from a decrypted state."""
    text = state.outputs(tokens.MACHINE_SECRETS).get(PATCHES)
    return json.loads(text) if isinstance(text, str) else {}
