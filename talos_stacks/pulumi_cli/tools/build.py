"""Build a pinned Go program once per user, even if several processes need it at the same time."""

import os
import shutil
import subprocess
import sys
from collections import deque
from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass
from pathlib import Path

from talos_stacks.pulumi_cli.locks import hold

GO_VERSION = "1.26.6"
"""The oldest Go that builds every tool, so that users install it only once."""
_PROGRESS_INTERVAL = 100
"""The number of packages per progress line when stderr is not a terminal."""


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
    """The approximate build time on two cores, as text."""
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
        report(f"==> building {program.parent.name}, once, about {plan.build_time} on two cores")
        temporary = program.with_name(f".{program.name}.{os.getpid()}")
        # Without debug information, the build is faster and the binary smaller.
        flags = ["-gcflags=all=-dwarf=false", "-ldflags", f"-s -w {plan.linker_flags}"]
        command = [compiler, "build", "-v", "-o", str(temporary), *flags, plan.package]
        try:
            _run_go(command, plan.folder, report)
            temporary.replace(program)
        finally:
            temporary.unlink(missing_ok=True)
        report(f"==> {program}")


def _run_go(command: list[str], folder: Path, report: Callable[[str], None]) -> None:
    """Run a Go command with the pinned modules and report its progress. Raises ToolError with its last lines."""
    flags = " ".join(word for word in os.environ.get("GOFLAGS", "").split() if not word.startswith("-mod"))
    environment = os.environ | {"GOFLAGS": f"{flags} -mod=readonly -buildvcs=false".strip(), "GOWORK": "off"}
    try:
        with subprocess.Popen(
            command, cwd=folder, env=environment, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True
        ) as process:
            last_lines = deque(_report_progress(process.stdout or (), report), maxlen=12)
    except OSError as error:
        raise ToolError(
            f"{command[0]} is on PATH but cannot be started ({error.strerror}); repair or reinstall Go"
        ) from error
    if process.returncode:
        raise ToolError("the build failed; the last lines were:\n  " + "\n  ".join(last_lines))


def _report_progress(lines: Iterable[str], report: Callable[[str], None]) -> Iterator[str]:
    """Yield ``lines`` and report them: on one updating line on a terminal, and every hundredth line elsewhere."""
    is_terminal = sys.stderr.isatty()
    for count, line in enumerate((line.rstrip() for line in lines), start=1):
        if is_terminal:
            sys.stderr.write(f"\r\033[K  {count:5} {line[:90]}")
            sys.stderr.flush()
        elif count % _PROGRESS_INTERVAL == 0:
            report(f"  {count:5} {line}")
        yield line
    if is_terminal:
        sys.stderr.write("\r\033[K")
