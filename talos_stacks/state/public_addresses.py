"""The public addresses in the state. A machine that a topology no longer has is removed at the one that it had."""

import json
from collections.abc import Collection, Mapping

from talos_stacks.core import tokens
from talos_stacks.state.index import StateIndex

PUBLIC_ADDRESSES = "publicAddresses"
"""The configuration key of a lifecycle provider with the public address for each node's address, as JSON."""


def stored_public_addresses(state: StateIndex) -> dict[str, str]:
    providers = (item for item in state if item.type == f"{tokens.PROVIDER_PREFIX}talos-lifecycle")
    texts = (item.input(PUBLIC_ADDRESSES) or "{}" for item in providers)
    return {address: public for text in texts for address, public in json.loads(text).items()}


def with_leaving_machines(public: Mapping[str, str], addresses: Collection[str], state: StateIndex) -> dict[str, str]:
    """Add the stored entries of the members that are at none of the topology's ``addresses``.

    A machine whose public address has gone to its successor is left to the proxies.
    The entry of a machine that has left stays until another one changes, or it would be a change in the next preview.
    """
    stored, taken = stored_public_addresses(state), set(public.values())
    others = {address: other for address, other in stored.items() if address not in addresses and other not in taken}
    if stored == {**others, **public}:
        return stored
    members = {item.input("address") for item in state if item.type == tokens.MEMBERSHIP}
    return {**{address: other for address, other in others.items() if address in members}, **public}
