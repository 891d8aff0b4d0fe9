"""Whether a new config can harm a user volume, by what its node reports."""

import pytest

from talos_stacks.clients.talos.hardware import Content, Disk, Hardware, VolumeStatus
from talos_stacks.lifecycle.inspection.disks import is_harmless
from talos_stacks.machinery.sections import parse_shared
from tests.documents import document

DISKS = (Disk(dev_path="/dev/sdb", serial="B", size=1), Disk(dev_path="/dev/sdc", serial="C", size=1))
PARTITION = VolumeStatus(phase="READY", filesystem="XFS", location="/dev/sdb1", parent_location="/dev/sdb")
WHOLE_DISK = VolumeStatus(phase="READY", filesystem="XFS", location="/dev/sdb")
DIRECTORY = VolumeStatus(phase="READY")


def on_disk(serial):
    return {"volumeType": "disk", "provisioning": {"diskSelector": {"match": f'disk.serial == "{serial}"'}}}


@pytest.mark.parametrize(
    ("status", "values", "label", "expected"),
    [
        (PARTITION, {}, "u-data", True),
        (PARTITION, {"filesystem": {"type": "ext4"}}, "u-data", False),
        (PARTITION, {"volumeType": "directory"}, "u-data", False),
        (VolumeStatus(phase="FAILED"), {"filesystem": {"type": "ext4"}}, "", True),
        (VolumeStatus(phase="LOCATED"), {}, "u-data", False),
        (WHOLE_DISK, on_disk("B"), "", True),
        (WHOLE_DISK, on_disk("C"), "", False),
        (DIRECTORY, {"volumeType": "directory"}, "", True),
        (DIRECTORY, {}, "", False),
        (DIRECTORY, {}, "u-data", True),
    ],
)
def test_only_the_present_layout_or_a_broken_volume_is_harmless(status, values, label, expected):
    config = parse_shared(document("UserVolumeConfig", name="data", **values))
    machine = Hardware(DISKS, "/dev/sda", (Content(partition_label=label),), {})
    assert is_harmless(config, "data", {"u-data": status}, machine) is expected
