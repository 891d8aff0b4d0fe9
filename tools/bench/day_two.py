"""Benchmark day-2 operations: everyday commands, upgrades of Talos and Kubernetes, and the writes of the state."""

import argparse
import signal
import sys
from collections.abc import Iterator, Sequence
from pathlib import Path

from talos_stacks.machinery.releases.compatibility import DEFAULT_KUBERNETES, DEFAULT_TALOS
from talos_stacks.simulator.journal import Entry, JournalEvent, read
from tools.bench import peer
from tools.bench.chain import cordoned_seconds, kubelet_seconds, upgrade_overhead, upgrade_path_seconds
from tools.bench.commands import measure_commands
from tools.bench.contracts import measure_contracts
from tools.bench.day_two_report import write
from tools.bench.day_two_results import KubernetesResult, KubernetesTimes, Result, UpgradeResult
from tools.bench.outages import measure_outages
from tools.bench.outputs import measure_outputs
from tools.bench.sections import DOCUMENT
from tools.bench.stage import BenchLab, bench_lab
from tools.bench.state_writes import measure_state
from tools.bench.status import measure_status

PARTS = ("commands", "state", "kubernetes", "talos", "talos-slow", "outages", "status", "contracts", "outputs")
NEXT_TALOS, PEER_TALOS = (f"{DEFAULT_TALOS.contract}.{DEFAULT_TALOS.patch + step}" for step in (1, 2))
NEXT_KUBERNETES = [f"{DEFAULT_KUBERNETES.contract}.{DEFAULT_KUBERNETES.patch + step}" for step in (1, 2)]
"""The patch releases after the ones that a generated cluster starts with."""
WORKERS_AT_ONCE, KUBELETS_AT_ONCE = 5, 10
"""The number of workers that upgrade Talos, and Kubernetes, in parallel."""


def measure(parts: Sequence[str], options: argparse.Namespace) -> Iterator[tuple[str, Result]]:
    """Yield the result of each part. Talos is upgraded last, because talosctl leaves the stack file behind."""
    if "commands" in parts:
        yield "commands", measure_commands(options.rounds, options.against)
    if set(parts) & {"state", "kubernetes", "talos"}:
        with bench_lab(options.upgrade) as stage:
            if "state" in parts:
                yield "state", measure_state(stage)
            else:
                stage.set_up()
            if "kubernetes" in parts:
                yield "kubernetes", measure_kubernetes(stage)
            if "talos" in parts:
                yield "talos", measure_upgrade(stage)
    if "talos-slow" in parts:
        with bench_lab(options.slow_upgrade, options.slow_speed) as stage:
            stage.set_up()
            yield "talos-slow", measure_upgrade(stage)
    if "outages" in parts:
        yield "outages", measure_outages(NEXT_TALOS, PEER_TALOS)
    if "status" in parts:
        yield "status", measure_status(options.status, options.rounds, options.against)
    yield from _measure_previews(parts, options.status, options.rounds)


def _measure_previews(parts: Sequence[str], nodes: int, rounds: int) -> Iterator[tuple[str, Result]]:
    if "contracts" in parts:
        yield "contracts", measure_contracts(nodes, rounds)
    if "outputs" in parts:
        yield "outputs", measure_outputs(nodes, rounds)


def measure_upgrade(stage: BenchLab) -> UpgradeResult:
    """Measure the upgrade to the next Talos release, and talosctl's upgrade to the one after that."""
    seconds, entries = _upgrade(stage, "talos", NEXT_TALOS, WORKERS_AT_ONCE)
    image = next(entry["image"] for entry in entries if entry["event"] == JournalEvent.INSTALLED)
    by_peer = peer.upgrade(stage, image.replace(NEXT_TALOS, PEER_TALOS), WORKERS_AT_ONCE)
    path, cordoned = upgrade_path_seconds(entries, stage.speed), cordoned_seconds(entries, stage.speed)
    overhead = upgrade_overhead(entries, stage.speed, seconds)
    return UpgradeResult(len(stage.topology["nodes"]), seconds, path, stage.speed, cordoned, by_peer, overhead)


def measure_kubernetes(stage: BenchLab) -> KubernetesResult:
    """Measure two upgrades of Kubernetes: one worker at a time, and then in batches."""

    def times(version: str, at_once: int) -> KubernetesTimes:
        seconds, entries = _upgrade(stage, "kubernetes", version, at_once)
        return KubernetesTimes(seconds, kubelet_seconds(entries, stage.workers, stage.speed))

    serial, batched = times(NEXT_KUBERNETES[0], 1), times(NEXT_KUBERNETES[1], KUBELETS_AT_ONCE)
    return KubernetesResult(len(stage.topology["nodes"]), KUBELETS_AT_ONCE, serial, batched)


def _upgrade(stage: BenchLab, software: str, version: str, workers_at_once: int) -> tuple[float, list[Entry]]:
    """Change one version, and return the wall time and the journal entries of the update."""
    stage.topology["versions"][software] = version
    stage.topology["rollout"] = {"workersAtOnce": workers_at_once}
    stage.rewrite()
    before = len(read(stage.run.journal))
    return stage.up().wall, read(stage.run.journal)[before:]


def main(arguments: Sequence[str] | None = None) -> int:
    """Run the benchmarks and update the document."""
    parser = argparse.ArgumentParser(prog="tools.bench.day_two", description=__doc__)
    parser.add_argument("--only", nargs="+", choices=PARTS, default=PARTS, help="the parts to measure")
    parser.add_argument("--upgrade", type=int, default=50, metavar="NODES")
    parser.add_argument("--slow-upgrade", type=int, default=13, metavar="NODES", help="the size for talos-slow")
    parser.add_argument("--slow-speed", type=float, default=2.0, metavar="SPEED", help="LAB_SPEED for talos-slow")
    parser.add_argument("--status", type=int, default=200, metavar="NODES", help="the size for the last three parts")
    parser.add_argument("--rounds", type=int, default=5, help="runs of a command per median (default: 5)")
    parser.add_argument(
        "--against", metavar="REVISION", help="also measure the commands and `status` of this Git revision"
    )
    parser.add_argument("--output", type=Path, default=DOCUMENT, help="the Markdown file to update")
    options = parser.parse_args(arguments)
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))  # unwind, so that the lab is stopped
    for part, result in measure(options.only, options):
        sys.stdout.write(f"{write(part, result, options.output)}\n")
    return 0


if __name__ == "__main__":
    sys.exit(main())
