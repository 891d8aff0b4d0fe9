"""Run the programs that read another tool's project: its renderer, sops and vals."""

import os
import shutil
import subprocess
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path

from talos_stacks.core.console import terminal_clock
from talos_stacks.core.errors import CliError

_TIMEOUT_SECONDS = 120.0
_MAX_ERROR_LINES = 60


@dataclass(frozen=True)
class Program:
    """A program that the user installs."""

    name: str
    purpose: str
    """What the import needs it for, after "to"."""
    install: str
    """The command that installs it."""
    prints_secrets: bool = False
    """Whether its standard output is decrypted content, which no error may quote."""
    unset: tuple[str, ...] = ()
    """The environment variables that it must not see."""

    def run(self, arguments: Sequence[str], folder: Path, stdin: str = "") -> str:
        """Return the standard output. Raises CliError with the program's own reasons."""
        executable = shutil.which(self.name)
        if not executable:
            raise CliError(f"{self.name} is needed to {self.purpose} but is not on PATH; run `{self.install}`")
        try:
            with terminal_clock.paused():  # sops, also inside another tool, may ask for a passphrase
                result = subprocess.run(
                    [os.path.abspath(executable), *arguments],  # noqa: PTH100 - a version manager's symlink must stay
                    cwd=folder,
                    env={name: value for name, value in os.environ.items() if name not in self.unset}
                    | {"NO_COLOR": "1"},
                    input=stdin,
                    capture_output=True,
                    encoding="utf-8",
                    errors="replace",
                    timeout=_TIMEOUT_SECONDS,
                    check=False,
                )
        except subprocess.TimeoutExpired:
            raise CliError(f"{self.name} timed out and may be waiting for input; run it manually in {folder}") from None
        if result.returncode:
            output = result.stderr if self.prints_secrets else f"{result.stdout}\n{result.stderr}"
            reasons = [line for line in output.splitlines() if line.strip()][-_MAX_ERROR_LINES:]
            raise CliError("\n".join([f"{self.name} exited with code {result.returncode}", *reasons]))
        return result.stdout
