"""Interrupts and I/O errors stop every command with at most one line, and no traceback."""

import os
import re
import signal
import subprocess
import sys
from pathlib import Path

import pytest

from talos_stacks.core.console import entrypoint
from talos_stacks.core.process import DEBUG_VARIABLE
from tests.checkout import ROOT

pytestmark = pytest.mark.slow

COMMANDS = {
    "talos-stacks": ["-m", "talos_stacks.cli", "check", "--list"],
    "engine": ["-m", "talos_stacks.engine", "version"],
}
IMPORTED_MODULE = {"talos-stacks": "click", "engine": "mmap"}
"""For each command, a module that it imports at start-up."""


@pytest.fixture(autouse=True)
def untuned_garbage_collector(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(entrypoint, "tune_garbage_collector", lambda: None)


def run_python(*arguments: str, redirection: str = "") -> subprocess.CompletedProcess[str]:
    """Run the interpreter from a shell, so that its streams can be closed."""
    shell = f'set -o pipefail; "$0" "$@" {redirection}'
    command = ["bash", "-c", shell, sys.executable, *arguments]
    buffered = {name: value for name, value in os.environ.items() if name != "PYTHONUNBUFFERED"}
    return subprocess.run(command, cwd=ROOT, env=buffered, capture_output=True, text=True, timeout=60)


@pytest.mark.parametrize("name", COMMANDS)
def test_interrupt_during_imports_exits_silently(name: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    (tmp_path / f"{IMPORTED_MODULE[name]}.py").write_text("import os, signal\nos.kill(os.getpid(), signal.SIGINT)\n")
    monkeypatch.setenv("PYTHONPATH", str(tmp_path))
    command = ["env", "--default-signal=INT", sys.executable, *COMMANDS[name]]  # background jobs ignore SIGINT
    result = subprocess.run(command, cwd=ROOT, capture_output=True, text=True, timeout=60)
    assert (result.returncode, result.stdout, result.stderr) == (-signal.SIGINT, "", "")


def test_interrupt_during_a_lazy_import_exits_silently(tmp_path, monkeypatch):
    (tmp_path / "jinja2.py").write_text("import os, signal\nos.kill(os.getpid(), signal.SIGINT)\n")
    monkeypatch.setenv("PYTHONPATH", str(tmp_path))
    command = ["env", "--default-signal=INT", sys.executable, *COMMANDS["talos-stacks"]]
    result = subprocess.run(command, cwd=ROOT, capture_output=True, text=True, timeout=60)
    assert (result.returncode, result.stdout, result.stderr) == (entrypoint.INTERRUPTED, "", "")


def test_broken_pipe_prints_no_error() -> None:
    result = run_python(*COMMANDS["talos-stacks"], redirection="| true")
    assert result.stderr == ""
    assert result.returncode in (0, 1)  # the command may finish before the pipe closes


@pytest.mark.parametrize("name", COMMANDS)
def test_closed_stdout_is_reported_before_any_work(name: str) -> None:
    result = run_python(*COMMANDS[name], redirection=">&-")
    assert (result.returncode, result.stderr) == (1, "standard output is closed; nothing was done\n")


@pytest.mark.skipif(not Path("/dev/full").exists(), reason="there is no /dev/full")
def test_full_output_device_is_reported() -> None:
    result = run_python(*COMMANDS["talos-stacks"], redirection="> /dev/full")
    assert result.returncode == 1
    assert result.stderr.removeprefix("error: ") == "No space left on device\n"


@pytest.mark.parametrize("debug", ["", "1"])
@pytest.mark.parametrize("name", COMMANDS)
def test_internal_error_names_its_module_and_never_its_text(
    name: str, debug: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    source = "secret = 'hunter2'\ntry:\n    {}[secret]\nexcept KeyError:\n    raise ValueError(secret)\n"
    (tmp_path / f"{IMPORTED_MODULE[name]}.py").write_text(source)
    monkeypatch.setenv("PYTHONPATH", str(tmp_path))
    monkeypatch.setenv(DEBUG_VARIABLE, debug)
    result = run_python(*COMMANDS[name])
    first, _, frames = result.stderr.partition("\n")
    hint = "" if debug else "; set TALOS_STACKS_DEBUG=1 to see the traceback"
    assert result.returncode == 1 and "hunter2" not in result.stderr
    assert re.fullmatch(rf"internal error: ValueError in talos_stacks(\.\w+)+ line \d+{hint}", first)
    assert ("raise ValueError(secret)\n  caused by KeyError:" in frames) if debug else not frames


def test_command_works_with_closed_stderr() -> None:
    result = run_python(*COMMANDS["talos-stacks"], redirection="2>&-")
    assert result.returncode == 0 and result.stdout


def test_interrupt_during_command_exits_with_130() -> None:
    def interrupted() -> int:
        raise KeyboardInterrupt

    assert entrypoint.run(lambda: interrupted) == 130


def test_os_error_is_reported_in_one_line(capsys: pytest.CaptureFixture[str]) -> None:
    def failing() -> int:
        Path("/proc/self/nothing").read_text()
        return 0

    assert entrypoint.run(lambda: failing) == 1
    assert capsys.readouterr().err == "/proc/self/nothing: No such file or directory\n"
