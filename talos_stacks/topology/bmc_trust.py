"""Keep a change to the stack file alone from sending a secret to a BMC that no update has accepted."""

import hashlib
import json
from collections.abc import Mapping

from talos_stacks.findings import Finding
from talos_stacks.project import is_simulated
from talos_stacks.pulumi_state import StateIndex, tokens
from talos_stacks.topology.platform_trust import confirmation_hint, confirmations, is_deployed
from talos_stacks.topology.platforms.bare_metal.bmc import Bmc
from talos_stacks.topology.platforms.bare_metal.node import bmc_of
from talos_stacks.topology.topology import Topology

_OUTPUT = "bmcs"
"""The output of the bare-metal Platform that has a digest of each accepted BMC, by node name."""


def unconfirmed_bmcs(topology: Topology, state: StateIndex, environment: Mapping[str, str]) -> dict[str, Finding]:
    """Return, by node, an error for each BMC that neither the state nor the environment has.

    Any BMC passes before the first update, in a lab, and until an update has listed the BMCs of an earlier release.
    """
    accepted = state.outputs(tokens.BARE_METAL_PLATFORM).get(_OUTPUT)
    is_unlisted = accepted is None and bool(state.recorded(tokens.BARE_METAL_PLATFORM))
    if is_unlisted or is_simulated() or not is_deployed(state):
        return {}
    digests, confirmed = set((accepted or {}).values()), confirmations(environment)
    errors = {}
    for node in (*topology.nodes, *topology.retiring):
        bmc = bmc_of(node)
        if bmc and _digest(bmc) not in digests and bmc.origin not in confirmed:
            message = (
                f"would receive the secret {bmc.password_secret}, but the state has no BMC with this URL, certificate"
                " and secrets"
            )
            path = (*topology.place_of(node), "bmc", "url")
            errors[node.name] = Finding.at(path, bmc.url, message, confirmation_hint(bmc.origin))
    return errors


def bmc_outputs(topology: Topology, state: StateIndex, environment: Mapping[str, str]) -> dict[str, dict[str, str]]:
    """Return the outputs of the Platform that list the accepted BMCs. An unconfirmed change keeps the node's entry."""
    previous = state.outputs(tokens.BARE_METAL_PLATFORM).get(_OUTPUT) or {}
    unconfirmed = unconfirmed_bmcs(topology, state, environment)
    accepted = {name: previous[name] for name in unconfirmed if name in previous}
    for node in (*topology.nodes, *topology.retiring):
        if (bmc := bmc_of(node)) and node.name not in unconfirmed:
            accepted[node.name] = _digest(bmc)
    return {_OUTPUT: accepted}


def _digest(bmc: Bmc) -> str:
    """Cover what decides which secrets go to which server, and how that server is verified."""
    fingerprint = (bmc.fingerprint or "").replace(":", "").lower()
    ca = "".join((bmc.ca or "").split())
    values = [bmc.origin, fingerprint, ca, bmc.username_secret, bmc.password_secret]
    return hashlib.sha256(json.dumps(values).encode()).hexdigest()
