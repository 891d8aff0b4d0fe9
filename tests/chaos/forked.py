"""A campaign's cluster without Pulumi, for hundreds of updates. Each runs in a fork with all modules imported."""

import contextlib
import json
import os
import sys
from collections.abc import Callable, Iterator, Mapping, Sequence
from multiprocessing import get_context
from multiprocessing.context import ForkServerProcess
from pathlib import Path
from typing import Any

from talos_stacks.cli.main import main
from talos_stacks.engine import stack_state
from talos_stacks.lifecycle.snapshots import restore
from talos_stacks.machinery import generate_secrets
from talos_stacks.machinery.secrets import write_secrets_yaml
from talos_stacks.simulator.lab.project import add_machines
from talos_stacks.simulator.networking import namespace
from talos_stacks.simulator.rehearsal.update import Promise
from talos_stacks.simulator.stackfile import read
from tests.chaos import run
from tests.chaos.cluster import Cluster
from tests.versions import DEFAULT

FORKS = get_context("forkserver")
FORKS.set_forkserver_preload(["pytest", "tests.chaos.forked", "tests.chaos.preload"])


class ForkedCluster(Cluster):
    """Pulumi creates the cluster. All later updates are those of run.py."""

    short_timeout, long_timeout = 6, 60
    can_upgrade_kubernetes = False

    def __init__(self, folder: Path, versions: Mapping[str, str] = DEFAULT) -> None:
        """Import generated machine secrets, which the updates need without a Pulumi state."""
        super().__init__(folder, versions)
        self._bundle = generate_secrets(versions["contract"])
        secrets = self.project / "secrets.yaml"
        secrets.touch(mode=0o600)
        secrets.write_text(write_secrets_yaml(self._bundle))
        self.topology["secrets"] = {"importFrom": secrets.name}
        self.save()

    @contextlib.contextmanager
    def deployed(self) -> Iterator[ForkedCluster]:
        """Deploy the cluster, and record it as up to date."""
        with contextlib.ExitStack() as stack:
            with self.confirming():  # with imported secrets, the machines might already run the cluster
                stack.enter_context(super().deployed())
            self._run(run.adopt)
            yield self

    def save(self) -> None:
        """Write the stack file, and add the machines that a running lab lacks."""
        self.write()
        if self.run.settings():
            add_machines(read(self.stack, self.project), self.run)

    @property
    def log_tail(self) -> str:
        return self._log.read_text()[-4000:]

    def attempt(self, events: int) -> str:
        is_reached, process = self.kill_condition(events), self._start(run.up, self._inputs)
        while process.is_alive():
            if is_reached():
                process.kill()
                process.join()
                return "killed"
            process.join(0.02)
        return "failed" if process.exitcode else "succeeded"

    def plan(self) -> Promise:
        self._run(run.write_plan, path := self.run.folder / "plan.json")
        return json.loads(path.read_text())

    def resume(self) -> None:
        self._run(run.up)

    def problems(self) -> list[str]:
        """Return how the nodes and Kubernetes differ from the desired state."""
        return [] if self._succeeds(run.verify, self._inputs) else [self.log_tail]

    def replace(self, name: str) -> None:
        self._run(run.up, name)

    def cli(self, *arguments: str) -> str:
        """Run ``talos-stacks`` in a fork. It must succeed."""
        output_file = self.run.folder / "answer"
        options = ("--project", str(self.project), "--stack", self.stack)
        assert self._succeeds(_run_cli, output_file, self._inputs.state_file, (*arguments, *options)), self.log_tail
        return output_file.read_text()

    @property
    def _log(self) -> Path:
        return self.run.folder / "runs.log"

    @property
    def _inputs(self) -> run.Inputs:
        return run.Inputs(self.topology, self.project / "patches", self._bundle, self.run.folder / "record.json")

    def _run(self, function: Callable[..., None], *arguments: Any) -> None:
        assert self._succeeds(function, self._inputs, *arguments), self.log_tail

    def _succeeds(self, function: Callable[..., None], *arguments: Any) -> bool:
        """Run a function in a fork, and return whether it succeeded."""
        process = self._start(function, *arguments)
        process.join()
        return process.exitcode == 0

    def _start(self, function: Callable[..., None], *arguments: Any) -> ForkServerProcess:
        settings = self.run.settings()
        simulator = settings["pid"] if settings["sealed"] else None
        process = FORKS.Process(
            target=_run_in_lab, args=(simulator, self.run.environment(), self._log, function, arguments)
        )
        process.start()
        return process


def _run_in_lab(
    simulator: int | None,
    environment: Mapping[str, str],
    log: Path,
    function: Callable[..., None],
    arguments: Sequence[Any],
) -> None:
    """Move this process into the lab and run the function."""
    if simulator:
        namespace.enter(simulator)
    os.environ |= environment
    sys.stdout = sys.stderr = log.open("a", buffering=1)  # It stays open for the traceback of a failure.
    function(*arguments)


def _run_cli(output_file: Path, state_file: Path, arguments: Sequence[str]) -> None:
    """Run ``talos-stacks`` with its standard output in a file. Pulumi's state has only the first nodes."""
    read_first_state, record = stack_state.read, json.loads(state_file.read_text())
    stack_state.read = lambda stack: run.with_record(read_first_state(stack), record)
    restore.LEADERLESS_SECONDS = 3.0  # Seconds. A lab elects a leader sooner than a real cluster.
    with output_file.open("w") as out, contextlib.redirect_stdout(out):
        code = main(arguments)
    sys.exit(code)
