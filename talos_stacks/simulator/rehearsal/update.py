"""Run the updates of a rehearsal in its lab."""

import json
import subprocess
import sys
from collections.abc import Callable
from dataclasses import replace

from talos_stacks.cli.deployed.update import UpdateResult, run_update
from talos_stacks.cli.output.terminal import print_result
from talos_stacks.core.console.hints import address_hints
from talos_stacks.core.internal_variables import REHEARSAL_BASE
from talos_stacks.engine.erasure.erasure_text import Descriptions
from talos_stacks.engine.launcher import Launch
from talos_stacks.simulator import journal
from talos_stacks.simulator.journal import JournalEvent
from talos_stacks.simulator.lab.exec import wrap_command
from talos_stacks.simulator.rehearsal.crash import killing_on_failure
from talos_stacks.simulator.rehearsal.promise import Promise, broken_promises
from talos_stacks.simulator.run import Run
from talos_stacks.simulator.stackfile import StackFile


def deploy(
    run: Run,
    stack: StackFile,
    subject: str,
    *,
    is_base: bool,
    verbose: bool,
    resumes: bool = False,
    on_erasures: Callable[[Descriptions], object] = lambda _: None,
) -> UpdateResult:
    """Deploy a stack's foundation and then the stack, and stop at the first failure.

    ``subject`` names the version of the stack in titles. Pulumi's output is appended to the lab's engine log.
    The update of a running cluster fails if it does not keep its plan. One that ``resumes`` may find steps done.
    ``on_erasures`` gets what the preview of a running cluster lists.
    """
    warnings: tuple[str, ...] = ()
    environment = {**run.environment(), **({REHEARSAL_BASE: "1"} if is_base else {})}
    for layer in stack.deploy_order:
        launch = Launch(wrap_command(run, ("pulumi", "up", "--stack", layer.name)), environment)
        title = f"==> updating {layer.name}: {subject}"
        with killing_on_failure(run):
            plan = _preview_plan(run, stack, on_erasures) if layer is stack and not is_base else None
            start = len(journal.read(run.journal))
            result = run_update(launch, title, run.engine_log, verbose=verbose, brief=is_base)
        if plan is not None:
            result = _check_plan(run, plan, start, result, resumes=resumes)
        warnings += tuple(map(address_hints, result.warnings))
        if result.code:
            return UpdateResult(result.code, address_hints(result.cause), warnings)
    return UpdateResult(0, warnings=warnings)


def _preview_plan(run: Run, stack: StackFile, on_erasures: Callable[[Descriptions], object]) -> Promise | None:
    """Return the plan of `talos-stacks preview`, or None if no node runs yet. A failed preview plans nothing."""
    if not any(entry["event"] == JournalEvent.RUNNING for entry in journal.read(run.journal)):
        return None
    print_result(f"==> previewing {stack.name}")
    sys.stdout.flush()
    command = [sys.executable, "-P", "-m", "talos_stacks.cli", "preview", "--output", "json"]
    command += ["--project", str(stack.path.parent), "--stack", stack.name]
    result = subprocess.run(wrap_command(run, command), env=run.environment(), capture_output=True, check=False)
    try:
        preview = json.loads(result.stdout)
        plan, erasures = list(preview["plan"]), preview["erasures"]
    except (ValueError, LookupError):
        plan, erasures = [], None
    on_erasures(None if erasures is None else [erasure["description"] for erasure in erasures])
    return plan


def _check_plan(run: Run, plan: Promise, start: int, result: UpdateResult, *, resumes: bool) -> UpdateResult:
    """Add the differences to the result. The update may have explained some, such as a skipped drain."""
    warned = result.report.deviating
    entries, is_finished = journal.read(run.journal), not (result.code or resumes)
    if differences := "; ".join(broken_promises(plan, entries, start, is_finished=is_finished, excused=warned)):
        cause = f"{result.cause}\nthe update did not keep its plan: {differences}".lstrip()
        return replace(result, code=result.code or 1, cause=cause)
    return result
