"""Rollouts over simulated Ceph, with and without its health check."""

from collections.abc import Iterator
from ipaddress import ip_address
from pathlib import Path

import pytest

from talos_stacks.simulator.machine.storage import LAST_REPLICA
from talos_stacks.simulator.rehearsal import narrative
from talos_stacks.simulator.rehearsal.replay import History
from tests.e2e.support.rehearsal import Rehearsal
from tests.versions import NEXT_TALOS_PATCH

pytestmark = [pytest.mark.stack, pytest.mark.exhaustive]


@pytest.fixture
def lab(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Rehearsal]:
    """One control plane and two workers, so each volume has two replicas."""
    monkeypatch.setenv("LAB_SPEED", "60")
    rehearsal = Rehearsal(tmp_path)
    del rehearsal.topology["nodes"][1:3]
    rehearsal.topology["rollout"] = {"healthChecks": ["rook-ceph"], "healthCheckTimeout": 120}
    rehearsal.save()
    with rehearsal.deployed():
        yield rehearsal


def update(lab: Rehearsal) -> tuple[str, str]:
    """Run an update, and return its output and the lowest redundancy in the report."""
    start = len(lab.journal())
    lab.save()
    output = lab.up()
    figures = narrative.figures(History(lab.journal(), start))  # type: ignore[arg-type]
    return output, next(figure.value for figure in figures if figure.name == "fewest replicas")


def change_environment(lab: Rehearsal, value: str) -> None:
    lab.patch("worker/91-environment.yaml", f"machine:\n  env:\n    ROUND: {value}\n")


def assert_rebuilt(lab: Rehearsal) -> None:
    last = lab.journal("redundancy")[-1]
    assert last["healthy"] == last["replicas"] and lab.journal("violation") == []


def test_reboots_lose_the_last_replica_only_without_the_check(lab: Rehearsal) -> None:
    no_drain = {"drain": {"timeout": 0}}  # Rook's budgets would hold the second drain back
    lab.topology["rollout"] = no_drain | {"healthCheckTimeout": 120}  # Ceph stays installed without its entry.
    change_environment(lab, "one")
    output, redundancy = update(lab)
    assert "waiting for CephCluster rook-ceph/rook-ceph to be healthy (status.ceph.health is HEALTH_WARN" in output
    assert redundancy == "1 of 2"
    assert_rebuilt(lab)

    lab.topology["rollout"] = no_drain | {"healthChecks": [{"preset": "rook-ceph", "enabled": False}]}
    change_environment(lab, "two")
    _, redundancy = update(lab)
    assert redundancy == "0 of 2" and [entry["invariant"] for entry in lab.journal("violation")] == [LAST_REPLICA]


def test_dead_node_with_a_last_replica_does_not_retire_beside_another_change(rehearsal, monkeypatch):
    monkeypatch.setenv("LAB_STORAGE", "longhorn")
    dead = "lab-controlplane-03"
    del rehearsal.topology["nodes"][3:]
    rehearsal.topology["rollout"] = {"timeout": 60}
    rehearsal.save()
    with rehearsal.deployed():
        rehearsal.node(dead)["retire"] = True
        rehearsal.patch("all/90-change.yaml", "machine: {sysctls: {vm.swappiness: '11'}}")
        rehearsal.save()
        assert "unknown member" not in rehearsal.cli("etcd", "status")
        rehearsal.fault(dead, "detached-replica")
        rehearsal.power(dead, "off")
        output = rehearsal.up(fails=True)
        assert "it has the last replica" in output and "its Node is deleted first" not in output
        rehearsal.clear(dead, "detached-replica")
        rehearsal.up()
        assert rehearsal.steps() == {}


def test_provider_runs_the_current_checks_for_upgrades_replacements_and_removals(lab: Rehearsal) -> None:
    lab.topology["versions"]["talos"] = NEXT_TALOS_PATCH
    assert update(lab)[1] == "1 of 2"
    assert_rebuilt(lab)
    lab.cli("reboot", "--all", "--yes")
    assert_rebuilt(lab)
    lab.cli("replace", "lab-worker-01", "--yes")
    assert_rebuilt(lab)

    lab.topology["rollout"]["healthChecks"] = [{"apiVersion": "example.net/v1", "kind": "Missing", "expr": "true"}]
    lab.node("lab-worker-02")["retire"] = True
    lab.save()
    assert "the cluster has no kind Missing" in lab.up(fails=True)
    assert lab.machines_with("reset") == ["lab-worker-01"]


def test_resizes_replacements_and_retirements_never_overlap(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("LAB_SPEED", "60")
    lab, workers = Rehearsal(tmp_path, "homelab"), ("b1", "a1", "b2", "a2", "b3")
    first, worker = lab.topology["nodes"][0], next(node for node in lab.topology["nodes"] if node["role"] == "worker")
    start = ip_address(first["address"])
    lab.topology["zones"] = {zone: {} for zone in "abc"}
    lab.topology["nodes"] = [
        (worker if name in workers else first) | {"name": name, "zone": name[0], "address": str(start + number)}
        for number, name in enumerate(("a0", "b0", "c0", *workers))
    ]
    lab.topology["rollout"] = {"healthChecks": ["rook-ceph"], "healthCheckTimeout": 120}
    lab.save()
    with lab.deployed():
        since = len(lab.journal())
        lab.node("b2")["memory"] += 1024
        lab.node("a2")["memory"] += 1024
        lab.save()
        lab.cli("replace", "b1", "--yes")
        events = [entry for entry in lab.journal()[since:] if entry["event"] in ("node-cordoned", "redundancy")]
        steps = [entry.get("healthy", entry["machine"]) for entry in events]
        assert steps == ["b2", 1, 2, "b1", 1, 2, "a2", 1, 2]

        since = len(lab.journal())
        for name in ("a1", "b2", "b3"):
            lab.node(name)["retire"] = True
        lab.save()
        lab.up()
        assert lab.machines_with("reset", since) == ["b2", "b3", "a1"]
        assert_rebuilt(lab)
        lab.topology["nodes"] = [node for node in lab.topology["nodes"] if not node.get("retire")]
        lab.save()
        lab.up("--expect-no-changes")
