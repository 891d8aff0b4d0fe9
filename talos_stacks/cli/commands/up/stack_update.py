"""The one way in which a command updates a stack: plan, confirm, apply and summarize.

A command for several stacks calls the parts itself: ``plan_update`` and ``show_plan`` for each stack, ``ask`` once,
and then ``require_unchanged`` and ``apply_update`` for each.
"""

import shlex
import sys
import time
from collections.abc import Callable, Mapping

from talos_stacks.cli.commands.preview.summary import Preview
from talos_stacks.cli.commands.up import summary
from talos_stacks.cli.commands.up.options import exit_code
from talos_stacks.cli.commands.up.order_gate import with_order_warnings
from talos_stacks.cli.commands.up.planning import (
    Fingerprint,
    PlannedUpdate,
    UpdateRequest,
    changed_error,
    hold_to_saved_plan,
    plan_again,
    plan_update,
)
from talos_stacks.cli.commands.up.preparation import ask, recover_dead_update
from talos_stacks.cli.commands.up.summary import fence_lines
from talos_stacks.cli.output.reports import format_erasures, leading_erasures
from talos_stacks.core.console.entrypoint import INTERRUPTED
from talos_stacks.core.console.terminal import colorize, print_lines, print_result
from talos_stacks.core.environment import qualify
from talos_stacks.core.errors import CliError, PulumiError
from talos_stacks.engine import backend
from talos_stacks.engine.backend import LOCKED, History, pulumi_stack
from talos_stacks.engine.erasures import descriptions_of, find_erasures
from talos_stacks.engine.flags import flag_values, without_flag
from talos_stacks.engine.lock_holders import blocking_holders, require_dead_holders
from talos_stacks.engine.preview import PulumiPreview
from talos_stacks.engine.stack_file import StackFile
from talos_stacks.engine.stack_state import StackState, with_program_topology
from talos_stacks.engine.updates import give_up, prepare_update
from talos_stacks.state import StateIndex
from talos_stacks.state.report import OpenRecord
lazy from talos_stacks.cli.commands.preview.all_stacks import merged_lines
lazy from talos_stacks.cli.output.pulumi_run import new_log, run_update
lazy from talos_stacks.engine.cluster.context import load_topology
lazy from talos_stacks.engine.cluster.node_ports import can_reach_nodes
lazy from talos_stacks.engine.cluster.unfinished import find_open_records
lazy from talos_stacks.engine.ports.port_access import closing_ports_if_locked
lazy from talos_stacks.lifecycle.health.unmet import Unknown
lazy from talos_stacks.lifecycle.node.open_records import combine_per_node


def show_plan(plan: PlannedUpdate) -> None:
    """Print the erasures, the changes and the losses. Before a question, repeat the erasures, which scroll away."""
    erasures = {"": plan.erasure_descriptions}
    repeated = [] if plan.request.yes else format_erasures(erasures)
    print_lines((*leading_erasures(erasures), *plan.lines, *repeated))


def show_plans(plans: Mapping[str, PlannedUpdate], *, in_full: bool) -> None:
    """Print the plans of several stacks, with each shared change once. The caller prints the erasures."""
    merged = {name: plan.changes for name, plan in plans.items() if plan.changes and _is_routine(plan.changes)}
    if in_full or len(merged) < 2:
        merged = {}
    if merged:
        print_lines(merged_lines([*merged.values()]))
    for name, plan in plans.items():
        lines = plan.cautions if name in merged else plan.lines
        if lines and plan.has_steps:
            print_result(colorize(f"In {name}", "bold"))
        print_lines(lines)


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


def update_stack(
    request: UpdateRequest, state: StateIndex | None = None, *, on_confirmed: Callable[[], object] = lambda: None
) -> int:
    """Plan, confirm and apply an update, and return the exit code. Raises CliError if the update does not begin.

    ``state`` is the result of ``open_stack``, if the caller has needed that to build the request.
    """
    return _confirm_and_apply(lambda: plan_update(request, state), on_confirmed)


def _confirm_and_apply(
    make_plan: Callable[[], PlannedUpdate], on_confirmed: Callable[[], object] = lambda: None
) -> int:
    try:
        plan = make_plan()
        confirm_plan(with_order_warnings(plan) if plan.request.warns_of_order else plan)
        plan = hold_to_saved_plan(plan)
    except KeyboardInterrupt:
        print_result("\nInterrupted before the update began; no node was changed.")
        return INTERRUPTED
    on_confirmed()
    return apply_update(plan)


