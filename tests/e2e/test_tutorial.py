"""Follow the tutorial in a lab: run its commands as written, make its edits, and compare the output that it quotes."""

import os
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest
import yaml

from tests.docs.examples import EXCERPT, STACK_FILE, merge
from tests.docs.pages import blocks
from tests.e2e.support.rehearsal import LONGEST_RUN

pytestmark = pytest.mark.stack

PAGE = "docs/tutorial/first-cluster.md"


class Terminal:
    """Runs scripts in bash, and keeps the working directory from one to the next."""

    def __init__(self, folder: Path) -> None:
        self.directory = folder
        self._directory_file = folder / "directory"
        inherited = os.environ.keys() - {"PYTHONPATH", "LAB_HOME", "MAKEFLAGS", "PULUMI_STACK"}
        path = os.pathsep.join([str(Path(sys.executable).parent), os.environ["PATH"]])
        self._environment = {name: os.environ[name] for name in inherited} | {"PATH": path, "NO_COLOR": "1"}

    def run(self, script: str) -> str:
        """Return the output of a script in which every command succeeds."""
        result = subprocess.run(
            ["bash", "-eo", "pipefail", "-c", f'{script}\npwd >"$0"', self._directory_file],
            cwd=self.directory,
            env=self._environment,
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            timeout=LONGEST_RUN,
        )
        assert result.returncode == 0, script + result.stdout + result.stderr
        self.directory = Path(self._directory_file.read_text().strip())
        return result.stdout


@pytest.fixture
def terminal(tmp_path: Path) -> Iterator[Terminal]:
    terminal = Terminal(tmp_path)
    yield terminal
    if (terminal.directory / ".lab").exists():
        terminal.run("make lab-down")


def test_tutorial_works_as_written(terminal: Terminal) -> None:
    installation, *steps = blocks(PAGE, "console", "yaml", "text")
    assert installation.text == "pipx install WHEEL_URL\n", "tests/tools/release covers this step"
    output = ""
    for step in steps:
        if step.language == "console":
            output = terminal.run(step.text)
        elif step.language == "text":
            assert step.text.strip() in output, f"{step} is not in the output"
        elif excerpt := EXCERPT.match(step.text):
            file = terminal.directory / f"Pulumi.{excerpt['stack']}.yaml"
            change = {"config": {excerpt["key"]: yaml.safe_load(step.text)}}
            file.write_text(yaml.safe_dump(merge(yaml.safe_load(file.read_text()), change), sort_keys=False))
        else:
            file = terminal.directory / f"Pulumi.{STACK_FILE.match(step.text)['stack']}.yaml"
            assert yaml.safe_load(file.read_text()) == yaml.safe_load(step.text)
    assert (terminal.directory / "out/rehearsal-demo.html").is_file()
    assert not (terminal.directory / ".lab/demo").exists()
