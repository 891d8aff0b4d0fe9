"""Find the parts of a foundation that an update deletes or replaces, before Pulumi takes any step.

No hook or dependent resource could stop them in time: the provider's resources have explicit names, so Pulumi deletes
them before it creates their successors. The compared outputs are those with ``ForceNew`` in
terraform-provider-scaleway.
"""

import shlex
from collections.abc import Iterator
from dataclasses import dataclass

from talos_stacks.core import tokens
from talos_stacks.engine.invocation import is_replacement_requested, replace_targets
from talos_stacks.findings import NOTHING, Finding, Path
from talos_stacks.state import StateIndex, StateResource
from talos_stacks.topology.platforms.scaleway.foundation import Foundation, Part, bucket_name, registry_name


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
        """Yield why a resource with a type in ``FOUNDATION_DATA`` is deleted."""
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
        """Yield why the foundation gets another private network, or none."""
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
        """Yield why the gateway is deleted, or detached from the network."""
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
