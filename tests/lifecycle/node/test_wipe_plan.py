"""Which disks the names in a `wipe` command mean, before and after a run that did not finish."""

import json
import time
from dataclasses import replace

import pytest

from talos_stacks.clients.talos.hardware import Content
from talos_stacks.clients.talos.models import Disk
from talos_stacks.core.errors import OperationError
from talos_stacks.lifecycle.inspection.disk_identity import DataDisks
from talos_stacks.lifecycle.node.annotations import COMMAND, CommandMarker, command_annotation
from talos_stacks.lifecycle.node.wipe import make_plan

WEEK = 7 * 24 * 3600


def disk(serial="", wwid="", bus_path="/virtual"):
    return Disk("", 1 << 30, "", serial, wwid, bus_path, system_disk=False, readonly=False)


A, B, C = disk("A", "naa.a", "/0"), disk("B", "naa.b", "/1"), disk("C", "naa.c", "/2")
PAIRS = {
    "serial": (A, B, "A"),
    "wwid": (disk(wwid="naa.a"), disk(wwid="naa.b"), "naa.a"),
    "same serial": (disk("S", "nvme.1"), disk("S", "nvme.2"), "nvme.1"),
    "same serial and wwid": (disk("S", "W", "/0"), disk("S", "W", "/1"), "/0"),
    "bus path": (disk(bus_path="/0"), disk(bus_path="/1"), "/0"),
}


def boot(name, **devices):
    """Return a boot in which each device is a disk with the UUID of its filesystem, which is empty without one."""
    disks = [replace(it, device_name=f"/dev/{device}") for device, (it, _) in devices.items()]
    contents = [
        Content(dev_path=f"/dev/{device}", name="xfs" if uuid else "", uuid=uuid)
        for device, (_, uuid) in devices.items()
    ]
    return DataDisks(disks, contents, name)


def left_by(plan, age=0):
    marker = CommandMarker(plan.command, plan.observed.boot, time.time() - age, was_ready=True, was_serving=True)
    return command_annotation(marker, plan.record(is_finished=False))


FIRST = boot("1", sdb=(A, "a"), sdc=(B, "b"), sdd=(C, "c"))
SWAPPED = boot("2", sdb=(B, "b"), sdc=(A, ""), sdd=(C, "c"))
FAILED = make_plan("w1", ["/dev/sdb"], FIRST, {})


@pytest.mark.parametrize(("first", "second", "stable_name"), PAIRS.values(), ids=PAIRS)
def test_disk_is_followed_to_its_new_name_and_never_mistaken_for_its_neighbor(first, second, stable_name):
    plan = make_plan("w1", ["/dev/sdb"], boot("1", sdb=(first, "a"), sdc=(second, "b")), {})
    assert plan.stable_names == [stable_name]
    assert plan.locate(boot("2", sdb=(second, "b"), sdc=(first, "a"))) == ("/dev/sdc",)
    with pytest.raises(OperationError, match=r"nothing was wiped, because /dev/sdb \(.*\) is gone"):
        plan.locate(boot("2", sdb=(second, "b")))
    for name in ("/dev/sdb", "/dev/sdc", stable_name):
        assert make_plan("w1", [name], boot("2", sdb=(second, "b"), sdc=(first, "")), left_by(plan)).resumed


def test_virtio_scsi_disk_is_followed_to_another_host_number():
    def in_slot(slot, host):
        return disk(bus_path=f"/pci0000:00/0000:00:05.0/virtio{host}/host{host}/target{host}:0:0/{host}:0:0:{slot}")

    plan = make_plan("w1", ["/dev/sdb"], boot("1", sdb=(in_slot(1, 0), "a"), sdc=(in_slot(2, 0), "b")), {})
    assert plan.locate(boot("2", sdb=(in_slot(2, 6), "b"), sdc=(in_slot(1, 6), "a"))) == ("/dev/sdc",)


def test_disks_that_report_the_same_are_told_apart_only_until_the_next_boot():
    observed = boot("1", sdb=(disk(), "a"), sdc=(disk(), "b"))
    plan = make_plan("w1", ["/dev/sdc"], observed, {})
    assert plan.locate(observed) == ("/dev/sdc",)
    with pytest.raises(OperationError, match="could be any of /dev/sdb and /dev/sdc"):
        plan.locate(replace(observed, boot="2"))
    with pytest.raises(OperationError, match=f"kubectl annotate node w1 {COMMAND}-"):
        make_plan("w1", ["/dev/sdc"], replace(observed, boot="2"), left_by(plan))
    assert make_plan("w1", ["/dev/sdc"], boot("2", sdb=(disk(), ""), sdc=(disk(), "a")), left_by(plan)).resumed


def test_data_that_the_question_did_not_show_is_not_wiped():
    with pytest.raises(OperationError, match="holds xfs, which is not what it held at the start"):
        FAILED.locate(boot("1", sdb=(A, "new")))


def test_all_unclear_names_are_rejected_together_and_two_names_of_a_disk_count_once():
    with pytest.raises(OperationError, match=r"S could be any of .*not a writable data disk: /dev/sda; its data"):
        make_plan("w1", ["S", "/dev/sda"], boot("1", sdb=(disk("S", "1"), ""), sdc=(disk("S", "2"), "")), {})
    assert make_plan("w1", ["A", "/dev/sdb", "naa.a", "/0"], FIRST, {}).locate(FIRST) == ("/dev/sdb",)


