"""Reject the changes to a foundation that would erase data or cut off a cluster, before anything is changed.

No hook or dependent resource could stop them in time: the provider's resources have explicit names, so Pulumi deletes
them before it creates their successors. The compared outputs are those with ``ForceNew`` in
terraform-provider-scaleway.
"""

import shlex
from collections.abc import Iterator, Sequence
from dataclasses import dataclass

import pulumi

from talos_stacks.core import tokens
from talos_stacks.core.errors import OperationError
from talos_stacks.engine.invocation import is_replacement_requested, replace_targets
from talos_stacks.findings import NOTHING, Finding, Path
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
from talos_stacks.topology.platforms.scaleway.foundation import Foundation, Part, bucket_name, registry_name

from ..nodes.scaleway.provider import SECRET_KEY
from ..state.guards import is_allowed_by_plan

_MARK = "protected"
"""Stays in the state after `pulumi state unprotect`, and so tells a lifted protection from one that never existed.
Gaining or losing a replacement trigger replaces nothing."""
_MARKED_TYPES = (tokens.SCALEWAY_REGISTRY, tokens.SCALEWAY_SECRET)


@dataclass(frozen=True)
class Cause:
    """The setting or the request for which a resource is deleted."""

    path: Path
    """The key below ``foundation``."""
    value: object = NOTHING
    change: str = "is missing"
    undo: str = "restore it"

    def finding(self, effect: str, alternative: str) -> Finding:
        """Return the error for a change that would have this effect."""
        message = f"{self.change}, which would {effect}"
        return Finding.at(("foundation", *self.path), self.value, message, f"{self.undo}, or {alternative}")


