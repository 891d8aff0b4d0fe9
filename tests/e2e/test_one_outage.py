"""An update takes each node down once, as its preview has promised, and leaves a held node alone."""

import json

import pytest

from talos_stacks.simulator.rehearsal.replay import History
from tests.documents import document
from tests.e2e.support.patches import inline_manifest
from tests.e2e.support.rehearsal import Rehearsal, next_patch
from tests.simulator.machine.patches import joined
from tests.versions import NEXT_KUBERNETES_PATCH, NEXT_TALOS_PATCH

pytestmark = [pytest.mark.stack, pytest.mark.exhaustive]

ENVIRONMENT = "apiVersion: v1alpha1\nkind: EnvironmentConfig\nvariables: {SITE: north}\n"
DEAD, HEALTHY = "lab-worker-01", "lab-worker-02"


def update(lab: Rehearsal, *arguments: str) -> History:
    lab.save()
    plan, since = lab.plan(), len(lab.journal())
    lab.up(*arguments)
    lab.assert_kept(plan, since)
    assert lab.journal("violation") == []
    return History(lab.journal(), since)


def test_upgrades_and_config_take_one_reboot_and_a_held_node_catches_up(rehearsal: Rehearsal) -> None:
    rehearsal.topology["rollout"] = {"timeout": 120}
    rehearsal.node(DEAD)["hold"] = True  # as in the base of a rehearsal
    rehearsal.save()
    rehearsal.start()
    rehearsal.up()
    before = rehearsal.configurations()[DEAD]
    rehearsal.power(DEAD, "off")
    rehearsal.topology["versions"]["talos"] = NEXT_TALOS_PATCH
    rehearsal.patch("all/70-test.yaml", ENVIRONMENT)
    history = update(rehearsal)
    assert (history.drains, history.reboots) == (4, 4)
    assert sum(entry["event"] == "vip-released" for entry in history.events) == 1
    assert rehearsal.configurations()[DEAD] == before
    notes = json.loads(rehearsal.cli_result("status", "--output", "json").stdout)["notes"]
    pending = f"install {NEXT_TALOS_PATCH} and update its machine config"
    assert f"{DEAD} is held; when the hold ends, `up` will {pending}" in notes

    rehearsal.power(DEAD, "on")
    assert rehearsal.cli("preview", "--refresh").startswith(f"Held: {DEAD}, which misses a Talos upgrade and a config")
    del rehearsal.node(DEAD)["hold"]
    history = update(rehearsal)
    assert (history.drains, history.reboots) == (1, 1)
    assert rehearsal.cli("preview", "--refresh").endswith("no changes in lab\n")


def test_partial_update_runs_what_it_has_shown_and_leaves_the_rest(rehearsal: Rehearsal) -> None:
    names = ["lab-controlplane-01", "lab-worker-01", "lab-worker-02"]
    rehearsal.topology["nodes"] = [rehearsal.node(name) for name in names]
    rehearsal.save()
    rehearsal.start()
    assert [entry["node"] for entry in rehearsal.plan()] == names
    rehearsal.up()
    rehearsal.topology["versions"]["talos"] = NEXT_TALOS_PATCH
    rehearsal.save()
    rehearsal.patch("all/70-test.yaml", ENVIRONMENT)
    since = len(rehearsal.journal())
    output = rehearsal.cli("up", "--yes", f"-t**:Release::{HEALTHY}", f"-t**:ConfigurationApply::{HEALTHY}")
    assert f"Drained twice and rebooted twice: {HEALTHY}\n" in output
    assert rehearsal.machines_with("reboot", since) == [HEALTHY, HEALTHY]
    assert History(rehearsal.journal(), since).drains == 2
    history = update(rehearsal)
    assert (history.drains, history.reboots) == (2, 2)


def test_resize_and_both_upgrades_take_one_drain_and_spare_a_held_vm(tmp_path) -> None:
    with Rehearsal(tmp_path, "homelab").deployed() as lab:
        nodes = lab.topology["nodes"]
        for node in nodes:
            node["memory"] += 1024
        nodes[-1]["hold"] = True
        for software in ("talos", "kubernetes"):
            lab.topology["versions"][software] = next_patch(lab.topology["versions"][software])
        lab.patch("all/70-test.yaml", "machine: {env: {SITE: north}}\n")
        history = update(lab)
        assert (history.drains, history.reboots) == (len(nodes) - 1, 2 * (len(nodes) - 1))
        assert history.machines[nodes[-1]["name"]].steps == [] and lab.steps("--refresh") == {}
        del nodes[-1]["hold"]
        history = update(lab)
        assert history.drains == 1 and lab.steps("--refresh") == {}
        assert {machine.software.kubelet for machine in history.machines.values()} == {
            lab.topology["versions"]["kubernetes"]
        }


