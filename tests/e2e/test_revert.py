"""After a failed or killed update, the earlier files restore the earlier cluster."""

import json
from collections.abc import Iterator

import pytest

from talos_stacks.simulator import control
from talos_stacks.simulator.rehearsal.replay import History
from tests.docs.outputs import assert_documented
from tests.e2e.support.killing import Progress, kill_and_recover, kill_when, recover
from tests.e2e.support.rehearsal import Rehearsal
from tests.e2e.support.talos_api import read_machines
from tests.versions import NEXT_KUBERNETES_PATCH, NEXT_TALOS_PATCH

pytestmark = pytest.mark.stack

CONTROL_PLANE, WORKER = "lab-controlplane-01", "lab-worker-01"
PATCH = "all/70-test.yaml"
REBOOTS = "machine: {env: {REVERT_ME: '1'}}\n"


@pytest.fixture(scope="module")
def lab(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Rehearsal]:
    lab = Rehearsal(tmp_path_factory.mktemp("revert"))
    lab.topology["allowSchedulingOnControlPlanes"] = True
    lab.topology["nodes"] = [lab.node(CONTROL_PLANE), lab.node(WORKER)]
    lab.topology["rollout"] = {"timeout": 60, "tryTimeout": 10}
    lab.save()
    with lab.deployed():
        yield lab


def snapshot(lab: Rehearsal) -> str:
    return json.dumps(lab.topology)


def revert(lab: Rehearsal, files: str) -> None:
    lab.topology = json.loads(files)
    (lab.project / "patches" / PATCH).unlink(missing_ok=True)
    lab.write()


def config_of(lab: Rehearsal, name: str) -> str:
    address = lab.node(name)["address"]
    return lab.call(read_machines, lab.talosconfig(), [address])[address]["config"]


def assert_matches_files(lab: Rehearsal) -> None:
    status = json.loads(lab.cli_result("status", "--output", "json").stdout)
    assert (status["todo"], status["findings"]) == ([], [])
    assert lab.journal("violation") == []


def test_reverted_patch_leaves_the_node_that_booted_it_in_the_reboot_of_its_downgrade(lab: Rehearsal) -> None:
    files = snapshot(lab)
    lab.topology["versions"] |= {"talos": NEXT_TALOS_PATCH, "kubernetes": NEXT_KUBERNETES_PATCH}
    lab.patch(PATCH, REBOOTS)
    lab.write()
    lab.fault(WORKER, "installer-fails")
    lab.up(fails=True)
    lab.clear(WORKER, "installer-fails")
    assert "REVERT_ME" in config_of(lab, CONTROL_PLANE)

    revert(lab, files)
    since = len(lab.journal())
    output = lab.cli("up", "--yes")

    assert "REVERT_ME" in output and "Edited on the nodes" not in output and "outside Pulumi" not in output
    assert History(lab.journal(), since).reboots == 1
    assert_matches_files(lab)


def test_node_moves_back_after_a_move_that_was_killed_in_its_reboot(lab: Rehearsal) -> None:
    files = snapshot(lab)
    lab.node(WORKER)["address"] = "127.0.10.121"
    lab.write()
    kill_and_recover(lab, "reboot")

    revert(lab, files)
    output = lab.cli("up", "--yes")

    assert f"{WORKER}: 127.0.10.121 -> 127.0.10.21" in output
    assert_matches_files(lab)


@pytest.mark.exhaustive
@pytest.mark.parametrize(
    ("versions", "patch", "event"),
    [
        ({"talos": NEXT_TALOS_PATCH}, "", "installed"),
        ({"talos": NEXT_TALOS_PATCH}, REBOOTS, "reboot"),
        ({}, REBOOTS, "configuration"),
        ({}, REBOOTS, "reboot"),
        ({"kubernetes": NEXT_KUBERNETES_PATCH}, "", "configuration"),
    ],
)
def test_plain_pulumi_undoes_a_killed_update(lab: Rehearsal, versions: dict, patch: str, event: str) -> None:
    files = snapshot(lab)
    lab.topology["versions"] |= versions
    lab.write()
    if patch:
        lab.patch(PATCH, patch)
    kill_and_recover(lab, event)

    revert(lab, files)
    assert "outside Pulumi" not in lab.up()

    assert_matches_files(lab)
    assert lab.steps() == {}


@pytest.mark.exhaustive
def test_killed_move_back_is_finished(lab: Rehearsal) -> None:
    files = snapshot(lab)
    lab.node(WORKER)["address"] = "127.0.10.121"
    lab.write()
    kill_and_recover(lab, "reboot")
    revert(lab, files)
    kill_and_recover(lab, "reboot")
    assert "has moved from 127.0.10.121" in lab.up()
    assert_matches_files(lab)


@pytest.mark.exhaustive
@pytest.mark.parametrize("is_recorded", [False, True])
def test_killed_rename_is_undone(lab: Rehearsal, is_recorded: bool) -> None:
    files, applied = snapshot(lab), len(lab.journal("configuration"))
    lab.node(WORKER)["name"] = "renamed"
    lab.topology["waivers"] = [{"check": "worker-rename", "reason": "it is drained"}]
    lab.write()

    def is_reached(progress: Progress) -> bool:
        if is_recorded:
            return "ConfigurationApply renamed" in progress.recorded
        return progress.events.count("configuration") > applied

    assert kill_when(lab, is_reached)
    recover(lab)
    revert(lab, files)
    lab.cli("up", "--yes")
    assert f"hostname: {WORKER}" in config_of(lab, WORKER)
    assert_matches_files(lab)


@pytest.mark.exhaustive
def test_saved_plan_undoes_a_killed_update(lab: Rehearsal) -> None:
    files = snapshot(lab)
    lab.patch(PATCH, REBOOTS)
    kill_and_recover(lab, "running")
    revert(lab, files)
    lab.save_plan()
    lab.apply_plan()
    assert_matches_files(lab)


@pytest.mark.exhaustive
def test_node_whose_removal_was_killed_joins_again(lab: Rehearsal) -> None:
    files = snapshot(lab)
    lab.node(WORKER)["retire"] = True
    lab.write()
    kill_and_recover(lab, "maintenance")
    revert(lab, files)
    with lab.confirming(WORKER):
        lab.cli("up", "--yes")
    assert_matches_files(lab)


@pytest.mark.exhaustive
def test_update_names_a_dead_node_and_fails_only_for_one_that_it_took_down(lab: Rehearsal) -> None:
    files = snapshot(lab)
    lab.power(WORKER, "off")
    output = lab.cli("up", "--yes")
    assert "up to date" not in output and f"{WORKER} (127.0.10.21) is unreachable" in output
    lab.power(WORKER, "on")

    lab.topology["rollout"]["timeout"] = 15
    lab.write()
    lab.patch(PATCH.replace("all", "worker"), REBOOTS)
    lab.fault(WORKER, "never-back")
    assert_documented("update-failed", lab.cli("up", "--yes", fails=True))
    (lab.project / "patches" / PATCH.replace("all", "worker")).unlink()
    assert f"{WORKER}: it has not passed its health gate" in lab.up(fails=True)

    control.clear_fault(WORKER, at=lab.run.socket)
    lab.power(WORKER, "cycle")
    revert(lab, files)
    assert_documented("update-after-failure", lab.cli("up", "--yes"))
    assert_matches_files(lab)
