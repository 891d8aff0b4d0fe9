"""Compare a server in the Pulumi state with the stack file, to tell a requested change from drift.

A refresh overwrites a resource's inputs with what the cloud reports, and the provider then plans a replacement for
several of them. The attributes are those of terraform-provider-openstack v3.4.0.
"""

from collections.abc import Mapping, Sequence
from typing import Any

import pulumi

from talos_stacks.machinery.values import get
from talos_stacks.state import Resource, StateIndex, StateResource, reveal
from talos_stacks.topology import Node, Topology
from talos_stacks.topology.platforms.openstack import PROVIDER

from .provider import server_of, settings_of

CREATE_ONLY_INPUTS = ("imageId", "blockDevices[0].uuid", "blockDevices[0].bootIndex", "schedulerHints")
"""The inputs that apply only to a new server. An import guesses the boot index from the order of Nova's volume list."""
_UNMANAGED = ("keyPair", "metadata", "tags")
"""The inputs that the stack file cannot set, and that an imported server keeps."""
_UNREADABLE = ("configDrive", "blockDevices[0].volumeType")
"""The inputs that the provider never reads for an imported server."""
EXTENDED_SIZE = "talos-stacks:boot-volume-size"
"""The metadata key that records the size of an extended boot volume. The block device keeps its first size."""


class DeployedResources:
    """The OpenStack resources in the state."""

    def __init__(self, state: Sequence[Resource]) -> None:
        self.whole_state = StateIndex(state)
        self._state = self.whole_state.of_package(PROVIDER.package)

    def of_kind(self, kind: str) -> Mapping[str, StateResource]:
        return self._state.recorded(kind)

    def value(self, kind: str, name: str, attribute: str, *path: str) -> Any:
        """Return a value within an attribute of a resource, such as ``"inputs", "region"``, or None."""
        resource = self.of_kind(kind).get(name)
        return reveal(get(getattr(resource, attribute), *path)) if resource else None


class DeployedServer:
    """A node's server in the state, and the changes to it that the stack file asks for.

    The resource option ``replacement_trigger`` records the requested zone and port, because a refresh leaves it alone.
    """

    def __init__(self, topology: Topology, node: Node, resources: DeployedResources) -> None:
        self.node, self._resources = server_of(node), resources
        self.id: str | None = self._value("id")
        self.zone = settings_of(topology).zone_of(node) or ""
        self.boot_volume = settings_of(topology).boot_volume_of(node)

    @property
    def exists(self) -> bool:
        """Whether there is a server, which is not so after a replacement that failed to create the new one."""
        return bool(self.id) and not self._value("is_pending_replacement")

    @property
    def boot_image(self) -> str:
        volume = (self._value("inputs", "blockDevices") or [{}])[0]
        return volume.get("uuid") or self._value("inputs", "imageId") or ""

    @property
    def current_flavor(self) -> str:
        return self._value("outputs", "flavorName") or ""

    @property
    def current_boot_volume_size(self) -> int:
        """The size of the boot volume in GiB, or 0 without one."""
        created = int((self._value("inputs", "blockDevices") or [{}])[0].get("volumeSize") or 0)
        return max(created, int(self._value("inputs", "metadata", EXTENDED_SIZE) or 0))

    @property
    def extended_size(self) -> int | None:
        """The size to which this update extends the boot volume, if it does."""
        if self.exists and self.boot_volume and not self.is_replaced:
            return self.boot_volume.size if self.boot_volume.size > self.current_boot_volume_size else None
        return None

    @property
    def metadata(self) -> Mapping[str, str] | None:
        """The metadata that records an extension, or None if the metadata stays as it is."""
        if self.extended_size is None:
            return None
        return {**(self._value("inputs", "metadata") or {}), EXTENDED_SIZE: str(self.extended_size)}

    @property
    def current_zone(self) -> str:
        """The zone that Nova reports. It is empty for a server without a host."""
        return self._value("outputs", "availabilityZone") or ""

    @property
    def has_lost_flavor(self) -> bool:
        """Whether the server's flavor was deleted. The provider would then replace it instead of resizing it."""
        return bool(self._value("outputs", "flavorName") == "")

    @property
    def changes_flavor(self) -> bool:
        flavors = {self._value(part, "flavorName") for part in ("inputs", "outputs")}
        return bool(self.id) and not self.has_lost_flavor and flavors != {self.node.flavor}

    @property
    def changes_zone(self) -> bool:
        requested = self._value("replacement_trigger", "availabilityZone")
        is_new = bool(self.current_zone) if requested is None else requested != self.zone
        return is_new and self.zone.partition(":")[0] not in ("", self.current_zone)

    @property
    def changes_port(self) -> bool:
        requested = self._value("replacement_trigger", "port")
        if requested is None and self.node.name in self._resources.of_kind("Port"):
            requested = ""
        elif requested is None:
            requested = self._resources.value("PortSecGroupAssociate", self.node.name, "inputs", "portId")
        return bool(self.id) and requested not in (None, self.node.port or "")

    @property
    def changes_boot_volume(self) -> bool:
        """Whether the stack file adds, removes, shrinks or retypes the boot volume. A refresh does not read it."""
        current, desired = (self._value("inputs", "blockDevices") or [{}])[0], self.boot_volume
        size, volume_type = (desired.size, desired.type) if desired else (None, None)
        changes_type = not self._is_imported and current.get("volumeType") != volume_type
        created = current.get("volumeSize")
        can_extend = created and size and size > created and not self.node.adopt
        return bool(self.id) and ((created != size and not can_extend) or changes_type)

    @property
    def is_replaced(self) -> bool:
        return self.changes_zone or self.changes_port or self.changes_boot_volume

    def options(self) -> pulumi.ResourceOptions:
        """Return the options with which only the stack file can replace the server.

        A replacement gets every input as the program declares it, including the ignored ones.
        """
        ignored = [*CREATE_ONLY_INPUTS, *_UNMANAGED, *(_UNREADABLE if self._is_imported else ())]
        if self.extended_size:
            ignored.remove("metadata")
        if self.id and self.boot_volume and not self.changes_boot_volume:
            ignored.append("blockDevices[0].volumeSize")
        if self.id:
            # The provider drops a network that was renamed, and one of a server without addresses.
            changes = {
                "networks": self.changes_port,
                "availabilityZone": self.changes_zone,
                "flavorName": self.changes_flavor,
            }
            ignored += [name for name, is_changed in changes.items() if not is_changed]
        elif self.node.adopt:
            ignored.append("networks[0].port")
        request = {"availabilityZone": self.zone, "port": self.node.port or ""}
        # Pulumi replaces a resource whose trigger changes, but not one that loses or gains its trigger.
        can_record = self.is_replaced or self._value("replacement_trigger") in (None, request)
        return pulumi.ResourceOptions(ignore_changes=ignored, replacement_trigger=request if can_record else None)

    @property
    def _is_imported(self) -> bool:
        return self._value("inputs", "configDrive") is None if self.id else bool(self.node.adopt)

    def _value(self, *path: str) -> Any:
        return self._resources.value("Instance", self.node.name, *path)
