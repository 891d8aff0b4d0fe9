"""The terminal of somebody who follows the manual."""

import os
import re
import signal
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from talos_stacks.core.console.entrypoint import INTERRUPTED
from talos_stacks.engine.processes import wait_until
from tests.e2e.support.rehearsal import LONGEST_RUN
from tests.terminal import ENVIRONMENT, Screen, final_text, layout_problems, plain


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
