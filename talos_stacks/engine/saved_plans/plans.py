"""Save what an update will do in a plan file, and hold the update to that plan.

Normally the file is Pulumi's own update plan. Pulumi rejects such a plan for a state migration, for the import of the
machine secrets and for a rotation. The file then lists the steps of a preview instead.
"""

import contextlib
import hashlib
import json
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import replace
from pathlib import Path
from typing import Any

from talos_stacks.engine.erasure.erasures import find_erasures
from talos_stacks.engine.errors import PulumiError
from talos_stacks.engine.lock_holders import describe_lock
from talos_stacks.engine.preview import PulumiPreview, run_preview
from talos_stacks.engine.saved_plans.file_digests import digest_each_file
from talos_stacks.engine.saved_plans.plan_origin import PlanOrigin
from talos_stacks.engine.saved_plans.saved_erasures import save_erasures
from talos_stacks.engine.stack import PulumiStack
from talos_stacks.engine.update_preview import preview_update
from talos_stacks.findings import join_names
from talos_stacks.project import find_project
from talos_stacks.state import StateIndex
from talos_stacks.state.leftovers import Leftovers
from talos_stacks.state.update_records import has_unfinished_update, needs_nodes_for_preview, needs_refresh

_STEPS_KEY = "talosStacksSteps"


@contextlib.contextmanager
def saving_plan(
    stack: PulumiStack, file: Path, wait_for_nodes: Callable[[], None]
) -> Iterator[tuple[StateIndex, PulumiPreview]]:
    """Yield the state and the preview of the next update, and save its plan if both the preview and the block succeed.

    ``wait_for_nodes`` returns once the nodes that an unfinished update has taken down are back. Raises PulumiError.
    """
    _remove_old_plan(file)
    state = _plannable_state(stack)
    origin = PlanOrigin.of(stack, state)
    files = _digest_files_of(stack)
    flags = ["--refresh"] if needs_refresh(state) else []
    with _reaching_nodes(stack, state):
        if has_unfinished_update(state):
            wait_for_nodes()
        preview = preview_update(stack, flags, {})
        obstacles = _obstacles_to_update_plan(preview, flags)
        if obstacles and not preview.errors:
            reason = " and ".join(obstacles)
            note = f"Pulumi cannot save an update plan that {reason}, so {file.name} lists the preview's steps"
            preview = replace(preview, notes=(*preview.notes, note))
        if lock := describe_lock(stack):
            preview = replace(preview, warnings=(lock, *preview.warnings))
        yield state, preview
        if preview.errors:
            return
        file.parent.mkdir(parents=True, exist_ok=True)
        if obstacles:
            file.write_text(json.dumps(_summarize(preview, files)), encoding="utf-8")
        else:
            _require_success(run_preview(stack, ["--save-plan", str(file), *flags], {}))
    origin.save(file)
    save_erasures(file, find_erasures(preview.steps, state, preview.report))


def _plannable_state(stack: PulumiStack) -> StateIndex:
    deployment = stack.deployment()
    if leftovers := Leftovers(deployment):
        raise PulumiError(
            f"the interrupted replacement of {join_names(leftovers.nodes)} has left entries in the state that no plan"
            f" can hold; repair them with `talos-stacks recover --stack {stack.name}`, and then save the plan again"
        )
    return StateIndex.of_deployment(deployment)


def _obstacles_to_update_plan(preview: PulumiPreview, flags: Sequence[str]) -> list[str]:
    """Return what this update does that Pulumi's own plan cannot express."""
    obstacles = list(preview.report.unplannable)
    if list(preview.options) != list(flags):  # The update needs the same preview to find out how it must refresh.
        obstacles.append("works around an offline host, a migrated VM or an outdated credential")
    # If such a node answers later, Pulumi would notice the difference only in the middle of the update.
    if unchecked := preview.report.found.unchecked:
        obstacles.append(f"depends on what an earlier update has left on {join_names(unchecked)}")
    return obstacles


def _reaching_nodes(stack: PulumiStack, state: StateIndex) -> contextlib.AbstractContextManager[object]:
    """Return the context in which a preview finds on the nodes what the update will find. Raises PulumiError."""
    if not needs_nodes_for_preview(state):
        return contextlib.nullcontext()
    from talos_stacks.engine.ports.port_access import open_ports  # these are slow to import
    from talos_stacks.engine.ports.port_forwards import Purpose

    return open_ports(stack, Purpose.PREVIEW)


def _remove_old_plan(file: Path) -> None:
    """A failed run must not leave an earlier plan to apply. An interrupted run may have left only a part of one."""
    content = file.read_text("utf-8", "replace") if file.is_file() else ""
    if content.strip() and not any(f'"{key}' in content for key in ("resourcePlans", "talosStacks")):
        raise PulumiError(
            f"{file} exists and is not a plan, so it was not overwritten; move it, or name another folder"
        )
    file.unlink(missing_ok=True)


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
        headline = f"{file}: stack {stack.name} changed after this plan was made; nothing was applied. Save a new plan"
        raise PulumiError("\n".join([headline, *(lines or ["  the stack file or a file in patches/ differs"])]))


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
