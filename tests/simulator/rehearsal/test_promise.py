"""Which differences between a rollout plan and the journal count as violations."""

import pytest

from talos_stacks.simulator.rehearsal.replay import History
from talos_stacks.simulator.rehearsal.update import broken_promises

JOINED = "registered running kubelet-joined"
REBOOT = "node-cordoned reboot boot running kubelet-joined node-uncordoned "
UPGRADE = [{"node": "w1", "steps": [{"kind": "upgrade", "drains": True, "reboots": True, "erases": False}]}]


def journal(events):
    details = {"machine": "w1", "via": "", "fault": "hangs", "on": True, "role": "worker", "address": "192.0.2.1"}
    return [{"n": n, "at": n, "event": event, **details} for n, event in enumerate(f"{JOINED} {events}".split())]


@pytest.mark.parametrize(
    ("plan", "events", "options", "differences"),
    [
        (UPGRADE, REBOOT, {}, []),
        (UPGRADE, REBOOT * 2, {}, ["2 drains", "2 reboots"]),
        (UPGRADE, REBOOT * 2, {"kills": 1}, []),
        (UPGRADE, "fault " + REBOOT * 2, {}, []),
        (UPGRADE, "reboot boot running", {}, ["0 drains"]),
        (UPGRADE, "", {}, ["0 drains", "0 reboots"]),
        (UPGRADE, "", {"is_finished": False}, []),
        ([], REBOOT, {"is_finished": False, "kills": 1}, ["1 drain", "1 reboot"]),
        ([], "fault node-cordoned reset reboot deleted", {}, ["1 erasure"]),
    ],
)
def test_only_a_fault_or_a_kill_explains_a_difference(plan, events, options, differences):
    found = broken_promises(plan, journal(events), 3, **{"is_finished": True} | options)
    assert [line.removeprefix("w1 had ").partition(",")[0] for line in found] == differences


def test_move_keeps_its_plan_and_is_a_step_of_the_report():
    plan = [{"node": "w1", "steps": [{"kind": "move", "drains": True, "reboots": True, "erases": False}]}]
    entries = journal(REBOOT.replace("boot running", "boot moved running"))
    assert list(broken_promises(plan, entries, 3, is_finished=True)) == []
    assert "moved to 192.0.2.1" in History(entries, 3).machines["w1"].steps
