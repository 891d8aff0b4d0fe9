"""The same cluster without the engine, for hundreds of runs: each is a fork that has imported everything before."""

import contextlib
import os
import sys
from collections.abc import Callable, Iterator, Mapping, Sequence
from multiprocessing import get_context
from multiprocessing.context import ForkServerProcess
from pathlib import Path
from typing import Any

from talos_stacks.cli.main import main
from talos_stacks.lifecycle.snapshots import restore as restoring
from talos_stacks.machinery import generate_secrets
from talos_stacks.machinery.secrets import write_secrets_yaml
from talos_stacks.simulator import namespace
from talos_stacks.simulator.project import add_machines
from talos_stacks.simulator.stackfile import read
from tests.chaos import run
from tests.chaos.cluster import Cluster

FORKS = get_context("forkserver")
FORKS.set_forkserver_preload(["pytest", "tests.chaos.swift", "tests.chaos.warm"])


class SwiftCluster(Cluster):
    """The engine makes it, and has nothing to do with it afterwards."""

    short, long = 6, 60
    has_kubernetes = False

    def __init__(self, folder: Path) -> None:
        """Give it machine secrets that are known here."""
        super().__init__(folder)
        self._bundle = generate_secrets("v1.12")
        secrets = self.project / "secrets.yaml"
        secrets.touch(mode=0o600)
        secrets.write_text(write_secrets_yaml(self._bundle))
        self.topology["secrets"] = {"importFrom": secrets.name}
        self.save()

    @contextlib.contextmanager
    def living(self) -> Iterator["SwiftCluster"]:
        """The cluster up, and on record."""
        with super().living():
            self._do(run.adopt)
            yield self

    def save(self) -> None:
        """Write the stack file, and rack what a running lab does not have yet."""
        self.write()
        if self.run.settings():
            add_machines(read(self.stack, self.project), self.run)

    @property
    def said(self) -> str:
        """The last words of runs."""
        return self._log.read_text()[-4000:]

    def attempt(self, events: int) -> str:
        """Run ``up`` likewise."""
        far, process = self.far(events), self._begun(run.up, self._given)
        while process.is_alive():
            if far():
                process.kill()
                process.join()
                return "killed"
            process.join(0.02)
        return "failed" if process.exitcode else "ended well"

    def go_on(self) -> None:
        """Run it again, which has to end well."""
        self._do(run.up)

    def left(self) -> list[str]:
        """Return what is not as it is wanted, on the machines and in Kubernetes."""
        return [] if self._ended(run.look, self._given) else [self.said]

    def replace(self, name: str) -> None:
        """Let a machine leave, and join again."""
        self._do(run.up, name)

    def talos_stacks(self, *arguments: str) -> str:
        """Run one of the program's own commands likewise."""
        answer = self.run.folder / "answer"
        where = ("--project", str(self.project), "--stack", self.stack)
        assert self._ended(command, answer, (*arguments, *where)), self.said
        return answer.read_text()

    @property
    def _log(self) -> Path:
        return self.run.folder / "runs.log"

    @property
    def _given(self) -> run.Given:
        return run.Given(self.topology, self.project / "patches", self._bundle, self.run.folder / "record.json")

    def _do(self, work: Callable[..., None], *arguments: str) -> None:
        assert self._ended(work, self._given, *arguments), self.said

    def _ended(self, work: Callable[..., None], *arguments: Any) -> bool:
        """Do it in a process of its own; return whether it ended well."""
        process = self._begun(work, *arguments)
        process.join()
        return process.exitcode == 0

    def _begun(self, work: Callable[..., None], *arguments: Any) -> ForkServerProcess:
        settings = self.run.settings()
        world = settings["pid"] if settings["sealed"] else None
        process = FORKS.Process(target=inside, args=(world, self.run.environment(), self._log, work, arguments))
        process.start()
        return process


def inside(
    world: int | None, environment: Mapping[str, str], log: Path, work: Callable[..., None], arguments: Sequence[Any]
) -> None:
    """Go into the lab with this process, and do the work there."""
    if world:
        namespace.enter(world)
    os.environ |= environment
    sys.stdout = sys.stderr = log.open("a", buffering=1)  # what breaks is written when this is over
    work(*arguments)


def command(answer: Path, arguments: Sequence[str]) -> None:
    """Run ``talos-stacks``, and keep what it prints."""
    restoring.HOLDS = 3.0  # seconds: in a lab a leader is elected sooner
    with answer.open("w") as out, contextlib.redirect_stdout(out):
        code = main(arguments)
    sys.exit(code)
