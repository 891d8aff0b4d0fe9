"""Run Pulumi commands in a temporary lab, and measure them."""

import os
import subprocess
import sys
import tempfile
from collections.abc import Iterator, Mapping, Sequence
from contextlib import AbstractContextManager, contextmanager
from pathlib import Path
from typing import Any

from talos_stacks.engine.stack import WITHOUT_CHECKPOINTS
from talos_stacks.engine.tools import PULUMI, ensure_tool
from talos_stacks.project import PROJECT
from talos_stacks.simulator.lab.exec import wrap_command
from talos_stacks.simulator.run import Run
from tools import ROOT
from tools.bench import cpu_time, processes, topologies
from tools.bench.processes import Cost

BARE = "bare"
"""The stack name of the baseline program."""
_UP = ("up", "--yes", "--skip-preview")
_QUIET = ("--non-interactive", "--suppress-outputs", "--suppress-progress", "--color=never")


class BenchLab:
    """A lab with the machines of one topology. Each measurement includes the simulator's processes."""

    def __init__(
        self, folder: Path, topology: dict[str, Any], speed: float | None = None, checkout: Path = ROOT
    ) -> None:
        """Write the project. ``speed`` replaces LAB_SPEED, and ``checkout`` has the simulator and the program."""
        self.folder = folder
        self.topology = topology
        self.project = folder / "project"
        topologies.write(self.project, topology, checkout)
        self.run = Run(topologies.STACK, folder / "runs")
        self._engine = str(ensure_tool(PULUMI, lambda _: None))
        self._variables = {"LAB_HOME": str(self.run.home), "PYTHONPATH": str(checkout)}
        # An earlier revision would otherwise use the Pulumi that it pins.
        self._path = os.pathsep.join([str(Path(self._engine).parent), os.environ.get("PATH", os.defpath)])
        if speed:
            self._variables["LAB_SPEED"] = str(speed)

    @property
    def state_file(self) -> Path:
        """The cluster's checkpoint."""
        return self.run.folder / "state/.pulumi/stacks" / PROJECT / f"{topologies.STACK}.json"

    @property
    def speed(self) -> float:
        """Simulated seconds per real second."""
        return float(self.run.settings()["speed"])

    @property
    def workers(self) -> set[str]:
        """The names of the workers."""
        return {node["name"] for node in self.topology["nodes"] if node["role"] == "worker"}

    def start(self) -> None:
        """Start the simulator and create an empty stack."""
        self._lab("start")

    def add(self, stacks: Sequence[str]) -> None:
        """Start the simulator with the machines of other stacks of the project too."""
        self._lab("add", *stacks)

    def rewrite(self) -> None:
        """Rewrite the stack file after a change to ``topology``, and reload it in the lab."""
        topologies.write_stack(self.project, self.topology)
        self.start()

    def down(self) -> None:
        """Stop the simulator and remove its files."""
        self._lab("down")

    def output_of(self, *command: str) -> str:
        """Run a command in the project, inside the lab, and return its standard output."""
        return self._lab("run", "--", *command)

    def cpu_seconds(self, *command: str) -> float:
        """Return the CPU time of a command with Pulumi and its plugins, but without the simulator."""
        return float(self.output_of(sys.executable, "-P", cpu_time.__file__, *command).split()[-1])

    def preview(self, project: Path | None = None) -> Cost:
        """Run a preview as `talos-stacks pulumi preview` does."""
        return self.pulumi("preview", *_QUIET, project=project, variables=WITHOUT_CHECKPOINTS)

    def up(self, variables: Mapping[str, str] | None = None) -> Cost:
        """Run `pulumi up`, with more environment variables."""
        return self.pulumi(*_UP, *_QUIET, variables=variables)

    def set_up(self, project: Path | None = None) -> None:
        """Deploy a stack for later measurements. This is faster than `up`, because it writes the state only once."""
        self.pulumi(*_UP, *_QUIET, project=project, variables=WITHOUT_CHECKPOINTS)

    def pulumi(self, *arguments: str, project: Path | None = None, variables: Mapping[str, str] | None = None) -> Cost:
        """Run Pulumi on ``project``, which defaults to the cluster's."""
        stack = BARE if project else topologies.STACK
        command = [self._engine, "--cwd", str(project or self.run.project), *arguments, "--stack", stack]
        environment = {**self.environment(), **(variables or {})}
        return processes.run(wrap_command(self.run, command), environment, self.simulator_pids())

    def environment(self) -> dict[str, str]:
        """Return the lab's environment with bytecode caching enabled, as it is for users."""
        environment = {**self.run.environment(), **self._variables}
        environment.pop("PYTHONDONTWRITEBYTECODE", None)
        return environment

    def simulator_pids(self) -> tuple[int, ...]:
        """Return the simulator's PID, or an empty tuple if it is not running."""
        pid = self.run.settings().get("pid")
        return (int(pid),) if pid else ()

    def _lab(self, action: str, *arguments: str) -> str:
        selection = ["--stack", topologies.STACK, "--project", str(self.project)]
        command = [sys.executable, "-P", "-m", "talos_stacks.cli", "lab", action, *selection, *arguments]
        environment = os.environ | self._variables | {"PATH": self._path}
        environment.pop("PYTHONDONTWRITEBYTECODE", None)
        result = subprocess.run(command, cwd=self.project, env=environment, capture_output=True, text=True, check=False)
        if result.returncode:
            raise processes.CommandError(f"lab {action} {' '.join(arguments)}:\n{result.stdout}{result.stderr}")
        return result.stdout


def bench_lab(nodes: int, speed: float | None = None) -> AbstractContextManager[BenchLab]:
    """Start a lab with ``nodes`` bare-metal machines, and stop it on exit."""
    return lab_of(topologies.cluster(nodes), speed)


@contextmanager
def lab_of(topology: dict[str, Any], speed: float | None = None, checkout: Path = ROOT) -> Iterator[BenchLab]:
    """Start a lab for a cluster, and stop it on exit."""
    with tempfile.TemporaryDirectory(prefix="talos-stacks-bench-") as folder:
        stage = BenchLab(Path(folder), topology, speed, checkout)
        stage.start()
        try:
            yield stage
        finally:
            stage.down()
