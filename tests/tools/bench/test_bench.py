"""The benchmark runs and writes its tables; how fast anything is, no test says."""

import subprocess
import sys
from pathlib import Path

import pytest

from talos_stacks.topology import load
from tests.e2e.support.rehearsal import CHECKOUT
from tools.bench import topologies
from tools.bench.chain import Chain, chain, upgrading
from tools.bench.day_two import Look, Upgrade
from tools.bench.day_two_report import section, write
from tools.bench.measurements import Measurement, Previews
from tools.bench.processes import Cost, Use
from tools.bench.report import goals


@pytest.mark.exhaustive
def test_a_quick_benchmark_writes_its_tables(tmp_path: Path) -> None:
    output = tmp_path / "benchmarks.md"
    output.write_text("# Benchmarks\n\nWhat a person wrote.\n")
    command = [sys.executable, "-m", "tools.bench", "--nodes", "5", "--quick", "--output", str(output)]
    ended = subprocess.run(command, cwd=CHECKOUT, capture_output=True, text=True, timeout=300, check=False)
    assert ended.returncode == 0, ended.stdout + ended.stderr
    text = output.read_text()
    assert text.startswith("# Benchmarks\n\nWhat a person wrote.\n")
    assert "| nodes | resources | stack | preview |" in text
    assert "| 5 | 38, 23 custom | new |" in text and "| 5 | 38, 23 custom | living |" in text
    assert "| nodes | up | chain: installing |" in text


@pytest.mark.parametrize("nodes", [5, 13, 50, 200, 254])
def test_the_generated_topologies_have_no_faults(nodes: int) -> None:
    topology = load(topologies.cluster(nodes))
    assert len(topology.nodes) == nodes
    assert len(topology.controlplanes) == (3 if nodes < 50 else 5)


def test_the_chain_counts_waits_of_machines_side_by_side_once() -> None:
    events = [
        ("a", "configuration", 10.0),
        ("b", "configuration", 30.0),
        ("a", "running", 60.0),
        ("b", "running", 90.0),
        ("a", "etcd-bootstrap", 95.0),
        ("b", "etcd-voting", 115.0),
    ]
    entries = [{"machine": machine, "event": event, "at": at} for machine, event, at in events]
    found = chain(entries, speed=10.0)
    assert (found.installing, found.joining, found.seconds) == (6.0, 2.0, 8.0)


def measured(nodes: int, *, new: float, living: float, up: float) -> Measurement:
    """What took so many times its floor."""

    def previews(ratio: float) -> Previews:
        cost = Cost(ratio, {"engine": Use(1.0, 186.0), "program": Use(1.0, 141.0)})
        return Previews([cost], [Cost(1.0, {})], [Cost(1.0, {})])

    none = Cost(0.0, {})
    return Measurement(nodes, 0, 0, previews(new), previews(living), Cost(up, {}), none, Chain(0.5, 0.5))


def test_the_goals_are_judged_by_what_was_measured() -> None:
    found = [measured(50, new=9, living=9, up=1.17), measured(200, new=1.32, living=1.53, up=9)]
    assert [(said, reached) for _, said, reached in goals(found)] == [
        ("1.32 (new), 1.53 (living)", "no"),
        ("186 MB, the engine", "yes"),
        ("1.17", "yes"),
    ]
    assert list(goals([measured(5, new=1, living=1, up=1)])) == []


def test_an_upgrade_is_held_against_the_longest_chain_of_machines_that_followed_each_other() -> None:
    events = [
        ("a", "installed", 40.0),  # after 30 s of installing
        ("a", "reboot", 41.0),
        ("a", "running", 80.0),
        ("a", "kubelet-joined", 90.0),
        ("b", "installed", 130.0),  # two workers at once, 10 s after the control plane
        ("c", "installed", 135.0),
        ("b", "kubelet-joined", 150.0),
        ("c", "kubelet-joined", 160.0),
    ]
    entries = [{"machine": machine, "event": event, "at": at} for machine, event, at in events]
    assert upgrading(entries, speed=10.0) == pytest.approx(0.6 + 8.0 + 5.5), "the pull, a and c"


def test_figures_of_a_busy_machine_say_so_and_replace_those_before(tmp_path: Path) -> None:
    upgrade, look = Upgrade(50, 120.0, 100.0, 20), Look(200, 2.5)
    assert "load average 3.0.\n" in section(upgrade, look, 3.0, 2)
    assert "load average 9.0, which is **too busy to judge the goals by**.\n" in section(upgrade, look, 9.0, 2)
    document = tmp_path / "benchmarks.md"
    document.write_text("# Benchmarks\n\nWhat a person wrote.\n")
    write(upgrade, look, document)
    write(Upgrade(50, 110.0, 100.0, 20), look, document)
    text = document.read_text()
    assert text.startswith("# Benchmarks\n\nWhat a person wrote.\n") and "**1.20**" not in text and "**1.10**" in text
