"""Workers change zone by zone, in the batches of the preview, and only after the first of their role has soaked."""

import json
import os
import signal
import subprocess
import sys
from collections.abc import Iterator
from ipaddress import ip_address

import pytest

from tests.e2e.support.rehearsal import UP, Rehearsal
from tests.versions import NEXT_KUBERNETES_PATCH, NEXT_TALOS_PATCH

pytestmark = pytest.mark.stack

WORKERS = ("b1", "a1", "b2", "a2", "b3")
"""The first letter is the zone. Zone b goes first, because it has the first worker."""
BATCHES = [["b1"], ["b2", "b3"], ["a1", "a2"]]


def deploy(lab: Rehearsal) -> None:
    """Spread the control planes over three zones and the workers over two, and create the cluster."""
    control_plane = lab.topology["nodes"][0]
    worker = next(node for node in lab.topology["nodes"] if node["role"] == "worker")
    first = ip_address(control_plane["address"])
    lab.topology["zones"] = {zone: {} for zone in "abc"}
    lab.topology["nodes"] = [
        template | {"name": name, "zone": name[0], "address": str(first + number)}
        for template, names, start in ((control_plane, ("a0", "b0", "c0"), 0), (worker, WORKERS, 10))
        for number, name in enumerate(names, start)
    ]
    lab.topology["rollout"] = {"workersAtOnce": "40%", "soak": 1, "timeout": 120}
    lab.save()
    lab.start()
    lab.up()


def drained_together(lab: Rehearsal, since: int) -> Iterator[set[str]]:
    """Yield the cordoned workers whenever one is added."""
    drained: set[str] = set()
    for entry in lab.journal()[since:]:
        name = entry["machine"]
        if entry["event"] == "node-cordoned" and name in WORKERS:
            drained.add(name)
            yield set(drained)
        elif entry["event"] == "node-uncordoned":
            drained.discard(name)


def assert_drained_in_batches(lab: Rehearsal, since: int) -> None:
    together = list(drained_together(lab, since))
    assert len(together) == len(WORKERS), together
    assert [together[0], together[2], together[4]] == list(map(set, BATCHES))
    assert lab.journal("violation") == []


def previewed_batches(lab: Rehearsal, change: str) -> list[list[str]]:
    batches = json.loads(lab.cli_result("preview", "--output", "json").stdout)["batches"]
    return [batch["machines"] for batch in batches if batch["change"] == change and batch["zone"]]


@pytest.mark.exhaustive
def test_upgrade_and_reboot_follow_the_previewed_batches(rehearsal: Rehearsal) -> None:
    deploy(rehearsal)
    rehearsal.topology["images"]["new"] = {"talos": NEXT_TALOS_PATCH}
    for name in WORKERS:
        rehearsal.node(name)["image"] = "new"
    rehearsal.save()
    assert previewed_batches(rehearsal, "talos") == BATCHES
    since = len(rehearsal.journal())
    rehearsal.up()
    assert_drained_in_batches(rehearsal, since)

    since = len(rehearsal.journal())
    assert rehearsal.cli("reboot", *WORKERS, "--yes") == "rebooted 5 nodes\n"
    assert_drained_in_batches(rehearsal, since)


@pytest.mark.exhaustive
def test_kubelets_and_configs_go_zone_by_zone(rehearsal: Rehearsal) -> None:
    deploy(rehearsal)
    rehearsal.topology["versions"]["kubernetes"] = NEXT_KUBERNETES_PATCH
    rehearsal.topology["rollout"]["applyMode"] = "reboot"
    rehearsal.patch("role/worker/70-test.yaml", "machine: {sysctls: {vm.swappiness: '10'}}")
    rehearsal.save()
    assert previewed_batches(rehearsal, "kubelets") == BATCHES
    since = len(rehearsal.journal())
    rehearsal.up()
    changes = (entry for entry in rehearsal.journal()[since:] if entry["event"] == "configuration")
    kubelets = [entry["machine"] for entry in changes if entry["machine"] in WORKERS][:5]
    assert [kubelets[:1], sorted(kubelets[1:3]), sorted(kubelets[3:])] == BATCHES
    assert_drained_in_batches(rehearsal, since)


