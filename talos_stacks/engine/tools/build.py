"""Build a pinned Go program once per user, even if several processes need it at the same time."""

import os
import shutil
import subprocess
import time
from collections import deque
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from pathlib import Path

from talos_stacks.engine.launcher import FEWER_COLLECTIONS
from talos_stacks.engine.locks import hold
from talos_stacks.engine.tools.build_progress import BuildProgress, show_status

GO_VERSION = "1.26.6"
"""The oldest Go that builds every tool, so that users install it only once."""
_COMPILER_FLAGS = "-gcflags=all=-dwarf=false"
"""Without debug information, the build is faster. All tools use the same flags, so they share compiled packages."""
_PARALLEL_DOWNLOADS = {"GOMAXPROCS": "16"}
"""By default, Go downloads only one module for each core at a time."""
_STALE_PACKAGES = "{{if .Stale}}stale\t{{.ImportPath}}\t{{.Dir}}{{range .GoFiles}}\t{{.}}{{end}}{{end}}"


class ToolError(Exception):
    """A tool is missing and cannot be provided. The message includes the fix."""


@dataclass(frozen=True)
class BuildPlan:
    """One program to build."""

    folder: Path
    """The folder with go.mod and go.sum."""
    package: str
    program: Path
    """The path of the resulting binary."""
    linker_flags: str
    """Linker flags, if any."""
    build_time: str
    """The approximate build time on two cores, as text, for when Go does not list the packages."""
    reason: str
    """Why the program on PATH cannot be used."""
    release_page: str = ""
    """Where users can get the program instead."""


def build(plan: BuildPlan, report: Callable[[str], None]) -> None:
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