@pytest.mark.parametrize(("uuid", "is_wiped"), [("", True), ("recreated", True), ("a", False)])
def test_repetition_wipes_the_same_disk_only_if_its_data_is_still_there(uuid, is_wiped):
    observed = boot("2", sdb=(B, "b"), sdc=(A, uuid))
    plan = make_plan("w1", ["/dev/sdb"], observed, left_by(FAILED))
    assert (bool(plan.resumed), [it.serial for it in plan.disks]) == (is_wiped, ["A"])


def test_disk_that_talos_has_not_read_does_not_count_as_wiped():
    assert not make_plan("w1", ["A"], replace(SWAPPED, contents=()), left_by(FAILED)).resumed


@pytest.mark.parametrize(("names", "age"), [(["/dev/sdb"], WEEK), (["/dev/sdb", "/dev/sdd"], 0)])
def test_new_wipe_rejects_a_name_that_meant_another_disk_and_accepts_a_serial(names, age):
    annotations = left_by(FAILED, age)
    with pytest.raises(OperationError, match=r"/dev/sdb was the disk with serial A, WWID naa.a, which is now /dev/sdc"):
        make_plan("w1", names, SWAPPED, annotations)
    plan = make_plan("w1", ["B"], SWAPPED, annotations)
    assert plan.locate(SWAPPED) == ("/dev/sdb",) and plan.record(is_finished=True) == []


def test_same_disk_is_wiped_again_a_week_later():
    observed = boot("2", sdb=(A, "new"), sdc=(B, "b"))
    plan = make_plan("w1", ["/dev/sdb"], observed, left_by(FAILED, WEEK))
    assert not plan.resumed and plan.locate(observed) == ("/dev/sdb",)


def test_wipe_of_another_disk_keeps_the_meaning_of_a_name():
    other = make_plan("w1", ["/dev/sdd"], SWAPPED, left_by(FAILED))
    with pytest.raises(OperationError, match="which is now /dev/sdc"):
        make_plan("w1", ["/dev/sdb"], SWAPPED, command_annotation(None, other.record(is_finished=True)))


def test_without_a_node_a_device_name_is_accepted_only_for_the_only_data_disk():
    with pytest.raises(OperationError, match=r"repeat the command with these names: A$"):
        FAILED.require_stable_names("its Node cannot be read")
    make_plan("w1", ["A", "naa.b"], FIRST, {}).require_stable_names("")
    make_plan("w1", ["/dev/sdb"], boot("1", sdb=(A, "a")), {}).require_stable_names("")


def test_marker_without_disks_resumes_after_the_reboot_and_wipes_before_it():
    marker = {"command": "wipe w1 /dev/sdb", "boot": "1", "at": time.time(), "was_ready": True, "was_serving": True}
    annotations = {COMMAND: json.dumps(marker)}
    assert make_plan("w1", ["/dev/sdb"], FIRST, annotations).locate(FIRST) == ("/dev/sdb",)
    plan = make_plan("w1", ["/dev/sdb"], SWAPPED, annotations)
    assert plan.resumed and not plan.targets
    assert plan.command == marker["command"]


def test_disk_that_is_gone_does_not_count_as_wiped():
    with pytest.raises(OperationError, match="serial A"):
        make_plan("w1", ["/dev/sdb"], boot("2", sdb=(B, "b")), left_by(FAILED))


def test_finished_wipe_forgets_the_earlier_name_of_its_disk():
    assert make_plan("w1", ["A"], SWAPPED, left_by(FAILED)).record(is_finished=True) == []


def test_last_of_two_unfinished_wipes_is_resumed():
    other = make_plan("w1", ["/dev/sdd"], FIRST, left_by(FAILED))
    assert make_plan("w1", ["/dev/sdd"], boot("2", sdb=(A, "a"), sdd=(C, "")), left_by(other)).resumed


def test_disk_without_an_identifier_has_only_its_device_name():
    plan = make_plan("w1", ["/dev/sdc"], boot("1", sdb=(disk(), "a"), sdc=(disk(), "b")), {})
    plan.require_stable_names("")
    wiped = boot("2", sdb=(disk(), "a"), sdc=(disk(), ""))
    assert make_plan("w1", ["/dev/sdc"], wiped, left_by(plan)).stable_names == ["/dev/sdc"]
    with pytest.raises(OperationError, match="/virtual"):
        make_plan("w1", ["/virtual"], wiped, left_by(plan))


@pytest.mark.parametrize("entry", [{"name": "/dev/sdb"}, "/dev/sdb"])
def test_damaged_record_of_an_earlier_wipe_is_ignored(entry):
    plan = make_plan("w1", ["A"], FIRST, command_annotation(None, [entry]))
    assert plan.locate(FIRST) == ("/dev/sdb",) and plan.record(is_finished=True) == []


def test_node_without_a_data_disk_has_nothing_to_wipe():
    with pytest.raises(OperationError, match=r"not a writable data disk: /dev/sdb; it has none$"):
        make_plan("w1", ["/dev/sdb"], boot("1"), {})
