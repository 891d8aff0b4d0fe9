"""Build a pinned Go program once per user, and show how far the build is."""

import os
import shutil
import subprocess
import sys
import time
from collections import deque
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from pathlib import Path

from talos_stacks.core.errors import CliError
from talos_stacks.engine.launcher import FEWER_COLLECTIONS
from talos_stacks.engine.locks import hold

_BYTES_PER_SECOND = 95_000
"""How much source one core compiles, measured with Pulumi's packages on a 2 GHz Xeon."""
_LINK_SHARE = 0.03
"""An allowance for the linker's time on one core, as a share of the compiler's."""
_USEFUL_CORES = 8
"""With more cores, packages mostly wait for their imports."""
_TRUSTED_AFTER = 0.1
"""The share of the source after which this machine's pace replaces the estimate."""
_LONGEST_SILENCE = 60
"""The seconds after which a log gets a line, even if no further tenth is done."""


class BuildProgress:
    """One updating line on a terminal, and a line for each tenth elsewhere."""

    def __init__(self, sizes: Mapping[str, int], report: Callable[[str], None]) -> None:
        """``sizes`` has the bytes of source in each package that must be compiled."""
        self._pending = dict(sizes)
        self._packages = len(sizes)
        self._total = max(sum(sizes.values()), 1)
        self._done = 0
        self._report = report
        self._started = time.monotonic()
        self._last_line = self._started
        self._last_tenth = 0
        self._cores = _count_cores()
        self._compile_time = self._total / _BYTES_PER_SECOND / min(self._cores, _USEFUL_CORES)
        self._link_time = self._total / _BYTES_PER_SECOND * _LINK_SHARE

    def estimate(self) -> str:
        """Return the expected duration of the whole build, as text."""
        cores = "1 idle core" if self._cores == 1 else f"{self._cores} idle cores"
        return f"about {format_estimate(self._compile_time + self._link_time)} on {cores}"

    def advance(self, line: str) -> None:
        """Take a line of ``go build -v``, which names each package when it starts to compile it."""
        if line not in self._pending:
            return
        self._done += self._pending.pop(line)
        now = time.monotonic()
        tenth = self._done * 10 // self._total
        if sys.stderr.isatty():
            show_status(self._describe(now - self._started))
        elif tenth > self._last_tenth or now - self._last_line > _LONGEST_SILENCE:
            self._last_tenth = tenth
            self._last_line = now
            self._report(self._describe(now - self._started))

    def _describe(self, elapsed: float) -> str:
        share = self._done / self._total
        count = f"    {int(share * 100):3}%  {self._packages - len(self._pending)} of {self._packages} packages"
        if not self._pending:
            return f"{count}, linking"
        slowdown = 1.0
        if share >= _TRUSTED_AFTER:
            slowdown = elapsed / (share * self._compile_time)
        left = ((1 - share) * self._compile_time + self._link_time) * slowdown
        return f"{count}, about {format_estimate(left)} left"


def show_status(line: str) -> None:
    """Replace the last line of a terminal. Anywhere else, do nothing."""
    if sys.stderr.isatty():
        sys.stderr.write(f"\r\033[K{line}")
        sys.stderr.flush()


def format_estimate(seconds: float) -> str:
    """Format a duration in tens of seconds, or in minutes from a minute and a half."""
    if seconds < 90:
        return f"{max(round(seconds / 10), 1) * 10} s"
    return f"{round(seconds / 60)} min"


def _count_cores() -> int:
    if hasattr(os, "sched_getaffinity"):
        return len(os.sched_getaffinity(0))
    return os.cpu_count() or 1


GO_VERSION = "1.27"
"""The oldest Go that builds every tool, so that users install it only once."""
_COMPILER_FLAGS = "-gcflags=all=-dwarf=false"
"""Without debug information, the build is faster. All tools use the same flags, so they share compiled packages."""
_PARALLEL_DOWNLOADS = {"GOMAXPROCS": "16"}
"""By default, Go downloads only one module for each core at a time."""
_STALE_PACKAGES = "{{if .Stale}}stale\t{{.ImportPath}}\t{{.Dir}}{{range .GoFiles}}\t{{.}}{{end}}{{end}}"


class ToolError(CliError):
    """A tool is missing and cannot be provided. The message includes the fix."""


