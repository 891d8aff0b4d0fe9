"""The ``plan`` and ``apply`` commands: save what an update will do, then do exactly that."""

import argparse
import contextlib
import hashlib
import json
import sys
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import partial
from pathlib import Path
from typing import Any

from talos_stacks.core.console.help_page import HelpParser
from talos_stacks.core.console.wrapping import write_message
from talos_stacks.core.internal_variables import CONFIRMED_ERASURES, KEEPS_PROGRESS
from talos_stacks.engine.erasure.erasure_text import describe_erasures
from talos_stacks.engine.erasure.erasures import Erasure, confirmed_keys, descriptions_of, find_erasures
from talos_stacks.engine.lock_holders import describe_lock
from talos_stacks.engine.passphrase import ask_for_passphrase
from talos_stacks.engine.preview import PulumiPreview, run_preview
from talos_stacks.engine.saved_plans.file_digests import digest_each_file
from talos_stacks.engine.saved_plans.plan_origin import SINGLE_USE, PlanOrigin, require_fresh
from talos_stacks.engine.saved_plans.saved_erasures import require_saved, save_erasures
from talos_stacks.engine.stack import PulumiError, PulumiStack
from talos_stacks.engine.update_preview import preview_update
from talos_stacks.findings import join_names
from talos_stacks.project import find_project
from talos_stacks.state import StateIndex
from talos_stacks.state.begun_update import has_unfinished_update, needs_nodes_for_preview, needs_refresh
from talos_stacks.state.leftovers import Leftovers

_STEPS_KEY = "talosStacksSteps"
_ABOUT = {
    "plan": """Save what the next update will do, so that `apply` can run it after a review. The machines and disks that
the update erases are printed first, and are listed in the file.

Normally the file is Pulumi's own update plan. Pulumi rejects such a plan for a state migration, for the import of the
machine secrets and for a rotation. The file then lists the steps of a preview instead.

After an update that did not finish, the command opens a gateway's ports, and waits for the nodes that are still
rebooting. If one of them cannot be queried, the file lists the steps of a preview too.""",
    "apply": """Run exactly the update that `plan` saved, without asking for confirmation. It erases the machines and
disks that the file lists, and no others.

The plan is rejected if the state or the stack's files have changed since it was saved, so an update that has stopped
needs a new plan. If the file lists the steps of a preview, a new preview must also have the same steps.""",
}
_MANUAL = {
    "plan": "docs/reference/cli-project.md#talos-stacks-pulumi-plan",
    "apply": "docs/reference/cli-project.md#talos-stacks-pulumi-apply",
}


def parser(name: str) -> argparse.ArgumentParser:
    """Build the argument parser of ``plan`` or ``apply``."""
    command = HelpParser(
        prog=f"talos-stacks pulumi {name}",
        description=_ABOUT[name],
        epilog=f"examples:\n  talos-stacks pulumi {name} --stack prod plan.json",
        manual=_MANUAL[name],
    )
    command.add_argument("--stack", required=True, help="the stack to update")
    command.add_argument("file", type=Path, help="the plan file that `plan` writes and `apply` reads")
    return command


@dataclass(frozen=True)
class PulumiCommand:
    """The arguments of a pulumi command, and its additional variables."""

    arguments: Sequence[str]
    environment: Mapping[str, str] = field(default_factory=dict)
    on_success: Callable[[], None] | None = None
    """What remains to be done after the command."""
    needs_nodes: bool = False
    """Whether it is a preview that needs a gateway's ports to be open."""


