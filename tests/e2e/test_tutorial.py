"""Follow the tutorial with only the installed wheel: run its commands, make its edits, and compare its output."""

import os
import re
import signal
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest
import yaml

from talos_stacks.core.console.entrypoint import INTERRUPTED
from talos_stacks.engine.processes import wait_until
from tests.docs.examples import EXCERPT, STACK_FILE, merge
from tests.docs.outputs import assert_quotes
from tests.docs.pages import blocks
from tests.e2e.support.installation import install_wheel
from tests.e2e.support.rehearsal import LONGEST_RUN
from tests.terminal import ENVIRONMENT, Screen, final_text, layout_problems, plain

pytestmark = [pytest.mark.stack, pytest.mark.smoke]

PAGE = "docs/tutorial/first-cluster.md"
CTRL_C = re.compile(r"(?P<command>.*) # press Ctrl-C when it waits for (?P<node>\S+)")


class Terminal:
    """Runs scripts in bash on a color terminal of 80 columns, and keeps the working directory from one to the next."""

    def __init__(self, folder: Path, programs: Path) -> None:
        self.directory = folder
        self.problems: list[str] = []
        """The lines so far that are too wide, or have a broken escape code."""
        self._directory_file = folder / "directory"
        inherited = os.environ.keys() - {"PYTHONPATH", "LAB_HOME", "MAKEFLAGS", "PULUMI_STACK"}
        path = os.pathsep.join([str(programs), os.environ["PATH"]])
        self._environment = {name: os.environ[name] for name in inherited} | ENVIRONMENT | {"PATH": path}

    def run(self, script: str) -> str:
        """Return the output of a script in which every command succeeds."""
        words = ["bash", "-eo", "pipefail", "-c", f'{script}\npwd >"$0"', str(self._directory_file)]
        with Screen() as screen, self._start(words, screen) as process:
            code = process.wait(LONGEST_RUN)
        output = self._check(screen)
        assert code == 0, script + output
        self.directory = Path(self._directory_file.read_text().strip())
        return output

    def interrupt(self, command: str, node: str) -> str:
        """Signal a command's process group as Ctrl-C does once it waits for the node, and return the output."""
        # The node's row in the progress table may continue on the next line.
        waiting = re.compile(rf"{node} .*\s+waiting\s+for\s+the\s+node\s+to\s+come\s+back")
        words = ["env", "--default-signal=INT", *command.split()]  # background jobs ignore SIGINT
        with Screen() as screen, self._start(words, screen) as process:
            wait_until(
                lambda: process.poll() is not None or bool(waiting.search(plain(screen.text))), within=LONGEST_RUN
            )
            assert process.poll() is None, final_text(screen.text)
            os.killpg(process.pid, signal.SIGINT)
            assert process.wait(LONGEST_RUN) == INTERRUPTED, final_text(screen.text)
        return self._check(screen)

    @contextmanager
    def _start(self, words: list[str], screen: Screen) -> Iterator[subprocess.Popen[bytes]]:
        with subprocess.Popen(
            words,
            cwd=self.directory,
            env=self._environment,
            stdin=subprocess.DEVNULL,
            stdout=screen.device,
            stderr=screen.device,
            start_new_session=True,
        ) as process:
            try:
                yield process
            finally:
                if process.poll() is None:
                    os.killpg(process.pid, signal.SIGKILL)

    def _check(self, screen: Screen) -> str:
        self.problems += layout_problems(screen.text)
        return final_text(screen.text)


@pytest.fixture
def terminal(tmp_path: Path) -> Iterator[Terminal]:
    """A terminal in which `talos-stacks` is the installed wheel's, and `make` fails."""
    programs = install_wheel(tmp_path).parents[2] / "bin"
    (programs / "make").write_text("#!/bin/sh\nexit 1\n")
    (programs / "make").chmod(0o755)
    terminal = Terminal(tmp_path, programs)
    yield terminal
    if (terminal.directory / ".lab").exists():
        terminal.run("talos-stacks lab down")


def test_tutorial_works_as_written(terminal: Terminal) -> None:
    installation, creation, *steps = blocks(PAGE, "console", "yaml", "text")
    assert installation.text == "pipx install .\n", "the fixture installs the wheel instead"
    terminal.run(creation.text)
    terminal.run("rm -r .venv")  # a fresh clone has no .venv either
    output = ""
    for step in steps:
        if pressed := CTRL_C.match(step.text):
            output = terminal.interrupt(pressed["command"], pressed["node"])
        elif step.language == "console":
            output = terminal.run(step.text)
            if "lab run -- talos-stacks up" in step.text:
                terminal.run("""echo 'ls "$KUBECONFIG" "$TALOSCONFIG"' | SHELL=/bin/sh talos-stacks lab shell""")
        elif step.language == "text":
            assert_quotes(step, output)
        elif excerpt := EXCERPT.match(step.text):
            file = terminal.directory / f"Pulumi.{step.stack}.yaml"
            change = {"config": {excerpt["key"]: yaml.safe_load(step.text)}}
            file.write_text(yaml.safe_dump(merge(yaml.safe_load(file.read_text()), change), sort_keys=False))
        else:
            file = terminal.directory / f"Pulumi.{STACK_FILE.match(step.text)['stack']}.yaml"
            assert yaml.safe_load(file.read_text()) == yaml.safe_load(step.text)
    assert (terminal.directory / "out/rehearsal-demo.html").is_file()
    assert not (terminal.directory / ".lab/demo").exists()
    assert terminal.problems == []
