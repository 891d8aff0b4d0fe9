"""``rollout.timeout`` ends every wait, the provider's too."""

import re

import pytest

from tests.e2e.support.rehearsal import Rehearsal

pytestmark = [pytest.mark.stack, pytest.mark.exhaustive]

WORKER, PLANE = "lab-worker-02", "lab-controlplane-02"
SHORT, LONG = 8, 600
LIVE = "machine:\n  sysctls:\n    vm.max_map_count: '{number}'\n"
REBOOTS = "machine:\n  env:\n    CHANGE: '{number}'\n"


def waits(rehearsal: Rehearsal, seconds: int) -> None:
    """Have each wait end after that time."""
    rehearsal.topology["rollout"] = {"timeout": seconds}
    rehearsal.save()


def test_a_machine_that_cannot_be_changed_is_given_up_in_time_and_changed_later(rehearsal: Rehearsal) -> None:
    waits(rehearsal, SHORT)
    rehearsal.start()
    rehearsal.fault(WORKER, "refuse")
    output = rehearsal.up(fails=True)
    assert re.search(rf"{WORKER} \(127[0-9.]+\): waited \d+ s for its machine API to answer", output), output
    rehearsal.clear(WORKER, "refuse")
    waits(rehearsal, LONG)
    rehearsal.up()
    waits(rehearsal, SHORT)
    rehearsal.fault(WORKER, "full-disk")
    rehearsal.patch("all/90-change.yaml", LIVE.format(number=262144))
    assert "no space left on device" in rehearsal.up(fails=True)
    waits(rehearsal, LONG)
    rehearsal.clear(WORKER, "full-disk")
    rehearsal.fault(PLANE, "drop", every=2)
    rehearsal.up()
    waits(rehearsal, SHORT)
    assert rehearsal.steps() == {}, "another timeout alone changes no resource"
    rehearsal.clear(PLANE, "drop")
    rehearsal.fault(PLANE, "clock-skew")
    rehearsal.patch("all/90-change.yaml", REBOOTS.format(number=2))
    output = rehearsal.up(fails=True)
    told = rf"{PLANE} .*it is valid from 20.* UTC on, and it is 20.* UTC here; fix its time: "
    assert re.search(told, output), output
    assert rehearsal.journal("violation") == []