@pytest.mark.exhaustive
def test_vms_are_resized_zone_by_zone(tmp_path) -> None:
    lab = Rehearsal(tmp_path, "homelab")
    try:
        deploy(lab)
        for name in WORKERS:
            lab.node(name)["memory"] += 1024
        lab.save()
        assert previewed_batches(lab, "machines") == BATCHES
        since = len(lab.journal())
        lab.up()
        assert_drained_in_batches(lab, since)
    finally:
        lab.down()


@pytest.mark.exhaustive
def test_killed_soak_is_repeated_and_stops_the_rollout_if_the_node_crashes(rehearsal: Rehearsal) -> None:
    def until_soak(command: tuple[str, ...]) -> subprocess.Popen[str]:
        options = {"stdout": subprocess.PIPE, "stderr": subprocess.STDOUT, "text": True, "start_new_session": True}
        process = rehearsal.spawn(*command, **options)
        assert any("b1 (" in line and "waiting for the soak" in line for line in process.stdout)
        return process

    deploy(rehearsal)
    rehearsal.topology["rollout"]["soak"] = 120
    rehearsal.patch("role/worker/70-test.yaml", "machine: {sysctls: {vm.swappiness: '10'}}")
    rehearsal.save()
    since = len(rehearsal.journal())
    with until_soak((*rehearsal.engine, *UP)) as update:
        refusal = rehearsal.cli("reboot", "--all", "--yes", fails=True)
        os.killpg(update.pid, signal.SIGKILL)
    assert "is still running" in refusal
    rehearsal.cli("recover", "--force")

    with until_soak((*rehearsal.engine, *UP)) as update:
        rehearsal.power("b1", "cycle")
        assert "failed its soak" in update.stdout.read()
    assert update.returncode and set(rehearsal.machines_with("configuration", since)) == {"b1"}

    rehearsal.topology["rollout"]["soak"] = 1
    rehearsal.save()
    output = rehearsal.up()
    assert output.index("b1 (127.0.10.21): passed its soak") < output.index("b2 (127.0.10.23): passed its soak")
    assert rehearsal.cli("reboot", "--all", "--yes") == "rebooted 8 nodes\n"
    assert rehearsal.journal("violation") == []


@pytest.mark.exhaustive
def test_replacement_takes_the_turn_of_its_zone_while_health_checks_run(rehearsal: Rehearsal) -> None:
    deploy(rehearsal)
    check = {"apiVersion": "v1", "kind": "Node", "name": "a0", "expr": "true", "holdFor": 0}
    rehearsal.topology["rollout"] |= {"healthChecks": [check], "applyMode": "reboot"}
    rehearsal.patch("role/worker/70-test.yaml", "machine: {sysctls: {vm.swappiness: '10'}}")
    rehearsal.save()
    since = len(rehearsal.journal())
    rehearsal.cli("replace", "a2", "--yes")
    order = [name for name in rehearsal.machines_with("node-cordoned", since) if name in WORKERS]
    assert [order[0], sorted(order[1:3]), order[3:]] == ["b1", ["b2", "b3"], ["a2", "a1"]]
    assert rehearsal.journal("violation") == []


@pytest.mark.exhaustive
def test_no_update_starts_during_a_reboot(rehearsal: Rehearsal) -> None:
    rehearsal.topology["rollout"] = {"soak": 300}
    rehearsal.save()
    rehearsal.start()
    rehearsal.up()
    command = (sys.executable, "-m", "talos_stacks.cli", "reboot", "lab-worker-01", "--yes")
    command += ("--project", str(rehearsal.project))
    with rehearsal.spawn(*command, stderr=subprocess.PIPE, text=True, start_new_session=True) as reboot:
        assert any("waiting for the soak" in line for line in reboot.stderr)
        by_pulumi, by_recover = rehearsal.up(fails=True), rehearsal.cli("recover", "--force", fails=True)
        os.killpg(reboot.pid, signal.SIGKILL)
    assert "the stack is currently locked" in by_pulumi and "is still running" in by_recover
    rehearsal.cli("recover", "--force")
    rehearsal.up("--expect-no-changes")
