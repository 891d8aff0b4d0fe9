"""The system volumes of a machine: partitions, and directories on EPHEMERAL.

Source: Talos v1.14.0-rc.1, controllers/block/internal/volumes/volumeconfig/system_volumes.go.
"""

import json
from collections.abc import Iterator

from talos_stacks.clients.talos.gen.resources_pb2 import VolumeStatusSpec
from talos_stacks.simulator.machine import releases
from talos_stacks.simulator.machine.context import BootContext
from talos_stacks.simulator.machine.resources.base import Item, ResourceType

_PARTITIONS = ("META", "STATE", "EPHEMERAL")
_PROMOTABLE = ("ETCD", "CRI", "KUBELET", "LOG")
_FIRST_PARTITION = 2  # after the boot partition


def locations(session: BootContext) -> dict[str, str]:
    """Return the block device of each system volume by label. A volume that is a directory has an empty one."""
    if releases.minor(session.entry.version) < releases.VOLUMES:
        labels, promoted = [*_PARTITIONS, "ETCD"], set()
    else:
        labels = [*_PARTITIONS, *_PROMOTABLE]
        promoted = {
            volume.get("name") for volume in session.settings.kind("VolumeConfig") if volume.get("provisioning")
        }
    return {
        label: f"/dev/sda{number}" if label in _PARTITIONS or label in promoted else ""
        for number, label in enumerate(labels, _FIRST_PARTITION)
    }


def _volume_statuses(session: BootContext) -> Iterator[Item]:
    for label, location in locations(session).items() if session.machine.disk.installed else ():
        size = session.hardware.disks[0].size if label == "EPHEMERAL" else 0  # it takes nearly all of the disk
        spec = VolumeStatusSpec(location=location, size=size)
        yield Item(label, spec.SerializeToString(), json.dumps({"location": location, "size": size}))


VOLUME_STATUS = ResourceType(
    "VolumeStatuses.block.talos.dev", "runtime", (), _volume_statuses, columns=(("Location", "{.location}"),)
)