@dataclass(frozen=True)
class BuildPlan:
    folder: Path
    """The folder with go.mod and go.sum."""
    package: str
    program: Path
    linker_flags: str
    build_time: str
    """The approximate build time on two cores, as text, for when Go does not list the packages."""
    reason: str
    """Why the program on PATH cannot be used."""
    release_page: str = ""
    """Where users can get the program instead."""


def build_program(plan: BuildPlan, report: Callable[[str], None]) -> None:
    """Build a program. The binary appears atomically. Raises ToolError."""
    program = plan.program
    program.parent.mkdir(parents=True, exist_ok=True)
    with hold(program.parent / ".lock", lambda: report(f"==> waiting: another process is building {program.name}")):
        if program.exists():
            return
        compiler = shutil.which("go")
        if not compiler:
            raise ToolError(
                f"{plan.reason}, and Go is not available to build {program.name}; install Go"
                f" ({GO_VERSION} or newer, https://go.dev/dl), or a supported {program.name}"
                + (f" from {plan.release_page}" if plan.release_page else "")
            )
        report(f"==> building {program.parent.name}, once")
        started = time.monotonic()
        _compile(compiler, plan, report)
        minutes, seconds = divmod(round(time.monotonic() - started), 60)
        report(f"==> built {program} in {minutes} min {seconds} s")


def _compile(compiler: str, plan: BuildPlan, report: Callable[[str], None]) -> None:
    sizes = _fetch_sources(compiler, plan, report)
    progress = BuildProgress(sizes, report)
    if sizes:
        report(f"    compiling {len(sizes)} packages takes {progress.estimate()}")
    else:
        report(f"    compiling takes about {plan.build_time} on two cores")
    temporary = plan.program.with_name(f".{plan.program.name}.{os.getpid()}")
    flags = [_COMPILER_FLAGS, "-ldflags", f"-s -w {plan.linker_flags}"]
    command = [compiler, "build", "-v", "-o", str(temporary), *flags, plan.package]
    last_lines: deque[str] = deque(maxlen=12)

    def read(line: str) -> None:
        last_lines.append(line)
        progress.advance(line)

    try:
        if _run_go(command, plan.folder, FEWER_COLLECTIONS, read):
            raise ToolError("the build failed; the last lines were:\n  " + "\n  ".join(last_lines))
        temporary.replace(plan.program)
    finally:
        temporary.unlink(missing_ok=True)


def _fetch_sources(compiler: str, plan: BuildPlan, report: Callable[[str], None]) -> dict[str, int]:
    """Download the modules, and return the bytes of source in each package that Go's build cache lacks.

    If this fails, the build tries again and reports the error.
    """
    sizes: dict[str, int] = {}
    modules: list[str] = []

    def read(line: str) -> None:
        if line.startswith("go: downloading "):
            modules.append(line)
            if len(modules) == 1:
                report("    downloading its Go modules")
            show_status(f"    {len(modules)} so far")
        elif line.startswith("stale\t"):
            _, package, folder, *files = line.split("\t")
            sizes[package] = sum(Path(folder, name).stat().st_size for name in files)

    command = [compiler, "list", "-deps", "-f", _STALE_PACKAGES, _COMPILER_FLAGS, plan.package]
    _run_go(command, plan.folder, _PARALLEL_DOWNLOADS, read)
    return sizes


def _run_go(command: list[str], folder: Path, defaults: Mapping[str, str], read: Callable[[str], None]) -> int:
    """Run a Go command with the pinned modules, pass each line of its output to ``read``, and return its exit code.

    The user's environment overrides ``defaults``. Raises ToolError if Go cannot be started.
    """
    flags = " ".join(word for word in os.environ.get("GOFLAGS", "").split() if not word.startswith("-mod"))
    environment = {**defaults, **os.environ, "GOFLAGS": f"{flags} -mod=readonly -buildvcs=false".strip()}
    environment["GOWORK"] = "off"
    try:
        process = subprocess.Popen(
            command, cwd=folder, env=environment, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, encoding="utf-8"
        )
    except OSError as error:
        raise ToolError(
            f"{command[0]} is on PATH but cannot be started ({error.strerror}); repair or reinstall Go"
        ) from error
    try:
        with process:
            for line in process.stdout or ():
                read(line.rstrip())
    finally:
        show_status("")
    return process.returncode