def pulumi_command(
    executable: Path, arguments: Sequence[str], wait_for_nodes: Callable[[PulumiStack], None] = lambda _: None
) -> PulumiCommand:
    """Prepare ``plan`` or ``apply``, and return the pulumi command that completes it.

    ``wait_for_nodes`` returns once the nodes that an unfinished update has taken down are back. Raises PulumiError if
    a preview fails or differs from the plan.
    """
    options = parser(arguments[0]).parse_args(arguments[1:])
    stack = PulumiStack(executable, options.stack)
    ask_for_passphrase(stack.name, stack.folder)
    deployment = stack.deployment()
    if leftovers := Leftovers(deployment):
        raise PulumiError(
            f"the interrupted replacement of {join_names(leftovers.nodes)} has left entries in the state that no plan"
            f" can hold; repair them with `talos-stacks recover --stack {stack.name}`, and then run plan again"
        )
    state = StateIndex.of_deployment(deployment)
    refresh = ["--refresh"] if needs_refresh(state) else []
    file = options.file.absolute()  # A lab's Pulumi runs in another folder.
    if arguments[0] == "plan":
        command = _plan(stack, state, file, refresh, wait_for_nodes)
        command = replace(command, needs_nodes=needs_nodes_for_preview(state))
    else:
        command = _apply(stack, state, file, refresh)
    return replace(command, arguments=[*command.arguments, "--stack", options.stack, "--non-interactive"])


def _reaching_nodes(stack: PulumiStack, state: StateIndex) -> contextlib.AbstractContextManager[object]:
    """Return the context in which a preview finds on the nodes what the update will find. Raises PulumiError."""
    if not needs_nodes_for_preview(state):
        return contextlib.nullcontext()
    from talos_stacks.engine.ports.port_access import open_ports  # these are slow to import
    from talos_stacks.engine.ports.port_forwards import Purpose

    return open_ports(stack, Purpose.PREVIEW)


def _plan(
    stack: PulumiStack,
    state: StateIndex,
    file: Path,
    flags: Sequence[str],
    wait_for_nodes: Callable[[PulumiStack], None],
) -> PulumiCommand:
    _remove_old_plan(file)
    if lock := describe_lock(stack):
        _print_progress(f"warning: {lock}")
    origin = PlanOrigin.of(stack, state)
    files = _digest_files_of(stack)
    with _reaching_nodes(stack, state):
        if has_unfinished_update(state):
            wait_for_nodes(stack)
        preview = preview_update(stack, flags, {})
    erasures = _erasures_of(preview, state)
    _print_progress("\n".join(describe_erasures(descriptions_of(erasures), stack.short_name)))
    changes = list(preview.report.unplannable)
    if list(preview.options) != list(flags):  # `apply` needs the same preview to find out how it must refresh.
        changes.append("works around an offline host, a migrated VM or an outdated credential")
    # If such a node answers later, Pulumi would notice the difference only in the middle of the update.
    if unchecked := preview.report.found.unchecked:
        changes.append(f"depends on what an earlier update has left on {join_names(unchecked)}")
    if not changes:
        arguments = ["preview", "--save-plan", str(file), *flags]
        return PulumiCommand(arguments, on_success=partial(_annotate, file, origin, erasures))
    summary = _summarize(preview, files)
    reason = " and ".join(changes)
    _print_progress(f"==> Pulumi cannot save an update plan that {reason}; saving the preview's steps in {file}")
    file.write_text(json.dumps(summary), encoding="utf-8")
    _annotate(file, origin, erasures)
    return PulumiCommand(["preview", *preview.options], preview.environment)


def _remove_old_plan(file: Path) -> None:
    """A failed run must not leave an earlier plan to apply. An interrupted run may have left only a part of one."""
    content = file.read_text("utf-8", "replace") if file.is_file() else ""
    if content.strip() and not any(f'"{key}' in content for key in ("resourcePlans", "talosStacks")):
        raise PulumiError(f"{file} exists and is not a plan, so it was not overwritten; name another file")
    file.unlink(missing_ok=True)


def _annotate(file: Path, origin: PlanOrigin, erasures: Sequence[Erasure]) -> None:
    origin.save(file)
    save_erasures(file, erasures)


