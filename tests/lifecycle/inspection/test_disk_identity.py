"""Which disks a wipe can choose from, how it recognizes them, and what its question says that they hold."""

from dataclasses import replace
from types import SimpleNamespace
from unittest.mock import AsyncMock

import pytest

from talos_stacks.clients.talos.hardware import Content
from talos_stacks.clients.talos.models import Disk
from talos_stacks.core.errors import OperationError
from talos_stacks.lifecycle.inspection import disk_identity
from talos_stacks.lifecycle.inspection.disk_identity import DataDisks
from talos_stacks.lifecycle.node.wipe import make_plan

DISK = Disk("/dev/sdb", 1 << 30, "", "", "", "/slot1", system_disk=False, readonly=False)
BLANK, TABLE = Content(dev_path="/dev/sdb"), Content(dev_path="/dev/sdb", name="gpt")


def partition(**fields):
    return Content(dev_path="/dev/sdb1", parent_dev_path="/dev/sdb", **fields)


def holding(*contents, disk=DISK, boot="1"):
    return DataDisks([disk], [*contents, Content(dev_path="/dev/sdc", name="zfs")], boot)


def plan_for(disks, name="/dev/sdb"):
    return make_plan("w1", [name], disks, {})


@pytest.mark.parametrize("name", ["/dev/sda", "/dev/sr0", ""])
async def test_system_disk_read_only_disk_and_empty_name_are_rejected(name, monkeypatch):
    system = replace(DISK, device_name="/dev/sda", system_disk=True)
    drive = replace(DISK, device_name="/dev/sr0", readonly=True)
    client = SimpleNamespace(boot_id=AsyncMock(return_value="1"), disks=AsyncMock(return_value=[system, DISK, drive]))
    monkeypatch.setattr(disk_identity, "read_contents", AsyncMock(return_value=[BLANK]))
    disks = await DataDisks.read(client)
    with pytest.raises(OperationError):
        plan_for(disks, name)
    assert plan_for(disks).locate(disks) == ("/dev/sdb",)


@pytest.mark.parametrize("disk", [replace(DISK, serial="S1"), replace(DISK, wwid="naa.5")])
def test_disk_with_an_identifier_is_followed_to_another_slot(disk):
    moved = holding(BLANK, disk=replace(disk, bus_path="/slot2"), boot="2")
    assert plan_for(holding(BLANK, disk=disk)).locate(moved) == ("/dev/sdb",)


def test_only_disk_without_an_identifier_is_not_mistaken_for_one_in_another_slot():
    with pytest.raises(OperationError):
        plan_for(holding(BLANK)).locate(holding(BLANK, disk=replace(DISK, bus_path="/slot2"), boot="2"))


@pytest.mark.parametrize("new", [partition(name="swap"), partition(), partition(partition_uuid="new")])
def test_partition_that_appears_after_the_question_is_not_wiped(new):
    with pytest.raises(OperationError):
        plan_for(holding(TABLE)).locate(holding(TABLE, new))


@pytest.mark.parametrize(
    ("contents", "expected"),
    [
        ([TABLE], ["gpt"]),
        ([TABLE, partition(name="xfs", partition_label="u-local", label="photos")], ["xfs", "u-local"]),
        ([TABLE, partition(name="xfs", label="photos")], ["xfs", "photos"]),
        ([TABLE, partition()], ["partition"]),
        ([BLANK], []),
    ],
)
def test_question_names_what_the_disk_holds(contents, expected):
    text = holding(*contents).describe(DISK)
    assert [fact for fact in ("gpt", "xfs", "zfs", "u-local", "photos", "partition") if fact in text] == expected
    assert DISK.bus_path in text and "serial" not in text


def test_disk_that_talos_has_not_read_is_not_described_as_blank():
    assert holding().describe(DISK) != holding(BLANK).describe(DISK)
