"""Start Pulumi and wait for it. No other module does, so every command treats a signal in the same way."""

import subprocess
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager, nullcontext
from dataclasses import dataclass, field
from pathlib import Path

from talos_stacks.core.console import terminal_clock
from talos_stacks.engine.signals import STOP_SIGNALS, forwarding, shell_code

Result = subprocess.CompletedProcess[str]
NO_UPDATE_CHECK: Mapping[str, str] = {"PULUMI_SKIP_UPDATE_CHECK": "true"}
FEWER_COLLECTIONS: Mapping[str, str] = {"GOGC": "400"}
"""Trades memory for time in a Go program. A short Pulumi command would spend a sixth of its time collecting garbage."""


@dataclass(frozen=True)
class Launch:
    """One run of Pulumi.

    Attributes:
        command: Pulumi and its arguments.
        environment: All of its variables, from ``pulumi_environment`` or from a lab.
        unlock: Removes the lock of the process with this ID. Pulumi handles signals only while it runs steps. Just
            before and after that, and in commands such as ``stack import``, a signal kills it while it holds the lock.
        on_start: Gets the process ID as soon as Pulumi runs.
    """

    command: Sequence[str]
    environment: Mapping[str, str] = field(repr=False)
    folder: Path | None = None
    unlock: Callable[[int], object] | None = None
    on_start: Callable[[int], object] | None = None

    @contextmanager
    def started(
        self, *, is_piped: bool = False, on_signal: Callable[[int], object] = lambda _: None
    ) -> Iterator["subprocess.Popen[str]"]:
        """Start Pulumi, and wait for it after the block. No signal interrupts the block; each one goes to Pulumi.

        After SIGINT or SIGTERM, this raises KeyboardInterrupt once Pulumi has exited. It does so whatever the exit
        code, because a canceled Pulumi can exit with 0 although steps remain.
        """
        pipe = subprocess.PIPE if is_piped else None
        with nullcontext() if is_piped else terminal_clock.paused(), forwarding(on_signal) as signals:
            with subprocess.Popen(
                self.command,
                cwd=self.folder,
                env=self.environment,
                stdin=pipe,
                stdout=pipe,
                stderr=pipe,
                encoding="utf-8",
                errors="replace",
            ) as process:
                signals.attach(process.send_signal)
                if self.on_start:
                    self.on_start(process.pid)
                yield process
            if self.unlock and -process.returncode in STOP_SIGNALS:
                self.unlock(process.pid)
        if signals.count:
            raise KeyboardInterrupt

    def run(self) -> int:
        """Run Pulumi with this process's terminal, and return its exit code."""
        with self.started() as process:
            return shell_code(process.wait())

    def capture(self, stdin: str = "", timeout: float | None = None) -> Result:
        """Run Pulumi and return its output. A ``timeout`` kills it and raises TimeoutExpired, so it is for reads."""
        with self.started(is_piped=True) as process:
            try:
                stdout, stderr = process.communicate(stdin, timeout)
            except subprocess.TimeoutExpired:
                process.kill()
                raise
        return subprocess.CompletedProcess(self.command, process.returncode, stdout, stderr)


Runner = Callable[[Launch], int]
"""Runs Pulumi, shows its output, and returns its exit code."""