def _apply(stack: PulumiStack, state: StateIndex, file: Path, flags: Sequence[str]) -> PulumiCommand:
    require_fresh(stack, file)
    planned = _read_summary(file)
    if planned is None:
        # Pulumi's plan has no step for a superseded resource, and does not know which disks a VM has by now.
        with _reaching_nodes(stack, state):
            preview = run_preview(stack, flags, {})
        options = ["--plan", str(file), *flags]
    else:
        files = _digest_files_of(stack)
        with _reaching_nodes(stack, state):
            preview = preview_update(stack, flags, {}, may_write=True, announce=_print_progress)
        _require_same(stack, file, planned, _summarize(preview, files))
        options = list(preview.options)
    if preview.has_saved_state:
        state = StateIndex.of_deployment(stack.deployment())
    erasures = _erasures_of(preview, state)
    require_saved(file, erasures)
    _print_progress(SINGLE_USE)  # Pulumi's own output follows, and may suggest running the command again
    instructions = {CONFIRMED_ERASURES: confirmed_keys(erasures), KEEPS_PROGRESS: "yes"}
    return PulumiCommand(["up", "--yes", "--skip-preview", *options], {**preview.environment, **instructions})


def _erasures_of(preview: PulumiPreview, state: StateIndex) -> list[Erasure]:
    _require_success(preview)
    return find_erasures(preview.steps, state, preview.report)


def _require_success(preview: PulumiPreview) -> None:
    if preview.errors:
        raise PulumiError("\n".join(f"error: {error}" for error in preview.errors))


def enforcing_options(
    stack: PulumiStack, file: Path, flags: Sequence[str], environment: Mapping[str, str]
) -> list[str]:
    """Return the options that hold an update to a saved plan. Raises PulumiError if it is known to differ.

    ``flags`` and ``environment`` are those that ``preview_update`` has settled on for the update.
    """
    planned = _read_summary(file)
    if planned is None:
        return ["--plan", str(file)]
    files = _digest_files_of(stack)
    with _reaching_nodes(stack, StateIndex.of_deployment(stack.deployment())):
        preview = run_preview(stack, flags, environment)
    _require_same(stack, file, planned, _summarize(preview, files))
    return []


def _require_same(stack: PulumiStack, file: Path, planned: Mapping[str, Any], current: Mapping[str, Any]) -> None:
    if any(planned.get(key) != value for key, value in current.items()):
        differences = sorted(set(planned[_STEPS_KEY]) ^ set(current[_STEPS_KEY]))
        lines = [f"  {'no longer' if step in planned[_STEPS_KEY] else 'not'} planned: {step}" for step in differences]
        headline = f"{file}: stack {stack.name} changed after this plan was made; nothing was applied. Run plan again"
        raise PulumiError("\n".join([headline, *(lines or ["  the stack file or a file in patches/ differs"])]))


def _print_progress(line: str) -> None:
    write_message(line, sys.stderr)


def _read_summary(file: Path) -> dict[str, Any] | None:
    """Return the summary in a plan file, or None for any other file, which Pulumi then reads or rejects."""
    with contextlib.suppress(FileNotFoundError, ValueError):
        content = json.loads(file.read_bytes())
        if isinstance(content, dict) and _STEPS_KEY in content:
            return content
    return None


def _summarize(preview: PulumiPreview, files: str) -> dict[str, Any]:
    """Return a preview's steps with a digest of the files that determine their values. Raises PulumiError."""
    _require_success(preview)
    steps = sorted(" ".join([step.op, step.urn, *sorted(step.diff_reasons)]) for step in preview.steps)
    return {_STEPS_KEY: steps, "files": files}


def _digest_files_of(stack: PulumiStack) -> str:
    return digest_files(stack.folder or find_project(), stack.short_name)


def digest_files(folder: Path, stack: str) -> str:
    """Return a digest of a stack's file, its shared files and the patches."""
    return hashlib.sha256(json.dumps(digest_each_file(folder, stack)).encode()).hexdigest()
