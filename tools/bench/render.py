"""Benchmark rendering and validation, without Pulumi.

It measures clusters of 13, 200 and 1,000 nodes, each in a separate process, and prints a table. The clusters are the
prod stack with more workers: three zones, bonds, VLANs, volumes and a firewall, or about seventeen patches per node.
Times are CPU time on one core.
"""

import argparse
import copy
import gc
import json
import resource
import subprocess
import sys
import time
from collections.abc import Callable, Sequence
from dataclasses import asdict
from typing import Any, ParamSpec, TypeVar

import yaml

from talos_stacks.findings import Finding
from talos_stacks.machineconfig import Patch, Plan, documents, make_plan
from talos_stacks.machineconfig.checks import final_findings, patch_findings
from talos_stacks.machineconfig.render import render_node, render_nodes
from talos_stacks.machineconfig.sources import Sources
from talos_stacks.machineconfig.templates import environment as templates
from talos_stacks.topology import Topology, load
from tools import ROOT
from tools.bench.render_report import Result, table, unmet_goals, write

SIZES = (13, 200, 1000)
PATCHES = ROOT / "patches"
_ZONES = {"dc1": "10.10.64.0/18", "dc2": "10.10.128.0/18", "dc3": "10.10.192.0/18"}
_PODS = "10.32.0.0/12"
"""Large enough for a /24 on each of more than a thousand nodes."""
_MEGABYTE = 1000
"""In the kB that the kernel reports."""
P = ParamSpec("P")
T = TypeVar("T")


def cluster(nodes: int) -> dict[str, Any]:
    """Return the prod stack's topology, with its workers repeated to reach ``nodes`` nodes."""
    raw: dict[str, Any] = yaml.safe_load((ROOT / "Pulumi.prod.yaml").read_text())["config"]["talos-stacks:cluster"]
    raw["network"]["nodes"], raw["network"]["podSubnets"] = "10.10.0.0/16", [_PODS]
    for zone, network in _ZONES.items():
        raw["zones"][zone] |= {"network": network, "gateway": _address(network, 0)}
    control_planes = [node for node in raw["nodes"] if node["role"] == "controlplane"]
    workers = [node for node in raw["nodes"] if node["role"] == "worker"]
    added_workers = [
        {**copy.deepcopy(workers[number % len(workers)]), "name": f"worker-{number + 1:04}"}
        for number in range(nodes - len(control_planes))
    ]
    raw["nodes"] = [
        {**node, "address": _address(_ZONES[node["zone"]], number + 1)}
        for number, node in enumerate(control_planes + added_workers)
    ]
    return raw


def _address(network: str, number: int) -> str:
    first, second, third, _ = network.split("/")[0].split(".")
    return f"{first}.{second}.{int(third) + number // 250}.{number % 250 + 1}"


def measure(nodes: int, rounds: int) -> Result:
    """Run each phase ``rounds`` times, and return its fastest time."""
    raw, base = cluster(nodes), _peak_memory()
    plan = make_plan(raw, patches=PATCHES)
    templates._compile.cache_clear()
    stopwatch = _Stopwatch()
    stopwatch.measure("first node", _render_first_node, plan)
    for _ in range(rounds):
        stopwatch.measure("load", load, raw)
        patches = stopwatch.measure("render patches", _render, plan)
        documents.parse.cache_clear()  # or the previous round's patches would be cached
        stopwatch.measure("check patches", _check_patches, plan.topology, patches)
        stopwatch.measure("check machine configs", _check, plan.topology, patches)
    once = stopwatch.seconds.pop("first node")
    return Result(nodes, stopwatch.seconds, once, base, _peak_memory())


def _render_first_node(plan: Plan) -> tuple[Patch, ...]:
    node = plan.topology.workers[0]
    return render_node(plan.topology, node, Sources(PATCHES)).patches


def _render(plan: Plan) -> dict[str, tuple[Patch, ...]]:
    return render_nodes(plan.topology, Sources(PATCHES))[0]


def _check_patches(topology: Topology, patches: dict[str, tuple[Patch, ...]]) -> list[Finding]:
    return list(patch_findings(topology, patches))


def _check(topology: Topology, patches: dict[str, tuple[Patch, ...]]) -> list[Finding]:
    """Generate and check the final machine configs, without using talosctl."""
    return list(final_findings(topology, patches))


class _Stopwatch:
    """Records the lowest CPU time of each phase."""

    def __init__(self) -> None:
        self.seconds: dict[str, float] = {}

    def measure(self, name: str, work: Callable[P, T], *args: P.args, **kwargs: P.kwargs) -> T:
        gc.collect()
        start = time.process_time()
        result = work(*args, **kwargs)
        spent = time.process_time() - start
        self.seconds[name] = min(spent, self.seconds.get(name, spent))
        return result


def _peak_memory() -> float:
    return resource.getrusage(resource.RUSAGE_SELF).ru_maxrss / _MEGABYTE


def _measure_in_subprocess(nodes: int, rounds: int) -> Result:
    """Measure in a separate process, so that the peak memory belongs to one size."""
    command = [sys.executable, "-m", "tools.bench.render", "--one", "--rounds", str(rounds), str(nodes)]
    process = subprocess.run(command, cwd=ROOT, stdout=subprocess.PIPE, text=True, check=True)
    return Result(**json.loads(process.stdout))


def main(arguments: Sequence[str] | None = None) -> int:
    """Run the benchmark. Return 1 if a goal is missed."""
    parser = argparse.ArgumentParser(prog="tools.bench.render", description=__doc__)
    parser.add_argument("nodes", nargs="*", type=int, default=SIZES)
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--write", action="store_true", help="write the table to docs/reference/performance.md")
    parser.add_argument("--one", action="store_true", help=argparse.SUPPRESS)
    options = parser.parse_args(arguments)
    if options.one:
        sys.stdout.write(json.dumps(asdict(measure(options.nodes[0], options.rounds))))
        return 0
    results = [_measure_in_subprocess(nodes, options.rounds) for nodes in options.nodes]
    sys.stdout.write(table(results))
    if options.write:
        write(results)
    for line in (missed_goals := unmet_goals(results)):
        sys.stderr.write(f"{line}\n")
    return 1 if missed_goals else 0


if __name__ == "__main__":
    sys.exit(main())
