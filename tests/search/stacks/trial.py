"""One combination while it runs: what the operator means, what goes wrong, and what the commands then do."""

import os
import shlex
import signal
import subprocess
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass, field

from talos_stacks.simulator.lab.exec import wrap_command
from tests.search.clusters import Cluster, Json
from tests.search.stacks.site import TALOS_STACKS, Site, stack_file
from tests.search.stacks.terminal import Transcript, converse
from tests.waiting import eventually

_PULUMI = """#!/bin/sh
ulimit -S -f unlimited
case " $* " in *" preview "*) ;; *) exec {pulumi} "$@" ;; esac
[ -z "$TALOS_STACKS_ONLY_STATE" ] || exec {pulumi} "$@"
{pulumi} "$@"
code=$?
[ ! -e {edited} ] || {{ mv {edited} {stack_file} && touch {stack_file}; }}
exit $code
"""
"""Runs Pulumi without the command's limit on file sizes, and saves an edit when the plan's preview has ended."""


@dataclass(frozen=True)
class Attempt:
    """One run of `talos-stacks`, with the journal entries of that time."""

    words: Sequence[str]
    transcript: Transcript
    entries: list[Json]


@dataclass
class Trial:
    """A command and a disturbance change these attributes before the command runs."""

    site: Site
    cluster: Cluster
    stack: str
    """The stack that the operator selects. Unless it is the cluster's, both clusters are foreign."""
    topology: Json
    """The cluster in that stack's file."""
    named: set[tuple[str, str]]
    """The disks that the operator means to erase, as ``Cluster.disk_of`` gives them."""
    snapshot_of: Cluster
    options: list[str] = field(default_factory=list)
    environment: dict[str, str] = field(default_factory=dict)
    file_limit: int | None = None
    """The size in bytes from which the command's own writes fail."""
    before_answer: Callable[[], None] | None = None
    """Acts only at the first question of all attempts."""
    stage: Callable[[], bool] | None = None
    """Returns whether the update has come far enough for ``at_stage``."""
    at_stage: Callable[[subprocess.Popen], None] = lambda _: None
    afterwards: Callable[[], None] | None = None
    """Ends the disturbance, or reverts the stack file. The operator then runs the command again."""
    after_preview: Callable[[Json], None] | None = None
    """Edits the cluster in the stack file after a preview has read it."""
    has_lost_state: bool = False
    must_succeed: bool = False
    """Whether nothing is in the way of the last attempt."""
    checks: list[Callable[[], Iterable[str]]] = field(default_factory=list)
    """Each yields what is wrong after a last attempt that has succeeded, besides the command's own effect."""
    attempts: list[Attempt] = field(default_factory=list)
    _output: str = ""

    @property
    def own_machines(self) -> list[str]:
        """The machines of the selected stack."""
        names = [*self.cluster.addresses, *(node["name"] for node in self.topology["nodes"])]
        return list(dict.fromkeys(names)) if self.stack == self.cluster.name else []

    @property
    def talosconfig(self) -> str:
        return str(self.site.export(self.cluster) / "talosconfig")

    @property
    def last(self) -> Transcript:
        return self.attempts[-1].transcript

    def node(self, name: str) -> Json:
        """Return a node of the stack file."""
        return next(node for node in self.topology["nodes"] if node["name"] == name)

    def entries(self, event: str) -> list[Json]:
        """Return the journal entries of one event during all attempts."""
        return [entry for attempt in self.attempts for entry in attempt.entries if entry["event"] == event]

    def machines_with(self, event: str) -> set[str]:
        return {entry["machine"] for entry in self.entries(event)}

    def expect(self, has_happened: Callable[[], bool], description: str) -> None:
        """Require that the last attempt succeeds, with one more effect."""
        self.must_succeed = True
        self.checks.append(lambda: [] if has_happened() else [f"it is not true that {description}"])

    def after_event(self, event: str, machine: str) -> Callable[[], bool]:
        """Return a stage that begins with the next such entry of the journal."""
        lab = self.site.lab
        since = len(lab.journal())
        return lambda: machine in lab.machines_with(event, since)

    def after_output(self, text: str) -> Callable[[], bool]:
        """Return a stage that begins when the command prints a text."""
        return lambda: text in self._output

    def interrupt(self, process: subprocess.Popen) -> None:
        """Press Ctrl-C."""
        os.killpg(process.pid, signal.SIGINT)

    def save(self) -> None:
        """Write the stack file."""
        self.site.write_stack(self.stack, self.topology)

    def operate(self, words: Sequence[str]) -> None:
        """Do what the operator does to get a command's effect."""
        self.run(words)
        if self.afterwards:
            self.afterwards()
            self.run(words)

    def run(self, words: Sequence[str]) -> Transcript:
        """Save the stack file, run `talos-stacks` in a terminal, and wait for the erasures that it has started."""
        lab = self.site.lab
        self.save()
        since = len(lab.journal())
        command = wrap_command(lab.run, self._limited([*TALOS_STACKS, *words]))
        transcript = converse(command, self.site.project, self._environment(), self._before_answer, self._meanwhile)
        eventually(lambda: all(it["stage"] != "resetting" for it in lab.machines().values()), what="the resets")
        self.attempts.append(Attempt(words, transcript, lab.journal()[since:]))
        return transcript

    def _before_answer(self) -> None:
        if disturb := self.before_answer:
            self.before_answer = None
            disturb()

    def _meanwhile(self, process: subprocess.Popen, output: str) -> None:
        self._output = output
        if self.stage and self.stage():
            self.stage = None
            self.at_stage(process)

    def _limited(self, command: list[str]) -> list[str]:
        if self.file_limit is None:
            return command
        # Python would store truncated bytecode.
        script = f'ulimit -S -f {self.file_limit // 512} && PYTHONDONTWRITEBYTECODE=1 exec "$@"'
        return ["sh", "-c", script, "sh", *command]

    def _environment(self) -> dict[str, str]:
        """Return the lab's environment, with a wrapper of Pulumi first on PATH."""
        site = self.site
        wrapper, edited = site.home / "bin/pulumi", site.home / "edited.yaml"
        edited.unlink(missing_ok=True)
        if self.after_preview:
            self.after_preview(self.topology)
            edited.write_text(stack_file(self.topology))
        paths = {"pulumi": site.lab.run.bin / "pulumi", "edited": edited, "stack_file": site.stack_path(self.stack)}
        wrapper.parent.mkdir(exist_ok=True)
        wrapper.write_text(_PULUMI.format_map({key: shlex.quote(str(path)) for key, path in paths.items()}))
        wrapper.chmod(0o755)
        environment = site.environment() | self.environment
        return environment | {"PATH": os.pathsep.join([str(wrapper.parent), environment["PATH"]])}
