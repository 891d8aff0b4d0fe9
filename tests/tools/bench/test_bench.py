"""The benchmarks run and write their tables. No test asserts on speed."""

import subprocess
import sys
from pathlib import Path

import pytest

from talos_stacks.engine.tools import language_host
from talos_stacks.machineconfig import make_plan
from talos_stacks.topology import load
from tests.e2e.support.rehearsal import CHECKOUT
from tools.bench import cpu_time, report, topologies
from tools.bench.chain import (
    CriticalPath,
    cordoned_seconds,
    creation_path,
    kubelet_seconds,
    upgrade_overhead,
    upgrade_path_seconds,
)
from tools.bench.day_two import PARTS
from tools.bench.day_two_report import section, write
from tools.bench.day_two_results import CommandsResult, PeerResult, StatusResult, UpgradeResult
from tools.bench.measurements import Creation, Measurement, Previews, StateSize
from tools.bench.processes import Cost, Usage, classify

pytestmark = pytest.mark.slow

PROSE = "# Performance\n\nHandwritten text.\n"


@pytest.mark.search
def test_quick_benchmark_writes_tables(tmp_path: Path) -> None:
    output = tmp_path / "performance.md"
    output.write_text(PROSE)
    command = [sys.executable, "-m", "tools.bench", "--nodes", "5", "--quick", "--output", str(output)]
    result = subprocess.run(command, cwd=CHECKOUT, capture_output=True, text=True, timeout=300, check=False)
    assert result.returncode == 0, result.stdout + result.stderr
    text = output.read_text()
    assert text.startswith(PROSE)
    assert "| nodes | resources | state | up |" in text and "| 5 | 28 |" in text
    assert "| nodes | resources | preview |" in text and "| 5 | 28, 23 custom |" in text


@pytest.mark.parametrize(
    ("command_line", "kind"),
    [
        ("/tools/pulumi --cwd /project preview", "engine"),
        (f"python -P {language_host.__file__} 127.0.0.1:4000", "program"),
        ("python -u /talos_stacks/engine/tools/pulumi-language-python-exec.py", "program"),
        ("python -P -m talos_stacks.engine.plugin 127.0.0.1:4000", "lifecycle provider"),
        ("python -P -m talos_stacks.simulator.fake_providers talos", "plugin"),
        ("python -P -m talos_stacks.simulator.lab.simulation bench", "simulator"),
        ("/tools/etcd --name cp-1", "etcd"),
        ("git status", None),
    ],
)
def test_process_is_classified_by_command_line(command_line: str, kind: str | None) -> None:
    assert classify(command_line) == kind


@pytest.mark.parametrize("nodes", [5, 13, 50, 200, topologies.LARGEST])
def test_generated_topologies_are_valid(nodes: int) -> None:
    topology = load(topologies.cluster(nodes))
    assert len(topology.nodes) == nodes
    assert len(topology.controlplanes) == (3 if nodes < 50 else 5)


def test_largest_topology_passes_the_checks_of_a_preview() -> None:
    assert make_plan(topologies.cluster(topologies.LARGEST), patches=CHECKOUT / "patches").is_complete


def test_critical_path_counts_parallel_machines_once() -> None:
    events = [
        ("a", "configuration", 10.0),
        ("b", "configuration", 30.0),
        ("a", "running", 60.0),
        ("b", "running", 90.0),
        ("a", "etcd-bootstrap", 95.0),
        ("b", "etcd-voting", 115.0),
    ]
    entries = [{"machine": machine, "event": event, "at": at} for machine, event, at in events]
    path = creation_path(entries, speed=10.0)
    assert (path.installing, path.joining, path.seconds) == (6.0, 2.0, 8.0)


def measured(nodes: int, *, up: float = 0, preview: float = 0) -> Measurement:
    """Return a measurement with the given ratios. A part without a ratio was not measured."""
    uses = {"engine": Usage(1.0, 640.0), "program": Usage(1.0, 141.0)}
    creation = Creation(Cost(up, uses), CriticalPath(0.5, 0.5)) if up else None
    previews = Previews([Cost(preview, uses)], [Cost(1.0)]) if preview else None
    return Measurement(nodes, StateSize(0, 0, 0), creation, previews)


def test_measuring_one_part_keeps_the_other_table(tmp_path: Path) -> None:
    document = tmp_path / "performance.md"
    report.write(document, [measured(13, up=3, preview=4)], speed=20)
    report.write(document, [measured(500, preview=5)], speed=20)
    text = document.read_text()
    assert "**3.00**" in text and "**4.00**" not in text and "**5.00**" in text
    assert "| 13 nodes |\n| --- | --- |\n| engine | 1.0 s, 640 MB |\n" in text


