"""The cluster's Scaleway resources in the Pulumi state, and the slot of each attached volume."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Any

from talos_stacks.state import Resource, StateIndex
from talos_stacks.state.scaleway import boot_images, current_volumes, machine_zones
from talos_stacks.topology import Node, ScalewayNode, Topology
from talos_stacks.topology.platforms.scaleway.settings import volume_entries

from .provider import Locality, locality_of, settings_of

Outputs = Mapping[str, Any]
"""A resource's outputs, with its ``id``."""
ZONE_SEPARATOR = "@"
"""Precedes the zone in the Pulumi name of a snapshot, image or placement group outside ``platform.zone``."""


class Deployed:
    """The outputs of the resources that the stack file is compared with, by kind and name."""

    def __init__(self, state: Sequence[Resource], adopted_zones: Mapping[str, str] | None = None) -> None:
        """``adopted_zones`` has the zone of each Instance that this update imports, by node name."""
        self._state = StateIndex(state).of_package("scaleway")
        self._zones = {**machine_zones(self._state), **(adopted_zones or {})}
        self.servers = self._of_kind("Server")
        self.failed = {name for name, server in self._state.machines.items() if server.creation_error}
        """The nodes whose Instance exists, but could not be started when it was created."""
        volumes = current_volumes(self._state)
        self.volumes = {name: {**volume.outputs, "id": volume.id} for name, volume in volumes.items()}
        self.volume_names = {name: volume.name for name, volume in volumes.items()}
        """The Pulumi name of each volume, by its name at Scaleway."""
        self.nics = self._of_kind("PrivateNic")
        self.placement_groups = self._of_kind("PlacementGroup")
        self.network = self._of_kind("PrivateNetwork").get("network")
        """The private network, if the cluster created it."""
        self.vpc = self._of_kind("Vpc").get("vpc")
        """The VPC, if the cluster created it."""
        self.has_frontend = bool(self._of_kind("Frontend"))
        self._boot_images = boot_images(self._state)
        self._per_zone = {**self._of_kind("Snapshot"), **self.placement_groups}
        shared = [outputs for name, outputs in self._per_zone.items() if ZONE_SEPARATOR not in name]
        shared += [*self._of_kind("LoadBalancer").values(), *self._of_kind("PublicGateway").values()]
        self.platform_zones = {outputs["zone"] for outputs in shared if outputs.get("zone")}
        """The zones of the resources that were created in ``platform.zone``."""

    def locality_of(self, topology: Topology, node: Node) -> Locality:
        """Return where a node's resources are or will be. An existing Instance or volume decides, as neither moves."""
        zone = self._zones.get(node.name) or settings_of(topology).zone_of(node)
        return replace(locality_of(topology), zone=zone)

    def name_in_zone(self, topology: Topology, name: str, zone: str) -> str:
        """Return the Pulumi name of a resource that each zone has its own copy of."""
        suffix = f"{ZONE_SEPARATOR}{zone}"
        if zone != settings_of(topology).zone or any(other.endswith(suffix) for other in self._per_zone):
            return name + suffix
        return name

    def boots_another_platform(self, topology: Topology, node: str) -> bool:
        """Return whether an Instance was created from an image of the stack for another platform than a new one."""
        image = self._boot_images.get(node)
        return bool(image and f"-{topology.platform.talos_platform}-" not in image)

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


@dataclass(frozen=True)
class Attachments:
    """The volumes of one Instance in this update."""

    order: Sequence[str]
    """The names of the node's volumes. New ones come last."""
    is_sent: bool
    """Whether the update sends the list to an existing Instance."""
    is_left_alone: bool
    """Whether differences in the list must be ignored, because the Instance may have other volumes or another order."""


def plan_attachments(topology: Topology, node: ScalewayNode, deployed: Deployed) -> Attachments:
    """Compare a node's volumes with those of its Instance in the state.

    The provider has one list for all of an Instance's volumes, and a position in it is a slot. When the list or the
    root volume changes, the provider sends the whole list, and Scaleway detaches every volume that is not in it.
    """
    names, attached = [name for name, _, _ in volume_entries(node)], deployed.attached(node.name)
    if node.name not in deployed.servers:
        return Attachments(names, is_sent=False, is_left_alone=node.adopt is not None)
    by_id = names_by_id(topology, node, deployed)
    added = [name for name in names if name not in {by_id.get(volume) for volume in attached}]
    root, deployed_root = settings_of(topology).root_volume_of(node), deployed.root_volume(node.name)
    is_managed = not deployed.has_swapped_root(node.name, root.type)
    is_replaced = is_managed and root.type != deployed_root.get("volumeType")
    is_sent = not is_replaced and (bool(added) or (is_managed and root.size != deployed_root.get("sizeInGb")))
    kept = [by_id[volume] for volume in (_by_slot(attached) if is_sent else attached) if volume in by_id]
    return Attachments([*kept, *added], is_sent, is_left_alone=not is_sent and len(kept) < len(attached))


def names_by_id(topology: Topology, node: ScalewayNode, deployed: Deployed) -> Mapping[str, str]:
    """Return the names of a node's existing volumes by ID, including those that this update imports."""
    entries, locality = volume_entries(node), deployed.locality_of(topology, node)
    imported = {name: locality.zoned(volume.adopt) for name, _, volume in entries if volume.adopt}
    ids = imported | {name: deployed.volumes[name]["id"] for name, _, _ in entries if name in deployed.volumes}
    return {volume_id: name for name, volume_id in ids.items()}


def _by_slot(attached: Sequence[str]) -> list[str]:
    """Undo the provider's order. It sorts the slots as text when it reads them, so 10 comes before 2."""
    slots = sorted(range(1, len(attached) + 1), key=str)
    return [volume for _, volume in sorted(zip(slots, attached, strict=True))]
