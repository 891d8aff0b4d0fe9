"""The cluster's Scaleway resources in the Pulumi state."""

from collections.abc import Mapping, Sequence
from typing import Any

from talos_stacks.pulumi_state import Resource, creation_error, machines_by_node, resource_kind, resource_name

Outputs = Mapping[str, Any]
"""A resource's outputs, with its ``id``."""


class Deployed:
    """The outputs of the resources that the stack file is compared with, by kind and name."""

    def __init__(self, state: Sequence[Resource]) -> None:
        self._state = [item for item in state if item["type"].startswith("scaleway:") and not item.get("delete")]
        self.servers = self._of_kind("Server")
        self.failed = {name for name, server in machines_by_node(state).items() if creation_error(server)}
        """The nodes whose Instance exists, but could not be started when it was created."""
        self.volumes = self._of_kind("Volume")
        self.nics = self._of_kind("PrivateNic")
        self.placement_groups = self._of_kind("PlacementGroup")
        self.network = self._of_kind("PrivateNetwork").get("network")
        """The private network, if the cluster created it."""
        self.vpc = self._of_kind("Vpc").get("vpc")
        """The VPC, if the cluster created it."""
        self.has_frontend = bool(self._of_kind("Frontend"))

    def root_volume(self, node: str) -> Mapping[str, Any]:
        """Return the root volume of a node's Instance; empty for a new node."""
        return self.servers.get(node, {}).get("rootVolume") or {}

    def has_swapped_root(self, node: str, desired_type: str) -> bool:
        """Return whether the root volume has another type because it was swapped outside the stack.

        A refresh overwrites the inputs, so the option ``replacement_trigger`` records the type in the stack file.
        """
        triggers = (item.get("replacementTrigger") for item in self._state if resource_name(item) == node)
        return desired_type in triggers and self.root_volume(node).get("volumeType") != desired_type

    def attached(self, node: str) -> Sequence[str]:
        """Return the IDs of the other volumes of a node's Instance, including those that the stack does not manage."""
        return self.servers.get(node, {}).get("additionalVolumeIds") or ()

    def _of_kind(self, kind: str) -> Mapping[str, Outputs]:
        return {
            resource_name(item): {**(item.get("outputs") or {}), "id": item.get("id")}
            for item in self._state
            if resource_kind(item) == kind
        }
