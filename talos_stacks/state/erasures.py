"""Identify and describe what an update erases, alike for the command that asks and for the code that enforces it."""

import hashlib
import os
from collections.abc import Sequence

from talos_stacks.core import tokens
from talos_stacks.core.internal_variables import CONFIRMED_ERASURES
from talos_stacks.state.resource import StateResource

FOUNDATION_DATA = {
    tokens.SCALEWAY_BUCKET: "the bucket {} with its objects",
    tokens.SCALEWAY_DATABASE: "the database instance {} with all its databases",
    tokens.SCALEWAY_LOGICAL_DATABASE: "the database {} with its tables",
    tokens.SCALEWAY_REGISTRY: "the registry {} with its images",
    tokens.SCALEWAY_SECRET: "the secret {} with its values",
}
"""The types of a foundation's resources that hold data, each with a description that takes the resource's name."""


def erasure_key(type_token: str, name: str, identity: object) -> str:
    """Return a short key, because a variable has a size limit. ``identity`` is an address or an ID on the platform."""
    return hashlib.sha256(f"{type_token} {name} {identity}".encode()).hexdigest()[:16]


def storage_key(resource: StateResource) -> str:
    return erasure_key(resource.type, resource.name, resource.id)


def has_storage(resource: StateResource) -> bool:
    """Return whether deleting a resource deletes data on the platform: a VM, a volume or a foundation's."""
    if resource.is_retained or resource.is_external or resource.is_pending_replacement:
        return False
    return resource.is_machine or resource.is_volume or is_foundation_data(resource)


def is_foundation_data(resource: StateResource) -> bool:
    """Return whether a resource is a part of a foundation whose content no update can restore."""
    if resource.type not in FOUNDATION_DATA or not resource.is_within(tokens.FOUNDATION):
        return False
    is_database_password = resource.type == tokens.SCALEWAY_SECRET and resource.is_within(tokens.DATABASE)
    return not is_database_password and not resource.is_within(tokens.CLUSTER)  # The state has that password too.


def describe_foundation_data(resource: StateResource) -> str:
    return FOUNDATION_DATA[resource.type].format(resource.output("name") or resource.name)


def may_erase(key: str) -> bool:
    """Return whether the running update may erase this. One that has no list, like `pulumi up`, may erase anything."""
    confirmed = os.environ.get(CONFIRMED_ERASURES)
    return confirmed is None or key in confirmed.split()


def describe_unconfirmed(subject: str, action: str) -> str:
    """Return the error for an erasure that the plan did not list."""
    return (
        f"{subject} was not {action}, because the plan of this update did not list that; run the same command again"
        " to see the new plan"
    )


Descriptions = Sequence[str] | None
"""The description of each erasure of an update, or None if its preview has failed."""


def erasure_title(descriptions: Descriptions, stack: str = "") -> str:
    """Return the sentence that introduces or replaces a list. ``stack`` is needed only among several."""
    update = f"The update of {stack}" if stack else "This update"
    if descriptions is None:
        return f"{update} could not be previewed, so what it erases is unknown."
    if not descriptions:
        return f"{update} erases no existing node, VM or volume."
    return f"{update} erases:"


def describe_erasures(descriptions: Descriptions, stack: str = "") -> list[str]:
    """Return the title and one line for each erasure. A name from the platform cannot move the cursor or end a line."""
    rows = ("".join(character if character.isprintable() else "?" for character in row) for row in descriptions or ())
    return [erasure_title(descriptions, stack), *(f"   {row}" for row in rows)]
