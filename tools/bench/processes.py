"""Measure a command's wall time, and the CPU time and peak memory of each kind of process that it involves.

The values are sampled from /proc, so up to one sample interval of a process's CPU time is missed.
"""

import os
import subprocess
import threading
import time
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path

SAMPLE_INTERVAL = 0.03
"""Seconds between two samples, at first."""
_SAMPLES_PER_RUN = 100
"""A long command is sampled less often, at this fraction of its time so far, because sampling competes for CPU."""
_TICKS = os.sysconf("SC_CLK_TCK")
_KINDS: tuple[tuple[str, str], ...] = (
    ("engine/tools/language_host.py", "program"),
    ("pulumi-language-", "program"),
    ("talos_stacks.engine.plugin", "lifecycle provider"),
    ("talos_stacks.simulator.fake_providers", "plugin"),
    ("pulumi-resource-", "plugin"),
    ("talos_stacks.simulator.lab.simulation", "simulator"),
    ("/etcd", "etcd"),
    ("/pulumi", "engine"),
)
"""Command line substrings, and the kind of process that each identifies. The first match wins."""


@dataclass
class Usage:
    """The resource usage of one kind of process: total CPU seconds, and the largest peak RSS in MB."""

    cpu: float = 0.0
    memory: float = 0.0


@dataclass
class Cost:
    """The cost of one command. ``uses`` is keyed by the kinds in ``_KINDS``."""

    wall: float
    uses: dict[str, Usage] = field(default_factory=dict)
    output: str = field(default="", repr=False)


class CommandError(Exception):
    """A measured command failed. The message ends with its output."""


def run(
    command: Sequence[str],
    environment: Mapping[str, str],
    beside: Sequence[int] = (),
    interval: float = SAMPLE_INTERVAL,
) -> Cost:
    """Run and measure ``command`` and its descendants. ``beside`` holds the PIDs of other process trees to include."""
    start = time.monotonic()
    process = subprocess.Popen(
        command, env=dict(environment), stdout=subprocess.PIPE, stderr=subprocess.STDOUT, stdin=subprocess.DEVNULL
    )
    with _Sampler([process.pid, *beside], interval) as sampler:
        output = process.communicate()[0].decode(errors="replace")
        wall = time.monotonic() - start
    if process.returncode:
        raise CommandError(f"{' '.join(command)} exited with code {process.returncode}:\n{output[-4000:]}")
    return Cost(wall, sampler.uses(), output)


def classify(command_line: str) -> str | None:
    """Return the kind of process that a command line starts, or None if it is not measured."""
    program = " ".join(command_line.split()[:4])
    return next((kind for text, kind in _KINDS if text in program), None)


class _Sampler:
    """A context manager that samples some processes and their descendants."""

    def __init__(self, roots: Sequence[int], interval: float = SAMPLE_INTERVAL) -> None:
        self._roots, self._interval = roots, interval
        self._stopped = threading.Event()
        self._kinds: dict[int, str] = {}
        self._cpu: dict[int, tuple[float, float]] = {}
        self._memory: dict[int, float] = {}
        self._parents: dict[int, int] = {}
        self._thread = threading.Thread(target=self._watch, daemon=True)

    def __enter__(self) -> _Sampler:
        self._sample()
        self._thread.start()
        return self

    def __exit__(self, *_: object) -> None:
        self._stopped.set()
        self._thread.join()
        self._sample()

    def uses(self) -> dict[str, Usage]:
        """Return the usage so far, by kind."""
        uses: dict[str, Usage] = {}
        for pid, (first, last) in self._cpu.items():
            use = uses.setdefault(self._kinds[pid], Usage())
            use.cpu += last - first
            use.memory = max(use.memory, self._memory[pid])
        return uses

    def _watch(self) -> None:
        start = time.monotonic()
        while not self._stopped.wait(max(self._interval, (time.monotonic() - start) / _SAMPLES_PER_RUN)):
            self._sample()

    def _sample(self) -> None:
        for pid in self._process_tree():
            kind = _kind(pid)
            if kind is None:
                continue
            try:
                cpu, memory = _cpu(pid), _peak_memory(pid)
            except OSError, ValueError, IndexError:
                continue  # it just exited
            if self._kinds.get(pid) != kind:  # a new process, or one that called exec
                before = 0.0 if self._thread.is_alive() else cpu  # exclude CPU time from before the measurement
                self._kinds[pid], self._cpu[pid] = kind, (before, cpu)
            self._cpu[pid] = (self._cpu[pid][0], cpu)
            self._memory[pid] = memory

    def _process_tree(self) -> list[int]:
        """Return the roots and their descendants. Parent PIDs are cached."""
        running = {int(entry) for entry in os.listdir("/proc") if entry.isdigit()}  # noqa: PTH208 - numbers, not paths
        parents = {pid: parent for pid, parent in self._parents.items() if pid in running}
        for pid in running - parents.keys():
            try:
                parents[pid] = int(_stat(pid)[1])
            except OSError, ValueError, IndexError:
                continue  # it just exited
        self._parents = parents
        tree = [pid for pid in self._roots if pid in running]
        for pid in tree:
            tree += [child for child, parent in parents.items() if parent == pid]
        return tree


def _kind(pid: int) -> str | None:
    try:
        line = Path(f"/proc/{pid}/cmdline").read_bytes().replace(b"\0", b" ").decode(errors="replace")
    except OSError:
        return None
    return classify(line)


def _stat(pid: int) -> list[str]:
    return Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()


def _cpu(pid: int) -> float:
    fields = _stat(pid)
    return (int(fields[11]) + int(fields[12])) / _TICKS


def _peak_memory(pid: int) -> float:
    for line in Path(f"/proc/{pid}/status").read_text().splitlines():
        if line.startswith("VmHWM:"):
            return int(line.split()[1]) / 1000
    raise ValueError(f"process {pid} has exited")
