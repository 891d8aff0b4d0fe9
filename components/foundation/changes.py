"""Reject the changes to a foundation that would erase data or cut off a cluster, before anything is changed."""

import shlex
from collections.abc import Iterator, Sequence

import pulumi

from talos_stacks.core import tokens
from talos_stacks.core.errors import OperationError
from talos_stacks.findings import Finding
from talos_stacks.platforms.scaleway.network_users import count_addresses, describe_users
from talos_stacks.state import Resource, StateIndex, StateResource
from talos_stacks.state.erasures import (
    describe_foundation_data,
    describe_unconfirmed,
    has_storage,
    is_foundation_data,
    may_erase,
    storage_key,
)
from talos_stacks.topology.platforms.scaleway.foundation import Foundation

from ..nodes.scaleway.provider import SECRET_KEY
from .deletions import Deletions
from .protection import is_protected, is_protection_pending


def check_erasures(settings: Foundation, state: StateIndex) -> Iterator[Finding | str]:
    """Reject the deletion of data that is protected, or that the plan did not list. Warn of any other.

    Pulumi's own protection is not enough. It deletes a protected resource once an ``id`` names another one.
    """
    deletions = Deletions(settings, state)
    for resource in state:
        if not (is_foundation_data(resource) and has_storage(resource)):
            continue
        cause = next(deletions.of_data(resource), None) if resource.exists else None
        if resource.exists and cause is None:
            continue
        data = describe_foundation_data(resource)
        if cause and is_protected(resource):
            yield cause.finding(f"erase {data}", _describe_unprotecting(resource))
        elif not may_erase(storage_key(resource)):
            yield describe_unconfirmed(f"foundation: {data}", "deleted")
        else:
            pulumi.log.warn(f"foundation: this update erases {data}")


def _describe_unprotecting(resource: StateResource) -> str:
    stack = pulumi.get_stack()
    commands = f"`talos-stacks pulumi state unprotect {shlex.quote(resource.urn)} --stack {stack}`"
    if is_protection_pending(resource):
        commands = f"`talos-stacks up --stack {stack}` without this change, and then {commands}"
    return f"to erase that data, first run {commands}"


async def check_network_users(settings: Foundation, state: StateIndex, config: pulumi.Config) -> list[Finding]:
    """Reject the deletion of the network or its gateway, unless Scaleway says that no cluster uses them."""
    network = state.existing(tokens.SCALEWAY_PRIVATE_NETWORK).get("network")
    if network is None:
        return []
    deletions = Deletions(settings, state)
    if cause := next(deletions.of_network(network), None):
        effect = "take the private network away from"
    elif cause := next(deletions.of_gateway(), None):
        effect = "take the gateway away from"
    else:
        return []
    key = str(await config.require_secret(SECRET_KEY).future())
    try:
        users = await count_addresses(str(network.id), key, network.output("projectId") or settings.project)
    except OperationError as error:
        return [cause.finding(f"{effect} any cluster ({error})", "try again once the key can read Scaleway's IPAM")]
    if not users:
        return []
    manual = "docs/reference/scaleway.md#change-the-network-or-the-gateway"
    return [cause.finding(f"{effect} {describe_users(users)}", f"see {manual}")]


def check_changes(settings: Foundation, state: Sequence[Resource]) -> Iterator[Finding]:
    """Reject another PostgreSQL version.

    For an upgrade, the provider copies the database to a new instance and deletes the old one. Pulumi cannot change an
    ID in an update, so the user, the database and the privilege would still refer to the deleted instance.
    """
    database = settings.database
    if database is None or database.id:
        return
    for instance in StateIndex(state).existing(tokens.SCALEWAY_DATABASE).values():
        version = str(instance.outputs.get("engine", "")).rpartition("-")[2]
        if version not in ("", str(database.postgresql)) and not instance.is_external:
            message = f"differs from the database's version {version}, and an upgrade gives the database another ID"
            hint = f"restore {version}, or see docs/reference/scaleway.md#upgrade-the-database"
            yield Finding.at(("foundation", "database", "postgresql"), database.postgresql, message, hint)
