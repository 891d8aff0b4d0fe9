"""The first configuration of a new cluster."""

import re

import pytest

from tests.e2e.support.rehearsal import Rehearsal

pytestmark = pytest.mark.stack

LATE = "lab-controlplane-02"


@pytest.mark.exhaustive
def test_a_first_configuration_that_was_wrong_is_corrected_by_another_run(rehearsal: Rehearsal) -> None:
    planes = [node["name"] for node in rehearsal.topology["nodes"] if node["role"] == "controlplane"]
    rehearsal.topology["rollout"] = {"timeout": 10}
    rehearsal.save()
    rehearsal.start()
    for plane in planes:
        rehearsal.fault(plane, "never-back")
    rehearsal.up(fails=True)
    assert rehearsal.journal("etcd-bootstrap") == []
    for plane in planes:
        rehearsal.clear(plane, "never-back")
        rehearsal.power(plane, "cycle")
    rehearsal.topology["rollout"] = {"timeout": 120}
    rehearsal.save()
    rehearsal.patch("all/90-change.yaml", "machine:\n  sysctls:\n    vm.swappiness: '1'\n")
    rehearsal.up()
    assert len(rehearsal.journal("etcd-bootstrap")) == 1
    assert rehearsal.journal("violation") == []


def test_a_control_plane_that_does_not_answer_holds_up_the_bootstrap_and_no_other_machine(
    rehearsal: Rehearsal,
) -> None:
    """Nobody knows whether it has etcd."""
    rehearsal.topology["rollout"] = {"timeout": 15}
    rehearsal.save()
    rehearsal.start()
    rehearsal.fault(LATE, "refuse")
    output = rehearsal.up(fails=True)
    others = {node["name"] for node in rehearsal.topology["nodes"]} - {LATE}
    assert {entry["machine"] for entry in rehearsal.journal("configuration")} == others
    assert rehearsal.journal("etcd-bootstrap") == []
    told = rf"{LATE} \(127[0-9.]+\): waited \d+ s for it to say whether it has etcd, because a second bootstrap"
    assert re.search(told, output), output
    rehearsal.clear(LATE, "refuse")
    rehearsal.topology["rollout"] = {"timeout": 120}
    rehearsal.save()
    rehearsal.up()
    assert [entry["machine"] for entry in rehearsal.journal("etcd-bootstrap")] == ["lab-controlplane-01"]
    assert rehearsal.journal("violation") == []


def test_staged_mode_on_talos_1_12_applies_the_first_configuration_and_stages_the_next(rehearsal: Rehearsal) -> None:
    rehearsal.topology["nodes"] = rehearsal.topology["nodes"][:1]
    rehearsal.topology["versions"] = {"talos": "v1.12.4", "kubernetes": "v1.35.0", "contract": "v1.12"}
    rehearsal.topology["rollout"] = {"applyMode": "staged"}
    rehearsal.save()
    rehearsal.start()
    rehearsal.up()
    assert rehearsal.steps() == {}
    rehearsal.patch("all/90-change.yaml", "machine:\n  sysctls:\n    vm.swappiness: '1'\n")
    rehearsal.up()
    assert [entry["mode"] for entry in rehearsal.journal("configuration")] == ["NO_REBOOT", "STAGED"]