def test_upgrade_critical_path_is_longest_sequence_of_machines() -> None:
    events = [
        ("a", "call", 1.0),
        ("a", "installed", 40.0),  # after 30 s of installing
        ("a", "reboot", 41.0),
        ("a", "running", 80.0),
        ("a", "kubelet-joined", 90.0),
        ("b", "installed", 130.0),  # two workers at once, 10 s after the control plane
        ("c", "installed", 135.0),
        ("b", "kubelet-joined", 150.0),
        ("c", "kubelet-joined", 160.0),
        ("c", "call", 171.0),
    ]
    entries = [{"machine": machine, "event": event, "at": at} for machine, event, at in events]
    assert upgrade_path_seconds(entries, speed=10.0) == pytest.approx(0.6 + 8.0 + 5.5), "the image pull, then a, then c"
    assert list(upgrade_overhead(entries, speed=10.0, wall=20.0).values()) == pytest.approx([3.0, 0.3, 1.5, 1.1])


def test_cordon_and_kubelet_times_come_from_the_journal() -> None:
    events = [
        ("control plane", "configuration", 0.0),
        ("a", "configuration", 10.0),
        ("a", "node-cordoned", 10.0),
        ("b", "configuration", 20.0),
        ("b", "node-cordoned", 20.0),
        ("a", "kubelet-joined", 30.0),
        ("a", "node-uncordoned", 30.0),
        ("b", "kubelet-joined", 50.0),
        ("b", "node-uncordoned", 60.0),
    ]
    entries = [{"machine": machine, "event": event, "at": at} for machine, event, at in events]
    assert cordoned_seconds(entries, speed=10.0) == 3.0
    assert kubelet_seconds(entries, {"a", "b"}, speed=10.0) == 4.0


def test_day_two_section_notes_high_load_and_is_replaced(tmp_path: Path) -> None:
    upgrade, status = UpgradeResult(50, 120.0, 100.0, 20, 4.0, None), StatusResult(200, 2.5)
    assert "load average 3.0.\n" in section(upgrade, 3.0, 2)
    assert "load average 9.0, which is **too high for reliable times**.\n" in section(upgrade, 9.0, 2)
    document = tmp_path / "performance.md"
    document.write_text(PROSE)
    write("talos", upgrade, document)
    write("status", status, document)
    write("talos", UpgradeResult(50, 110.0, 100.0, 20, 4.0, PeerResult("talosctl", 55.0)), document)
    text = document.read_text()
    assert text.startswith(PROSE) and "**1.20**" not in text and "**1.10**" in text
    assert "**2.00** times as long" in text and "**2.50 s**" in text


def test_commands_are_compared_with_the_earlier_revision() -> None:
    assert list(CommandsResult({"`up`": [2.0]}).rows()) == [("`up`", "2.00 s of CPU time")]
    ((_, value),) = CommandsResult({"`up`": [2.0, 2.5]}, "0.7.0").rows()
    assert value == "2.00 s of CPU time, **0.80** times the 2.50 s of version 0.7.0"


def test_commands_are_compared_with_plain_pulumi() -> None:
    rows = dict(CommandsResult({"plain": [2.0], "`up`": [4.8]}, plain={"`up`": 2.0}).rows())
    assert rows == {"plain": "2.00 s of CPU time", "`up`": "4.80 s of CPU time, **2.40** times plain `pulumi preview`"}


@pytest.mark.skipif(sys.platform != "linux", reason="only Linux lets a process adopt its descendants")
def test_cpu_time_includes_a_process_that_outlives_the_command() -> None:
    work = "import time\nwhile time.process_time() < 0.2: pass"
    command = [sys.executable, "-P", cpu_time.__file__, "sh", "-c", f"'{sys.executable}' -c '{work}' & exit 3"]
    result = subprocess.run(command, capture_output=True, text=True, check=False)
    assert result.returncode == 3 and float(result.stdout) >= 0.19


@pytest.mark.search
@pytest.mark.timeout(2400)
def test_day_two_benchmark_writes_a_table_for_each_part(tmp_path: Path) -> None:
    output = tmp_path / "performance.md"
    sizes = ["--upgrade", "5", "--slow-upgrade", "4", "--slow-speed", "40", "--status", "4", "--rounds", "1"]
    command = [sys.executable, "-m", "tools.bench.day_two", *sizes, "--output", str(output)]
    result = subprocess.run(command, cwd=CHECKOUT, capture_output=True, text=True, timeout=2300, check=False)
    assert result.returncode == 0, result.stdout + result.stderr
    text = output.read_text()
    assert all(f"<!-- end of {part} -->" in text for part in PARTS)
    assert "Talos upgrade of 4 nodes, simulated at 40 times real speed" in text
    assert "| writes per worker | 6.0 |" in text, "two for each of its three resources"
