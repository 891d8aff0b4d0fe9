"""The cluster's Scaleway resources in the Pulumi state."""

from collections.abc import Mapping, Sequence
from typing import Any

from talos_stacks.pulumi_state import Resource, StateIndex

Outputs = Mapping[str, Any]
"""A resource's outputs, with its ``id``."""


class Deployed:
    """The outputs of the resources that the stack file is compared with, by kind and name."""

    def __init__(self, state: Sequence[Resource]) -> None:
        self._state = StateIndex(state).of_package("scaleway")
        self.servers = self._of_kind("Server")
        self.failed = {name for name, server in self._state.machines.items() if server.creation_error}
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
        server = self._state.recorded("Server").get(node)
        is_requested = server is not None and server.replacement_trigger == desired_type
        return is_requested and self.root_volume(node).get("volumeType") != desired_type

    def attached(self, node: str) -> Sequence[str]:
        """Return the IDs of the other volumes of a node's Instance, including those that the stack does not manage."""
        return self.servers.get(node, {}).get("additionalVolumeIds") or ()

    def _of_kind(self, kind: str) -> Mapping[str, Outputs]:
        return {name: {**item.outputs, "id": item.id} for name, item in self._state.recorded(kind).items()}
