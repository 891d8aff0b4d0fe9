"""A change to every node updates control planes one at a time, whatever goes wrong.

The tests run in order on one cluster.
"""

import os
import re
import signal
from collections.abc import Iterator

import pytest

from tests.e2e.support.killing import background_up, orphaned_processes, read_progress, up_log
from tests.e2e.support.patches import node_label
from tests.e2e.support.rehearsal import LONGEST_RUN, Json, Rehearsal
from tests.waiting import eventually

pytestmark = pytest.mark.stack

CONTROL_PLANES = ["lab-controlplane-01", "lab-controlplane-02", "lab-controlplane-03"]
# Talos applies the environment of its services only at boot.
REBOOTS_EVERY_NODE = "machine:\n  env:\n    CHANGE: '{number}'\n"


@pytest.fixture(autouse=True)
def no_violation(cluster: Rehearsal) -> Iterator[None]:
    yield
    assert cluster.journal("violation") == []


def roll_out_reboot(rehearsal: Rehearsal, number: int, *, fails: bool = False) -> tuple[str, list[Json]]:
    """Roll out a change that reboots every node. Return the update's output and its journal entries."""
    before = len(rehearsal.journal())
    rehearsal.patch("all/90-change.yaml", REBOOTS_EVERY_NODE.format(number=number))
    return rehearsal.up(fails=fails), rehearsal.journal()[before:]


def control_plane_order(entries: list[Json]) -> list[str]:
    """Return the control planes in the order of their changes. Fails if one changes while another's etcd is down.

    A config that needs a reboot is applied twice: it is staged before the reboot, and applied after it.
    """
    order: list[str] = []
    down: set[str] = set()
    for entry in entries:
        machine = entry["machine"]
        if machine not in CONTROL_PLANES:
            continue
        if entry["event"] == "configuration":
            # The apply after a reboot can come before the node's own etcd is back.
            assert not down - {machine}, f"{machine} was changed while {down} was down"
            order += [machine] if machine not in order else []
        elif entry["event"] == "etcd-down":
            down.add(machine)
        elif entry["event"] == "etcd-up":
            down.discard(machine)
    return order


def test_control_planes_change_one_at_a_time_and_workers_last(cluster: Rehearsal) -> None:
    _, entries = roll_out_reboot(cluster, 1)
    order = control_plane_order(entries)
    assert sorted(order) == CONTROL_PLANES
    configured = list(dict.fromkeys(entry["machine"] for entry in entries if entry["event"] == "configuration"))
    assert set(configured[:3]) == set(CONTROL_PLANES)
    assert len(configured) == 5


@pytest.mark.exhaustive
def test_ctrl_c_leaves_other_nodes_unchanged_and_next_update_resumes(cluster: Rehearsal) -> None:
    before = len(cluster.journal("configuration"))
    cluster.patch("all/90-change.yaml", REBOOTS_EVERY_NODE.format(number=3))
    for name in CONTROL_PLANES:
        cluster.fault(name, "never-back")  # No second control plane can change before the interrupt.
    with background_up(cluster) as up:
        eventually(lambda: len(cluster.journal("configuration")) > before, what="the first change")
        os.killpg(up.pid, signal.SIGINT)
        for name in CONTROL_PLANES:
            cluster.clear(name, "never-back")
        assert up.wait(LONGEST_RUN) != 0
    output = up_log(cluster).read_text()
    assert "Traceback" not in output and "the update was interrupted" in output, output
    assert len({entry["machine"] for entry in cluster.journal("configuration")[before:]}) == 1
    eventually(lambda: not orphaned_processes(cluster), what="the exit of the update's processes")
    assert not read_progress(cluster).pending
    cluster.up()
    assert len({entry["machine"] for entry in cluster.journal("configuration")[before:]}) == 5
    assert cluster.steps() == {}


def test_unhealthy_worker_goes_first_even_with_parallel_1(cluster: Rehearsal) -> None:
    """A healthy worker that waited for it in a hook would occupy Pulumi's only slot."""
    unhealthy, before = "lab-worker-02", len(cluster.journal("configuration"))
    cluster.fault(unhealthy, "clock-skew", seconds=30)
    cluster.patch("worker/91-label.yaml", node_label("repaired", "yes"))
    with background_up(cluster, "--parallel", "1") as up:
        try:
            eventually(lambda: len(cluster.journal("configuration")) > before, what="a first change")
        finally:
            cluster.clear(unhealthy, "clock-skew")
        assert up.wait(LONGEST_RUN) == 0, up_log(cluster).read_text()
    assert [entry["machine"] for entry in cluster.journal("configuration")[before:]] == [unhealthy, "lab-worker-01"]


@pytest.mark.exhaustive
def test_rollout_tolerates_slow_reboot_and_dropped_calls(
    cluster: Rehearsal,
) -> None:
    cluster.fault(CONTROL_PLANES[1], "reboot-late", seconds=500)
    cluster.fault(CONTROL_PLANES[0], "drop", every=3)
    _, entries = roll_out_reboot(cluster, 2)
    cluster.clear(CONTROL_PLANES[1], "reboot-late")
    cluster.clear(CONTROL_PLANES[0], "drop")
    assert sorted(control_plane_order(entries)) == CONTROL_PLANES


@pytest.mark.exhaustive
def test_slow_control_planes_still_go_before_workers(cluster: Rehearsal) -> None:
    before = len(cluster.journal("configuration"))
    for name in CONTROL_PLANES:
        cluster.fault(name, "delay", seconds=150)  # 1.5 s of real time
    cluster.patch("all/92-maps.yaml", "machine:\n  sysctls:\n    vm.max_map_count: '262144'\n")
    with background_up(cluster) as up:
        try:
            eventually(lambda: len(cluster.journal("configuration")) > before, within=600, what="a first change")
        finally:
            for name in CONTROL_PLANES:
                cluster.clear(name, "delay")
        assert up.wait(LONGEST_RUN) == 0, up_log(cluster).read_text()
    assert sorted(entry["machine"] for entry in cluster.journal("configuration")[before:][:3]) == CONTROL_PLANES


def test_control_plane_that_never_returns_stops_this_and_next_update(cluster: Rehearsal) -> None:
    cluster.topology["rollout"] = {"timeout": 8}
    cluster.save()
    for name in CONTROL_PLANES:
        cluster.fault(name, "never-back")
    output, entries = roll_out_reboot(cluster, 4, fails=True)
    changed = [entry["machine"] for entry in entries if entry["event"] == "configuration"]
    assert len(changed) == 1, "the other nodes must stay unchanged"
    lost = changed[0]
    message = rf"{lost} \(127[0-9.]+\): waited \d+ s for the node to come back from its reboot; last seen: "
    assert re.search(message, output), output
    assert "check the node's console" in output

    output, entries = roll_out_reboot(cluster, 4, fails=True)
    assert [entry for entry in entries if entry["event"] == "configuration"] == []
    assert lost in output

    for name in CONTROL_PLANES:
        cluster.clear(name, "never-back")
    cluster.power(lost, "cycle")
    cluster.topology["rollout"] = {"timeout": 120}
    cluster.save()
    _, entries = roll_out_reboot(cluster, 4)
    assert sorted({lost, *control_plane_order(entries)}) == CONTROL_PLANES