class Deletions:
    """Compares a foundation's settings with its state. Each method yields nothing if its resource stays."""

    def __init__(self, settings: Foundation, state: StateIndex) -> None:
        self._settings = settings
        self._state = state
        self._targets = replace_targets()

    def of_data(self, resource: StateResource) -> Iterator[Cause]:
        settings = self._settings
        key = resource.name
        if resource.type == tokens.SCALEWAY_BUCKET:
            name = bucket_name(settings, key) if key in settings.buckets else ""
            yield from self._of_part(resource, ("buckets", key), settings.buckets.get(key), name)
        elif resource.type == tokens.SCALEWAY_REGISTRY:
            yield from self._of_part(resource, ("registry",), settings.registry, registry_name(settings))
        elif resource.type == tokens.SCALEWAY_SECRET:
            yield from self._of_part(resource, ("secrets", key), settings.secrets.get(key))
        else:
            for instance in self._state.existing(tokens.SCALEWAY_DATABASE).values():
                yield from self._of_part(instance, ("database",), settings.database)
            if resource.type == tokens.SCALEWAY_LOGICAL_DATABASE and settings.database:
                yield from _compare(("database", "name"), settings.database.name, key)
                yield from self._requests(resource, ("database",))

    def of_network(self, network: StateResource) -> Iterator[Cause]:
        wanted = self._settings.network
        yield from self._of_part(network, ("network",), wanted)
        if wanted is None or wanted.id:
            return
        subnet = (network.output("ipv4Subnet") or {}).get("subnet")
        yield from _compare(("network", "subnet"), str(wanted.subnet), subnet)
        if wanted.vpc:
            yield from _compare(("network", "vpc"), wanted.vpc, _bare_id(network.output("vpcId")))
        elif vpc := self._state.only(tokens.SCALEWAY_VPC):
            yield from self._requests(vpc, ("network",))
        else:
            yield Cause(("network", "vpc"))

    def of_gateway(self) -> Iterator[Cause]:
        wanted = self._settings.gateway
        gateway = self._state.existing(tokens.SCALEWAY_GATEWAY).get("gateway")
        attachment = self._state.existing(tokens.SCALEWAY_GATEWAY_NETWORK).get("gateway")
        if gateway is None or (gateway.is_external and attachment is None):
            return
        yield from self._of_part(gateway, ("gateway",), wanted)
        if wanted is None:
            return
        yield from _compare(("zone",), self._settings.zone, gateway.output("zone"))
        if wanted.ip and not self._is_unrecorded(attachment):
            yield from _compare(("gateway", "ip"), wanted.ip, _bare_id(gateway.output("ipId")))
        if attachment:
            yield from self._requests(attachment, ("gateway",))
            if not wanted.inside:
                yield Cause(("gateway", "inside"))

    def _is_unrecorded(self, attachment: StateResource | None) -> bool:
        """Return whether a failed update has already replaced the gateway. Its previous address must be restorable."""
        recorded = self._state.outputs(tokens.GUARD).get("gateway")
        return bool(attachment and recorded and recorded != attachment.id)

    def _of_part(self, resource: StateResource, path: Path, part: Part | None, name: str = "") -> Iterator[Cause]:
        """``name`` is the wanted name of a resource that Scaleway cannot rename."""
        settings = self._settings
        if part is None:
            yield Cause(path)
            return
        if resource.output("region") not in (None, settings.region):
            yield Cause(("zone",), settings.zone, f"is not in the region {resource.output('region')}")
        if part.id:  # With its own ID, Pulumi only stops managing the resource.
            yield from _compare((*path, "id"), part.id, _bare_id(resource.id))
        elif resource.is_external:
            yield Cause((*path, "id"))
        else:
            yield from _compare(("project",), settings.project, resource.output("projectId"))
            if name and name != resource.output("name"):
                yield Cause(("name",), settings.name, f"changes the name {resource.output('name')} to {name}")
            yield from self._requests(resource, path)

    def _requests(self, resource: StateResource, path: Path) -> Iterator[Cause]:
        """Yield the requests to replace a resource, or its provider, which can take the resource with it."""
        providers = (item for item in self._state if resource.provider == f"{item.urn}::{item.id}")
        for item in (resource, *providers):
            subject = "is" if item is resource else "has a provider that is"
            if item.is_tainted:
                untaint = f"run `talos-stacks pulumi state untaint {shlex.quote(item.urn)}`"
                yield Cause(path, change=f"{subject} tainted in the state", undo=untaint)
            elif is_replacement_requested(item, self._targets):
                omit = "leave it out of --replace and --target-replace"
                yield Cause(path, change=f"{subject} to be replaced", undo=omit)


def _compare(path: Path, wanted: str, deployed: str | None) -> Iterator[Cause]:
    if deployed and wanted != deployed:
        yield Cause(path, wanted, f"differs from {deployed}", "undo the change")


def _bare_id(resource_id: str | None) -> str:
    """Return an ID without its region or zone."""
    return (resource_id or "").rpartition("/")[2]


def with_protection(opts: pulumi.ResourceOptions, type_token: str, name: str) -> pulumi.ResourceOptions:
    if not is_allowed_by_plan(f"{tokens.FOUNDATION}${type_token}::{name}", as_protected=True):
        return opts
    return pulumi.ResourceOptions.merge(opts, pulumi.ResourceOptions(protect=True, replacement_trigger=_MARK))


def _is_protection_pending(resource: StateResource) -> bool:
    """Return whether no update has stored the resource's protection yet, so that the user cannot have lifted it."""
    return resource.type in _MARKED_TYPES and resource.replacement_trigger != _MARK


def is_protected(resource: StateResource) -> bool:
    """Return whether this update must keep a resource with data. ``--ignore-protect`` does not name one."""
    return resource.is_protected or _is_protection_pending(resource)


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
    if _is_protection_pending(resource):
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
    manual = "docs/how-to/scaleway.md#change-the-network-or-the-gateway"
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
            hint = f"restore {version}, or see docs/how-to/scaleway.md#upgrade-the-database"
            yield Finding.at(("foundation", "database", "postgresql"), database.postgresql, message, hint)
