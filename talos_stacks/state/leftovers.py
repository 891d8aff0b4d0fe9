"""Find the entries that an interrupted replacement of a node has left, and that Pulumi cannot resume from.

Pulumi deletes what has a resource in its ``replaceWith`` before it deletes that resource, but it goes only one level
deep (``findDependentCascadeReplacements`` in pkg/resource/deploy/step_generator.go, v3.274.1). A VM takes its
Membership with it, but not the Release and the ConfigurationApply. Those are replaced when the program registers them.
This leaves three kinds of entries:

- Until that registration, the entries of the old machine look as if they belonged to the new one. An update would find
  no change in them, and so never configure the new machine.
- Up to release 0.7.0, the two were replaced by creating first, so an old entry could stay beside its successor. After a
  refresh, the same function takes whichever of the two was read last, and the update can create a third.
- The state that Pulumi then writes has two current entries with one URN, and Pulumi does not load it any more. The
  same happens if one update refreshes, migrates the state and replaces a node.
"""

from collections.abc import Mapping
from typing import Any

from talos_stacks.core import tokens
from talos_stacks.state.index import StateIndex
from talos_stacks.state.resource import StateResource
from talos_stacks.state.update_records import has_unfinished_update

_AFTER_MEMBERSHIP = (tokens.RELEASE, tokens.CONFIGURATION_APPLY)
"""Deleting one of these changes nothing on a node, so an edit of the state is as good as Pulumi's own deletion."""


class Leftovers:
    """The leftovers in the ``deployment`` of an exported state. It is true if there are any."""

    def __init__(self, deployment: Mapping[str, Any]) -> None:
        self._deployment = deployment
        self._state = StateIndex.of_deployment(deployment)
        self._resources = list(self._state)
        self._duplicates = self._find_duplicates()
        self._outdated = self._find_outdated()

    def __bool__(self) -> bool:
        return bool(self._duplicates or self._outdated)

    @property
    def nodes(self) -> list[str]:
        return sorted({self._resources[position].name for position in self._duplicates | self._outdated})

    @property
    def is_state_invalid(self) -> bool:
        return any(not self._resources[position].is_superseded for position in self._duplicates)

    def repaired(self) -> dict[str, Any]:
        """Return the deployment without the duplicates, and with the outdated entries marked as deleted."""
        entries = []
        for position, entry in enumerate(self._deployment["resources"]):
            if position in self._outdated:
                entries.append({**entry, "pendingReplacement": True})
            elif position not in self._duplicates:
                entries.append(entry)
        # The metadata is Pulumi's record of the integrity error.
        return {**self._deployment, "resources": entries, "metadata": {}}

    def _find_duplicates(self) -> set[int]:
        """Return the positions of the entries that have a successor, which Pulumi writes before them."""
        duplicates, current = set(), set()
        for position, resource in enumerate(self._resources):
            if not _is_of_node(resource):
                continue
            # Pulumi has deleted an old Membership before it created the next, unless it has marked it for deletion.
            is_deleted_membership = resource.type == tokens.MEMBERSHIP and not resource.is_superseded
            if resource.urn in current and (resource.type in _AFTER_MEMBERSHIP or is_deleted_membership):
                duplicates.add(position)
            if not resource.is_superseded:
                current.add(resource.urn)
        return duplicates

    def _find_outdated(self) -> set[int]:
        """Return the positions of the entries that describe the old machine of a node that has a new Membership."""
        memberships, others = {}, {}
        for position, resource in enumerate(self._resources):
            if position in self._duplicates or not resource.exists or not _is_of_node(resource):
                continue
            if resource.type == tokens.MEMBERSHIP:
                memberships[resource.name] = resource
            else:
                others[position] = resource
        outdated = set()
        for position, resource in others.items():
            if resource.name in memberships and self._is_outdated(resource, memberships[resource.name]):
                outdated.add(position)
        return outdated

    def _is_outdated(self, resource: StateResource, membership: StateResource) -> bool:
        """A newer Membership alone proves nothing, because the first release had none, and a later one added them."""
        if not resource.is_older_than(membership):
            return False
        if any(self._resources[position].name == resource.name for position in self._duplicates):
            return True
        machine = self._state.cluster.machines.get(resource.name)
        has_new_machine = machine is not None and resource.is_older_than(machine) and machine.is_older_than(membership)
        return has_new_machine and has_unfinished_update(self._state)


def _is_of_node(resource: StateResource) -> bool:
    """A program may have Talos resources of its own, whose deletion can reset a machine."""
    return resource.type in (tokens.MEMBERSHIP, *_AFTER_MEMBERSHIP) and resource.is_within(tokens.BRING_UP)
