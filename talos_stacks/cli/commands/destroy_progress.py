"""Give `talos-stacks destroy` the progress view, the log and the summary of `up`."""

import sys
import time
from collections.abc import Sequence
from dataclasses import replace

from talos_stacks.cli.commands.up import summary
from talos_stacks.cli.deployed import backend
from talos_stacks.cli.deployed.update import UpdateResult, new_log, run_update
from talos_stacks.cli.errors import CliError
from talos_stacks.cli.output.resource_kinds import describe_kind
from talos_stacks.cli.output.terminal import colorize, print_progress, print_result, printable
from talos_stacks.cli.project.stack import StackRef
from talos_stacks.findings import join_names
from talos_stacks.pulumi_cli.entrypoint import INTERRUPTED
from talos_stacks.pulumi_cli.launcher import Launch
from talos_stacks.pulumi_state import StateIndex


class DestroyProgress:
    """Follows the runs of ``pulumi destroy`` that together destroy a stack. They share one log and one summary."""

    def __init__(self, stack: StackRef, *, verbose: bool) -> None:
        self._stack = stack
        self._verbose = verbose
        self._log = new_log(stack)
        self._started = time.monotonic()
        self._result = UpdateResult(0)

    def run(self, title: str, launch: Launch) -> int:
        """Run Pulumi and return its exit code. If it stops early, print the summary. Raises KeyboardInterrupt."""
        result = run_update(launch, title, self._log, verbose=self._verbose)
        self._result = replace(result, rows=(*self._result.rows, *result.rows))
        if not result.code:
            return 0
        self._print_summary()
        if result.code == INTERRUPTED:
            raise KeyboardInterrupt
        print_progress(f"{colorize('error:', 'red', sys.stderr)} {printable(result.cause, sys.stderr)}")
        return result.code

    def print_success(self) -> None:
        """Print the summary, with the protected resources that remain. Pulumi counts them only in its own display."""
        try:
            remaining = StateIndex(backend.resources(self._stack))
        except CliError as error:
            self._print_summary([summary.titled_line("not verified", f"protected resources may remain: {error}")])
            return
        names = [f"{describe_kind(item.kind)} {item.name}" for item in remaining if item.is_protected]
        kept = f"{join_names(names, limit=6)} (protected), with all dependencies"
        self._print_summary([summary.titled_line("kept", kept)] if names else [])

    def _print_summary(self, details: Sequence[str] = ()) -> None:
        subject = f"The destruction of {self._stack.name}"
        outcome = summary.outcome_lines(subject, self._result, time.monotonic() - self._started)
        for line in (*outcome, *details, summary.log_line(self._log)):
            print_result(line)
