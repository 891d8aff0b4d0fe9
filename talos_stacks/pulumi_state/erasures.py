"""Identify what an update erases, in the same way for the command that asks and for the code that enforces it."""

import hashlib
import os

from talos_stacks.internal_variables import CONFIRMED_ERASURES
from talos_stacks.pulumi_state.resource import StateResource


def erasure_key(type_token: str, name: str, identity: object) -> str:
    """Return a short key, because a variable has a size limit. ``identity`` is an address or an ID on the platform."""
    return hashlib.sha256(f"{type_token} {name} {identity}".encode()).hexdigest()[:16]


def storage_key(resource: StateResource) -> str:
    """Return the key of a VM or a volume."""
    return erasure_key(resource.type, resource.name, resource.id)


def has_storage(resource: StateResource) -> bool:
    """Return whether deleting a resource deletes a node's VM or volume on the platform."""
    if resource.is_retained or resource.is_external or resource.is_pending_replacement:
        return False
    return resource.is_machine or resource.is_volume


def is_confirmed(key: str) -> bool:
    """Return whether the running update may erase this. One that has no list, like `pulumi up`, may erase anything."""
    confirmed = os.environ.get(CONFIRMED_ERASURES)
    return confirmed is None or key in confirmed.split()


def describe_unconfirmed(subject: str, action: str) -> str:
    """Return the error for an erasure that the plan did not list."""
    return (
        f"{subject} was not {action}, because the plan of this update did not list that; run the same command again"
        " to see the new plan"
    )
