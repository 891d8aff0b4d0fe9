"""The first configuration of a new cluster."""

import re

import pytest

from tests.e2e.support.rehearsal import Rehearsal

pytestmark = pytest.mark.stack

UNREACHABLE = "lab-controlplane-02"


@pytest.mark.exhaustive
def test_second_update_corrects_a_bad_first_configuration(rehearsal: Rehearsal) -> None:
    control_planes = [node["name"] for node in rehearsal.topology["nodes"] if node["role"] == "controlplane"]
    rehearsal.topology["rollout"] = {"timeout": 10}
    rehearsal.save()
    rehearsal.start()
    for name in control_planes:
        rehearsal.fault(name, "never-back")
    rehearsal.up(fails=True)
    assert rehearsal.journal("etcd-bootstrap") == []
    for name in control_planes:
        rehearsal.clear(name, "never-back")
        rehearsal.power(name, "cycle")
    rehearsal.topology["rollout"] = {"timeout": 120}
    rehearsal.save()
    rehearsal.patch("all/90-change.yaml", "machine:\n  sysctls:\n    vm.swappiness: '1'\n")
    rehearsal.up()
    assert len(rehearsal.journal("etcd-bootstrap")) == 1
    assert rehearsal.journal("violation") == []


def test_unreachable_control_plane_blocks_only_the_bootstrap(rehearsal: Rehearsal) -> None:
    """It might already have etcd data, and then a bootstrap would create a second cluster."""
    rehearsal.topology["rollout"] = {"timeout": 15}
    rehearsal.save()
    rehearsal.start()
    rehearsal.fault(UNREACHABLE, "refuse")
    output = rehearsal.up(fails=True)
    others = {node["name"] for node in rehearsal.topology["nodes"]} - {UNREACHABLE}
    assert {entry["machine"] for entry in rehearsal.journal("configuration")} == others
    assert rehearsal.journal("etcd-bootstrap") == []
    message = (
        rf"{UNREACHABLE} \(127[0-9.]+\): waited \d+ s for the node to report its etcd state, since a second bootstrap"
    )
    assert re.search(message, output), output
    rehearsal.clear(UNREACHABLE, "refuse")
    rehearsal.topology["rollout"] = {"timeout": 120}
    rehearsal.save()
    rehearsal.up()
    assert [entry["machine"] for entry in rehearsal.journal("etcd-bootstrap")] == ["lab-controlplane-01"]
    assert rehearsal.journal("violation") == []


def test_staged_mode_on_talos_1_12_applies_first_config_and_stages_next(rehearsal: Rehearsal) -> None:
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
