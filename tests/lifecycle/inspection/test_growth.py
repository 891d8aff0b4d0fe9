"""Which volumes a reboot makes larger, and when the plan has that reboot."""

from dataclasses import replace

import pytest

from talos_stacks.clients.talos.hardware import Content, VolumeStatus
from talos_stacks.core import tokens
from talos_stacks.lifecycle.inspection.disks import find_room
from talos_stacks.lifecycle.rollout.changes import NodeState, compare_cluster
from talos_stacks.lifecycle.rollout.plan import UpdateFacts, plan_rollout
from talos_stacks.machineconfig.disk_settings import VolumeSettings
from talos_stacks.state import StateIndex
from talos_stacks.state.update_records import BEGUN, FINISHED, BegunUpdate, begun_output, finished_output
from tests.components.rollout.support import lab_topology

GIB = 2**30
VOLUME = VolumeSettings("EPHEMERAL", True, "system_disk", GIB, 0, True, True, "xfs", ())


@pytest.mark.parametrize(
    ("settings", "number", "other", "grown"),
    [
        pytest.param({}, 2, 1, 62, id="last"),
        pytest.param({"size_limit": "40GiB"}, 2, 1, 40, id="below its limit"),
        pytest.param({"size_limit": "30GiB"}, 2, 1, None, id="at its limit"),
        pytest.param({"size_limit": "40%"}, 2, 1, None, id="above its share"),
        pytest.param({"grows": False}, 2, 1, None, id="fixed"),
        pytest.param({}, 1, 2, None, id="partition behind"),
        pytest.param({}, 3, 1, None, id="gap in front"),
    ],
)
def test_only_a_last_partition_below_its_limit_grows(settings, number, other, grown):
    status = VolumeStatus(
        phase=VolumeStatus.READY, location=f"/dev/sda{number}", parent_location="/dev/sda", size=30 * GIB
    )
    contents = [
        Content(dev_path="/dev/sda", size=64 * GIB),
        Content(dev_path=status.location, parent_dev_path="/dev/sda", size=status.size),
        Content(dev_path=f"/dev/sda{other}", parent_dev_path="/dev/sda", size=2 * GIB),
    ]
    room = find_room(replace(VOLUME, **settings), status, contents)
    assert (room.grown_size // GIB if room.can_grow else None) == grown


@pytest.mark.parametrize("has_offsets", [True, False], ids=["Talos 1.12", "Talos 1.11"])
@pytest.mark.parametrize(("disk", "can_grow"), [(12, False), (13, True), (16, True)])
def test_gap_of_a_dual_boot_image_neither_hides_room_nor_counts_as_room(has_offsets, disk, can_grow):
    """Talos 1.14 reported these partitions in a Proxmox VE VM with OVMF and a disk of 12 GiB."""
    partitions = [
        (1, "EFI", 1048576, 2203058176),
        (2, "STATE", 2204106752, 104857600),
        (4, "META", 4302307328, 1048576),
        (5, "EPHEMERAL", 4303355904, 8580497408),
    ]
    contents = [Content(dev_path="/dev/sda", size=disk * GIB)]
    for number, label, offset, size in partitions:
        place = {"dev_path": f"/dev/sda{number}", "parent_dev_path": "/dev/sda", "offset": offset if has_offsets else 0}
        contents.append(Content(partition_label=label, size=size, **place))
    status = VolumeStatus(phase=VolumeStatus.READY, location="/dev/sda5", parent_location="/dev/sda", size=8580497408)
    assert find_room(VOLUME, status, contents).can_grow is can_grow


@pytest.mark.parametrize(
    ("version", "facts", "outages"),
    [
        pytest.param("v1.13.9", {}, (1, 1), id="alone"),
        pytest.param("v1.13.10", {}, (1, 1), id="with an upgrade"),
        pytest.param("v1.13.9", {"machines": {"a": True}}, (1, 1), id="with a restart"),
        pytest.param("v1.13.9", {"is_partial": True}, (0, 0), id="not targeted"),
    ],
)
def test_larger_disk_shares_the_reboot_of_another_step(version, facts, outages):
    old = NodeState("10.0.0.1", ("v1.13.9", "id"))
    cluster = compare_cluster({"a": old}, {"a": replace(old, talos=(version, "id"))}, lab_topology())
    steps = plan_rollout(cluster, UpdateFacts(growing={"a"}, **facts)).steps.get("a", ())
    assert (sum(step.drains for step in steps), sum(step.reboots for step in steps)) == outages


@pytest.mark.parametrize(("finished", "growing"), [("earlier", ("a",)), ("last", ())])
def test_unfinished_update_remembers_the_growing_nodes(finished, growing):
    cluster = f"urn:pulumi:s::p::{tokens.CLUSTER}::c"
    state = [
        {"urn": cluster, "type": tokens.CLUSTER, "outputs": {FINISHED: finished_output(finished, ())}},
        {
            "urn": f"urn:pulumi:s::p::{tokens.CLUSTER}${tokens.MACHINE_SECRETS}::c",
            "type": tokens.MACHINE_SECRETS,
            "parent": cluster,
            "outputs": {BEGUN: begun_output("last", (), ["a"])},
        },
    ]
    assert BegunUpdate.of(StateIndex(state)).growing == growing