def apply_update(plan: PlannedUpdate, on_unverified: Callable[[], object] = lambda: None) -> int:
    """Run a confirmed update with its progress view, log and summary. Return the exit code. Raises CliError.

    ``on_unverified`` is called if the update names a node that it could not verify.
    """
    request, stack = plan.request, plan.request.stack
    # A failure in the history holds back the stacks that come after this one, until an update has succeeded.
    if plan.is_settled and History.read(stack).is_finished:
        print_result(summary.up_to_date(stack.name))
        return 0
    if not (plan.has_steps or request.yes or sys.stdin.isatty()):
        _end_without_update(plan)
        return 0
    return _run_update(plan, on_unverified)


def _run_update(plan: PlannedUpdate, on_unverified: Callable[[], object]) -> int:
    request, stack = plan.request, plan.request.stack
    options = ["--stack", qualify(stack.name), *plan.flags]
    launch = prepare_update(stack, options, plan.update_environment)
    if plan.preview:
        give_up(stack, plan.preview.outage)
    # An update without steps still lifts leftover cordons, and saves refreshed values and the stack's outputs.
    log, started = new_log(stack), time.monotonic()
    result = run_update(
        launch,
        f"==> {'updating' if plan.has_steps else 'checking the nodes and saving the outputs of'} {stack.name}",
        log,
        verbose=request.verbose or "--diff" in plan.flags,  # that flag asks for Pulumi's own output
        known_warnings=plan.preview.warnings if plan.preview else (),
        plan=plan.changes.rollout if plan.changes else None,
    )
    if result.code not in (0, INTERRUPTED) and not plan.has_steps:
        StackState(stack).decrypt_if_possible()  # The error may quote a secret, which nothing has needed so far.
    if result.code != INTERRUPTED and LOCKED.search(result.cause):
        # Only Pulumi can read this backend's lock, or another update has begun during the preview.
        target = pulumi_stack(stack)
        with closing_ports_if_locked(target):
            require_dead_holders(target, blocking_holders(target, result.cause), force=False)
        recover_dead_update(target, yes=request.yes)
        return _confirm_and_apply(lambda: plan_again(plan))
    if result.report.unverified or (result.report.caveats and not plan.has_steps):
        on_unverified()
    if plan.has_steps or result.code:
        held = list(plan.changes.rollout.held) if plan.changes else []
        command = _resuming_command(plan) if result.code else request.command
        lines = [*summary.lines(stack.name, result, time.monotonic() - started, log, command, held)]
    else:
        lines = [summary.without_changes(stack.name, result)]
    if plan.is_first and plan.has_steps and not result.code:
        lines += ["", summary.kubeconfig_hint(stack.folder)]
    if plan.preview and (plan.preview.outage.given_up or plan.is_resumed):
        lines += fence_lines(stack, plan.preview.outage)
    print_lines(lines)
    return exit_code(result)


def _resuming_command(plan: PlannedUpdate) -> str:
    """Return the request's command without ``--replace`` for the resources that the update has deleted.

    Pulumi would reject such a URN, or erase the successor.
    """
    command = plan.request.command
    words = shlex.split(command)
    if not plan.replaced or not flag_values(words, "--replace"):
        return command
    try:
        state = StateIndex.of_deployment(pulumi_stack(plan.request.stack).deployment())
    except PulumiError:
        return command
    remaining = {(item.urn, item.created) for item in state if item.exists}
    for item in plan.replaced:
        if (item.urn, item.created) not in remaining:
            words = without_flag(words, "--replace", item.urn)
    return shlex.join(words)


def _end_without_update(plan: PlannedUpdate) -> None:
    """Say that nobody has confirmed an update without steps. Raises CliError if the stack needs that update."""
    stack = plan.request.stack.name
    if plan.is_resumed:
        raise CliError(f"the last update of {stack} did not finish; to check its nodes and finish it, add --yes")
    if records := _find_open_records(plan.request.stack):
        verdict = f"{stack} has unfinished work; to check and finish it, add --yes"
        raise CliError("\n".join([*map(str, records), verdict]))
    if plan.changes and plan.changes.has_changes:  # Otherwise the plan has ended with "no changes".
        print_result(f"{stack} has nothing to apply, so no update ran.")


def _find_open_records(stack: StackFile) -> list[OpenRecord]:
    """A command such as `reboot` leaves its unfinished work only on the Nodes. This opens no port to read them."""
    stack = with_program_topology(stack)
    deployed = StackState(stack).decrypt_if_possible() if stack.has_cluster else None
    if deployed is None or not can_reach_nodes(stack, topology := load_topology(stack)):
        return []
    records = find_open_records(deployed, topology)
    if isinstance(records, Unknown):
        raise CliError(f"cannot check the nodes for unfinished work: {records.seen}; to wait for Kubernetes, add --yes")
    return [record for record in combine_per_node(records) if not record.is_held]
