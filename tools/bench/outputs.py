"""Compare the preview of a cluster whose addresses are Outputs with that of the same cluster with plain addresses."""

import statistics
from collections.abc import Mapping
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass

import yaml

from talos_stacks.engine.stack import WITHOUT_CHECKPOINTS
from tools import ROOT
from tools.bench.day_two_results import Rows
from tools.bench.stage import BenchLab, bench_lab
from tools.bench.topologies import STACK

_PROGRAM = """\
import os

import pulumi

import talos_stacks

talos_stacks.tune_process()
topology = pulumi.Config("talos-stacks").require_object("cluster")
for node in topology["nodes"]:
    source = pulumi.Stash(node["name"], input=node["address"])
    output = source.id.apply(lambda _, address=node["address"]: address)
    if os.environ.get("ADDRESSES") != "plain":
        node["address"] = output
talos_stacks.Cluster(topology["name"], talos_stacks.ClusterArgs(topology))
"""


@dataclass(frozen=True)
class OutputsResult:
    """The mean CPU time of a preview with Outputs and with plain values, for each case."""

    nodes: int
    seconds: Mapping[str, tuple[float, float]]

    def rows(self) -> Rows:
        """Yield the name and the value of each figure."""
        for case, (outputs, plain) in self.seconds.items():
            yield (
                f"`preview` of {self.nodes} {case}",
                f"{outputs:.1f} s of CPU time, **{outputs / plain:.2f}** times the {plain:.1f} s with plain values",
            )


def measure_outputs(nodes: int, rounds: int) -> OutputsResult:
    """Preview one stack before and after its first update."""
    with bench_lab(nodes) as lab:
        project = yaml.safe_load((lab.project / "Pulumi.yaml").read_text())
        del project["main"]
        (lab.project / "provider").symlink_to(ROOT / "provider")
        (lab.project / "Pulumi.yaml").write_text(yaml.safe_dump(project))
        (lab.project / "__main__.py").write_text(_PROGRAM)
        lab.rewrite()
        seconds = {"new nodes with unknown addresses": _compare(lab, rounds)}
        lab.set_up()
        seconds["running nodes with known Outputs"] = _compare(lab, rounds)
    return OutputsResult(nodes, seconds)


def _compare(lab: BenchLab, rounds: int) -> tuple[float, float]:
    """Run both forms at once. On shared cores, the CPU time of one run differs from the next by more than they do."""
    variables = [f"{name}={value}" for name, value in WITHOUT_CHECKPOINTS.items()]
    preview = (*variables, "pulumi", "preview", "--non-interactive", "--stack", STACK)

    def measure(form: str) -> float:
        return statistics.mean(lab.cpu_seconds("env", f"ADDRESSES={form}", *preview) for _ in range(rounds))

    with ThreadPoolExecutor() as pool:
        outputs, plain = pool.map(measure, ("outputs", "plain"))
    return outputs, plain
