"""The system volumes that a reset has to wipe, and the user volumes that it keeps."""

from collections.abc import Sequence

from talos_stacks.clients.talos.client import Client
from talos_stacks.clients.talos.decode import installs_unattended
from talos_stacks.clients.talos.hardware import read_volumes

VAR_VOLUMES = ("ETCD", "CRI", "KUBELET", "LOG")
"""Directories on EPHEMERAL, which from Talos 1.14 on can be partitions. Wiping EPHEMERAL spares such a partition."""


async def labels_to_wipe(client: Client, labels: Sequence[str]) -> tuple[str, ...]:
    """Return the labels of a reset, adding to EPHEMERAL the volumes under /var that the node has as partitions."""
    missing = [label for label in VAR_VOLUMES if label not in labels]
    if "EPHEMERAL" not in labels or not missing:
        return tuple(labels)
    partitions = await client.partitions()
    return (*labels, *(label for label in missing if label in partitions))


async def mounts_outside_ephemeral(client: Client) -> list[str]:
    """Return the mount points of the ready user volumes that are partitions or disks. Wiping EPHEMERAL keeps them."""
    return sorted(
        f"/var/mnt/{name.removeprefix('u-')}"
        for name, status in (await read_volumes(client)).items()
        if name.startswith("u-") and status.location and status.phase == status.READY
    )


async def awaits_installation(client: Client) -> bool:
    """Return whether a configured node has no STATE volume, and keeps trying to install Talos without rebooting."""
    state = (await read_volumes(client)).get("STATE")
    # In a container, STATE is a ready directory, which has no location.
    if state is not None and (state.location or state.phase == state.READY):
        return False
    return installs_unattended(await client.machine_configuration())
