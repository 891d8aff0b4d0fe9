"""``rollout.timeout`` limits every wait, including the provider's."""

import re

import pytest

from tests.e2e.support.rehearsal import Rehearsal

pytestmark = [pytest.mark.stack, pytest.mark.exhaustive]

WORKER, CONTROL_PLANE = "lab-worker-02", "lab-controlplane-02"
SHORT, LONG = 8, 600
LIVE_PATCH = "machine:\n  sysctls:\n    vm.max_map_count: '{number}'\n"
REBOOT_PATCH = "machine:\n  env:\n    CHANGE: '{number}'\n"


def set_timeout(rehearsal: Rehearsal, seconds: int) -> None:
    rehearsal.topology["rollout"] = {"timeout": seconds}
    rehearsal.save()


def test_blocked_node_times_out_and_is_changed_by_a_later_update(rehearsal: Rehearsal) -> None:
    set_timeout(rehearsal, SHORT)
    rehearsal.start()
    rehearsal.fault(WORKER, "refuse")
    output = rehearsal.up(fails=True)
    assert re.search(rf"{WORKER} \(127[0-9.]+\): waited \d+ s for the Talos API to respond", output), output
    rehearsal.clear(WORKER, "refuse")
    set_timeout(rehearsal, LONG)
    rehearsal.up()
    set_timeout(rehearsal, SHORT)
    rehearsal.fault(WORKER, "full-disk")
    rehearsal.patch("all/90-change.yaml", LIVE_PATCH.format(number=262144))
    assert "no space left on device" in rehearsal.up(fails=True)
    set_timeout(rehearsal, LONG)
    rehearsal.clear(WORKER, "full-disk")
    rehearsal.fault(CONTROL_PLANE, "drop", every=2)
    rehearsal.up()
    set_timeout(rehearsal, SHORT)
    assert rehearsal.steps() == {}, "changing only the timeout must change no resource"
    rehearsal.clear(CONTROL_PLANE, "drop")
    rehearsal.fault(CONTROL_PLANE, "clock-skew")
    rehearsal.patch("all/90-change.yaml", REBOOT_PATCH.format(number=2))
    output = rehearsal.up(fails=True)
    message = (
        rf"{CONTROL_PLANE} .*the certificate is valid from 20.* UTC, local time is 20.* UTC; fix the node's time: "
    )
    assert re.search(message, output), output
    assert rehearsal.journal("violation") == []


def test_first_update_without_nts_names_a_fix_that_works(rehearsal: Rehearsal) -> None:
    set_timeout(rehearsal, SHORT)
    rehearsal.start()
    for node in rehearsal.topology["nodes"]:
        rehearsal.fault(node["name"], "nts-blocked")
    assert "name NTP servers in network.timeServers" in rehearsal.up(fails=True)
    rehearsal.topology["network"]["timeServers"] = ["time.cloudflare.com"]
    set_timeout(rehearsal, LONG)
    rehearsal.up()
    assert rehearsal.steps() == {} and rehearsal.journal("violation") == []
