"""Run ``pulumi up`` for a rehearsal, show its progress and keep its output."""

import sys
from dataclasses import dataclass
from typing import IO

from talos_stacks.pulumi_cli.entrypoint import INTERRUPTED
from talos_stacks.simulator import journal
from talos_stacks.simulator.lab.exec import stream
from talos_stacks.simulator.rehearsal import progress
from talos_stacks.simulator.run import Run
from talos_stacks.simulator.stackfile import StackFile

PULUMI_WRAPPER = (sys.executable, "-m", "talos_stacks.pulumi_cli")
"""``talos-stacks-pulumi``, which also opens gateway ports and recovers stacks."""


@dataclass(frozen=True)
class UpdateResult:
    """The exit code of an update, why it failed, and its warnings."""

    code: int
    cause: str = ""
    warnings: tuple[str, ...] = ()


def deploy(run: Run, stack: StackFile, subject: str, *, is_base: bool, verbose: bool) -> UpdateResult:
    """Deploy a stack's foundation and then the stack, and stop at the first failure.

    ``subject`` names the version of the stack in titles. Pulumi's output is appended to the lab's engine log.
    """
    warnings: tuple[str, ...] = ()
    run.engine_log.touch(mode=0o600)
    with run.engine_log.open("a", encoding="utf-8", buffering=1) as log_file:
        for layer in stack.deploy_order:
            title = f"==> pulumi up --stack {layer.name}: {subject}"
            result = _update(run, layer, title, log_file, is_base=is_base, verbose=verbose)
            warnings += result.warnings
            if result.code:
                return UpdateResult(result.code, result.cause, warnings)
    return UpdateResult(0, warnings=warnings)


def _update(run: Run, layer: StackFile, title: str, log_file: IO[str], *, is_base: bool, verbose: bool) -> UpdateResult:
    pulumi = PULUMI_WRAPPER if layer.uses_port_forwards else ("pulumi",)
    log_file.write(f"{title}\n")
    start = len(journal.read(run.journal))
    with progress.follow(run, title, start=start, verbose=verbose, brief=is_base) as view:

        def on_line(line: str) -> None:
            log_file.write(f"{journal.redact_keys(line)}\n")
            view.engine_line(line)

        code = stream(run, [*pulumi, "up", "--yes", "--skip-preview", "--stack", layer.name], on_line)
    cause = "interrupted" if code == INTERRUPTED else "\n".join(view.errors) or f"Pulumi exited with {code}"
    return UpdateResult(code, cause if code else "", view.warnings)
