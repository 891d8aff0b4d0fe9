"""A state backend that does not respond is reported as such."""

import subprocess
from pathlib import Path

import pytest

from talos_stacks.core.errors import CliError
from talos_stacks.engine import backend


def test_timeout_names_the_command_and_the_fix(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    def hang(*arguments: str, timeout: float, **_: object) -> None:
        raise subprocess.TimeoutExpired(arguments, timeout)

    monkeypatch.setattr(backend, "find_tool", lambda _: Path("pulumi"))
    monkeypatch.setattr(backend, "run_pulumi", hang)
    with pytest.raises(CliError, match=r"`pulumi whoami` did not finish within \d+ seconds; check the connection"):
        backend.run_in_project(tmp_path, "whoami")
