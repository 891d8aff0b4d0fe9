"""Have a plan confirmed, and make sure that the update is still the confirmed one."""

import sys
from collections.abc import Mapping

from talos_stacks.cli.commands.preview.all_stacks import merged_lines
from talos_stacks.cli.commands.preview.summary import Preview
from talos_stacks.cli.commands.up.fingerprint import Fingerprint, changed_error
from talos_stacks.cli.commands.up.planning import PlannedUpdate
from talos_stacks.cli.commands.up.preparation import ask
from talos_stacks.cli.deployed import backend
from talos_stacks.cli.output.plan_text import format_erasures, leading_erasures
from talos_stacks.cli.output.terminal import colorize, print_result
from talos_stacks.engine.erasures import descriptions_of, find_erasures
from talos_stacks.engine.preview import PulumiPreview
from talos_stacks.state import StateIndex


def show_plan(plan: PlannedUpdate) -> None:
    """Print the erasures, the changes and the losses. Before a question, repeat the erasures, which scroll away."""
    erasures = {"": plan.erasure_descriptions}
    repeated = [] if plan.request.yes else format_erasures(erasures)
    for line in (*leading_erasures(erasures), *plan.lines, *repeated):
        print_result(line)


def show_plans(plans: Mapping[str, PlannedUpdate], *, in_full: bool) -> None:
    """Print the plans of several stacks, with each shared change once. The caller prints the erasures."""
    merged = {name: plan.changes for name, plan in plans.items() if plan.changes and _is_routine(plan.changes)}
    if in_full or len(merged) < 2:
        merged = {}
    if merged:
        for line in merged_lines([*merged.values()]):
            print_result(line)
    for name, plan in plans.items():
        lines = plan.cautions if name in merged else plan.lines
        if lines and plan.has_steps:
            print_result(colorize(f"In {name}", "bold"))
        for line in lines:
            print_result(line)


def _is_routine(changes: Preview) -> bool:
    """Return whether a merged summary says all that the user must know about these changes."""
    return changes.has_changes and not (changes.edited or changes.unreachable or changes.rollout.erased)


def confirm_plan(plan: PlannedUpdate) -> None:
    """Show the plan and ask. Raises CliError if it is declined or no longer the same."""
    show_plan(plan)
    if plan.has_steps and not plan.request.yes:
        ask(f"Apply this to {plan.request.stack.name}?", "nothing was changed", yes=False)
    if sys.stdin.isatty() and not plan.request.yes:  # an update without steps runs too, and nobody is asked
        require_unchanged(plan)
    elif plan.preview:
        plan.fingerprint.require_same_files(plan.request.stack)


def require_unchanged(plan: PlannedUpdate) -> None:
    """Raise CliError if the update would differ from a plan that has waited, for an answer or for another stack."""
    if plan.preview is None:
        return
    stack = plan.request.stack
    plan.fingerprint.require_same_files(stack)
    state = StateIndex(backend.resources(stack))
    current = Fingerprint.of(stack, state)
    if reason := current.reason_to_preview_again(plan.fingerprint):
        print_result(f"==> {reason}; checking that the change is still the same")
        again = plan.run_preview()
        if again.errors or _steps(again) != _steps(plan.preview):
            raise changed_error(stack, *again.errors)
        erasures = find_erasures(again.steps, state, again.report)
        if unlisted := [erasure for erasure in erasures if erasure not in plan.erasures]:
            raise changed_error(stack, *descriptions_of(unlisted))


def _steps(preview: PulumiPreview) -> set[tuple[str, ...]]:
    return {(step.op, step.kind, step.name, *sorted(step.diff_reasons)) for step in preview.steps}
