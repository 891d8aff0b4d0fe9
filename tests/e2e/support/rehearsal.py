"""A copy of the program that a test may change, rehearsed in a lab of its own with the real engine."""

import json
import shutil
import subprocess
import sys
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import pytest
import yaml

from talos_stacks.simulator import control, lifecycle
from talos_stacks.simulator.exec import entering
from talos_stacks.simulator.run import Run
from talos_stacks.simulator.stackfile import read

CHECKOUT = Path(__file__).resolve().parents[3]
PROGRAM = ("__main__.py", "patches", "provider")
AS_IN_REALITY = {"LAB_IMPORT": "yes", "LAB_RECOVER": "yes", "NO_COLOR": "1"}
"""Variables: machine secrets are imported and etcd starts from a snapshot where the stack file says so."""
LONGEST_RUN = 900.0
"""Seconds after which a command hangs, also on a busy computer."""
Json = dict[str, Any]


class Rehearsal:
    """One stack in one lab. ``project`` is the copy, ``topology`` the cluster in its file, ``config`` the rest."""

    def __init__(self, folder: Path, stack: str = "lab") -> None:
        """Copy the program and a stack of the checkout."""
        self.stack = stack
        self.project = folder / "project"
        self.project.mkdir(parents=True)
        for part in PROGRAM:
            source = CHECKOUT / part
            copy: Callable[..., object] = shutil.copytree if source.is_dir() else shutil.copy
            copy(source, self.project / part)
        project = yaml.safe_load((CHECKOUT / "Pulumi.yaml").read_text())
        project["runtime"]["options"]["virtualenv"] = sys.prefix
        (self.project / "Pulumi.yaml").write_text(yaml.safe_dump(project))
        self.config: Json = yaml.safe_load((CHECKOUT / f"Pulumi.{stack}.yaml").read_text())["config"]
        self.topology: Json = self.config.pop("talos-stacks:cluster", {})
        self.foundation: str | None = self.topology.get("platform", {}).get("foundation")
        if self.foundation:
            shutil.copy(CHECKOUT / f"Pulumi.{self.foundation}.yaml", self.project)
        self.engine: tuple[str, ...] = ("pulumi",)
        """What is typed in place of pulumi."""
        self.run = Run(stack, folder / "runs")
        self._entries: list[Json] = []
        self._read = 0  # bytes of the journal: it grows long, and is asked for again and again
        self.save()

    def save(self) -> None:
        """Write the stack file; racks what a running lab does not have yet."""
        self.write()
        if self.run.settings():
            self.start()

    def write(self) -> None:
        """Write the stack file alone."""
        config = {**({"talos-stacks:cluster": self.topology} if self.topology else {}), **self.config}
        (self.project / f"Pulumi.{self.stack}.yaml").write_text(yaml.safe_dump({"config": config}, sort_keys=False))

    def patch(self, path: str, text: str) -> None:
        """Add or replace a file of patches/."""
        file = self.project / "patches" / path
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_text(text)

    def start(self) -> None:
        """Start the lab with its machines, and an empty Pulumi stack; one that is up gets what it lacks."""
        with pytest.MonkeyPatch.context() as patch:
            for name, value in AS_IN_REALITY.items():
                patch.setenv(name, value)
            lifecycle.start(self.run, read(self.stack, self.project), print)

    @contextmanager
    def living(self) -> Iterator["Rehearsal"]:
        """The lab with its cluster up, and the foundation under it, until the block ends."""
        self.start()
        try:
            if self.foundation:
                self.up("--stack", self.foundation)
            self.up()
            yield self
        finally:
            self.down()

    def down(self) -> None:
        """End it; another one begins its journal anew."""
        lifecycle.stop(self.run, print)
        self._entries, self._read = [], 0

    def pulumi(self, *arguments: str, fails: bool = False) -> str:
        """Run pulumi inside and return what it printed; it must succeed, or fail if ``fails``."""
        ended = self.ended(*self.engine, *arguments)
        output = ended.stdout + ended.stderr
        assert (ended.returncode != 0) is fails, (
            f"pulumi {' '.join(arguments)} ended with {ended.returncode}:\n{output}"
        )
        return output

    def command(self, *command: str, fails: bool = False) -> str:
        """Run any command inside and return what it printed; it must succeed, or fail if ``fails``."""
        ended = self.ended(*command)
        assert bool(ended.returncode) is fails, (
            f"{' '.join(command)} ended with {ended.returncode}:\n{ended.stdout}{ended.stderr}"
        )
        return ended.stdout + (ended.stderr if fails else "")

    def ended(self, *command: str) -> "subprocess.CompletedProcess[str]":
        """Run any command inside, as `lab run` does without a process of its own for it, and return how it ended."""
        return subprocess.run(
            entering(self.run, command),
            cwd=CHECKOUT,
            env=self.run.environment() | AS_IN_REALITY,
            capture_output=True,
            text=True,
            timeout=LONGEST_RUN,
            check=False,
        )

    def up(self, *arguments: str, fails: bool = False) -> str:
        """``pulumi up``."""
        return self.pulumi("up", "--yes", "--skip-preview", "--non-interactive", *arguments, fails=fails)

    def steps(self, *arguments: str) -> dict[str, str]:
        """Preview and return what would be done to each resource, by name and kind; what stays the same is left out."""
        output = self.pulumi("preview", "--json", "--non-interactive", *arguments)
        found = first_json(output)["steps"]
        return {name_of(step["urn"]): step["op"] for step in found if step["op"] not in {"same", "refresh", "read"}}

    def node(self, name: str) -> Json:
        """Return a node of the stack file."""
        found: Json = next(node for node in self.topology["nodes"] if node["name"] == name)
        return found

    def state(self, *arguments: str, show_secrets: bool = False) -> list[Json]:
        """Return the resources of the stack, secrets encrypted unless they are asked for."""
        shown = ["--show-secrets"] if show_secrets else []
        deployment = first_json(self.pulumi("stack", "export", *shown, *arguments))["deployment"]
        resources: list[Json] = deployment.get("resources", [])
        return resources

    def configurations(self) -> dict[str, str]:
        """Return the configuration on record of each node, with its secrets."""
        applied = (each for each in self.state(show_secrets=True) if each["type"].endswith(":ConfigurationApply"))
        return {
            name_of(each["urn"]).split()[1]: json.loads(each["inputs"]["machineConfigurationInput"]["plaintext"])
            for each in applied
        }

    def forget(self, name: str) -> None:
        """Take the applied configuration of a node off the record, as after its retirement."""
        urn = next(each["urn"] for each in self.state() if each["urn"].endswith(f":ConfigurationApply::{name}"))
        self.pulumi("state", "delete", "--force", "--target-dependents", "--yes", urn)

    def outputs(self, *, secrets: bool = False) -> Json:
        """Return the outputs of the stack."""
        shown = ["--show-secrets"] if secrets else []
        return first_json(self.pulumi("stack", "output", "--json", *shown))

    def journal(self, event: str | None = None) -> list[Json]:
        """Return what the machines saw, all of it or one kind of event."""
        with self.run.journal.open("rb") as file:
            file.seek(self._read)
            written = file.read()
        whole = written[: written.rfind(b"\n") + 1]  # the machines write on while this reads
        self._read += len(whole)
        self._entries += map(json.loads, whole.splitlines())
        return [entry for entry in self._entries if event in (None, entry["event"])]

    def fault(self, machine: str, name: str, **arguments: float) -> None:
        """Switch a fault on."""
        control.fault(machine, name, arguments, at=self.run.socket)

    def clear(self, machine: str, name: str) -> None:
        """Switch a fault off."""
        control.clear_fault(machine, name, at=self.run.socket)

    def power(self, machine: str, state: str) -> None:
        """Turn a machine on or off, or cycle it."""
        control.power(machine, state, at=self.run.socket)

    def printed(self) -> Iterator[tuple[str, str]]:
        """Yield every text that the run left in files, except the state, which is encrypted value by value."""
        for file in sorted(self.run.folder.rglob("*")):
            if file.is_file() and file.suffix in {".log", ".jsonl", ".json", ".txt"} and "home" not in file.parts:
                yield str(file), file.read_text(errors="replace")

    def inside(self, *command: str) -> list[str]:
        """Return the command line that runs another one inside of this lab, for tests that start it themselves."""
        lab = [sys.executable, "-m", "talos_stacks.simulator", "--project", str(self.project), "run", self.stack, "--"]
        return ["env", f"LAB_HOME={self.run.home}", *lab, *command]


def of_stack(name: str) -> Json:
    """Return the topology of a stack of the checkout."""
    found: Json = yaml.safe_load((CHECKOUT / f"Pulumi.{name}.yaml").read_text())["config"]["talos-stacks:cluster"]
    return found


def first_json(output: str) -> Json:
    """Return the first JSON object in what was printed, which warnings may surround."""
    found: Json = json.JSONDecoder().raw_decode(output, output.index("{"))[0]
    return found


def name_of(urn: str) -> str:
    """Return ``Kind name`` of a URN."""
    kind, name = urn.split("::")[-2:]
    return f"{kind.split(':')[-1]} {name}"
