"""Keep each volume in its slot, and keep the volumes that the CSI driver has attached.

The provider has one list for all of an Instance's volumes, and a position in it is a slot. When the list or the root
volume changes, the provider sends the whole list, and Scaleway detaches every volume that is not in it.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from talos_stacks.topology import ScalewayNode, Topology
from talos_stacks.topology.platforms.scaleway.settings import volume_entries

from .deployed import Deployed
from .provider import settings_of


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
    """Compare a node's volumes with those of its Instance in the state."""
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