def test_config_that_breaks_a_node_in_its_upgrade_can_be_reverted(rehearsal: Rehearsal) -> None:
    rehearsal.topology["nodes"] = [rehearsal.topology["nodes"][0], rehearsal.node(DEAD), rehearsal.node(HEALTHY)]
    rehearsal.topology["rollout"] = {"timeout": 40}
    rehearsal.save()
    rehearsal.start()
    rehearsal.up()
    rehearsal.topology["versions"]["talos"] = NEXT_TALOS_PATCH
    rehearsal.topology["waivers"] = [{"check": "unknown-argument", "reason": "the kubelet must fail to start"}]
    rehearsal.save()
    broken_kubelet = document("KubeletConfig", extraArgs={"no-such-flag": "x"})
    rehearsal.patch("worker/70-test.yaml", joined(ENVIRONMENT, broken_kubelet))
    since = len(rehearsal.journal())
    output = rehearsal.up(fails=True)
    assert rehearsal.machines_with("reboot", since) == ["lab-controlplane-01", DEAD], output
    (rehearsal.project / "patches/worker/70-test.yaml").unlink()
    del rehearsal.topology["waivers"]
    rehearsal.save()
    assert "its config is corrected first" in rehearsal.up()
    assert rehearsal.cli("preview", "--refresh").endswith("no changes in lab\n")


def test_worker_joins_while_a_change_waits_for_a_dead_one(rehearsal: Rehearsal) -> None:
    rehearsal.topology["nodes"] = [rehearsal.topology["nodes"][0], rehearsal.node(DEAD), rehearsal.node(HEALTHY)]
    rehearsal.topology["rollout"] = {"timeout": 40}
    rehearsal.save()
    rehearsal.start()
    rehearsal.up()
    rehearsal.power(DEAD, "off")
    rehearsal.topology["nodes"].append(rehearsal.node(DEAD) | {"name": "new", "address": "127.0.10.23"})
    rehearsal.save()
    rehearsal.patch("worker/70-test.yaml", "machine: {sysctls: {vm.swappiness: '10'}}")
    assert "`hold: true`" in rehearsal.up(fails=True)
    assert rehearsal.machines()["new"]["joined"]


def test_dead_first_control_plane_can_be_held_and_still_counts_for_quorum(rehearsal: Rehearsal) -> None:
    with rehearsal.deployed() as lab:
        first = lab.topology["nodes"][0]
        lab.power(first["name"], "off")
        first["hold"] = True
        lab.topology["versions"]["kubernetes"] = NEXT_KUBERNETES_PATCH
        lab.patch("all/70-test.yaml", "machine: {sysctls: {vm.swappiness: '10'}}")
        assert len(update(lab).changed) == 4
        lab.topology["rollout"] = {"timeout": 15}
        lab.topology["nodes"].append(first | {"name": "new", "address": "127.0.10.14", "hold": False})
        lab.save()
        assert "before another joins" in lab.up(fails=True)
        assert lab.machines()["new"]["stage"] == "maintenance"


@pytest.mark.exhaustive
def test_manifests_are_synced_once_when_the_hold_of_a_control_plane_ends(rehearsal: Rehearsal) -> None:
    del rehearsal.topology["nodes"][3:]
    manifest = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "old", "namespace": "default"}}
    rehearsal.patch("controlplane/70-test.yaml", inline_manifest("old", json.dumps(manifest)))
    rehearsal.save()
    with rehearsal.deployed() as lab:
        held = lab.topology["nodes"][2]
        held["hold"] = True
        (lab.project / "patches/controlplane/70-test.yaml").unlink()
        lab.save()
        assert f"{held['name']}: a held control plane keeps its old manifests" in lab.up()
        del held["hold"]
        lab.save()
        assert f"{held['name']} is no longer held" in lab.up()
        assert lab.steps() == {}
