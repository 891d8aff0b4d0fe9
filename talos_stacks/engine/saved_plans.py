"""Save what an update will do in a plan file, and hold the update to that plan.

Normally the file is Pulumi's own update plan. Pulumi rejects such a plan for a state migration, for the import of the
machine secrets and for a rotation. The file then lists the steps of a preview instead.

Pulumi compares a plan only with the steps that it is about to run, so a stale one fails in the middle of an update, or
not at all. So the file also has its origin and its erasures, under keys that Pulumi ignores. Plain Pulumi and releases
up to 0.8.0 save no origin, and their plans pass.
"""

import contextlib
import hashlib
import json
import re
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import asdict, dataclass, replace
from pathlib import Path
from typing import Any, Self

from talos_stacks.core import tokens
from talos_stacks.core.errors import PulumiError
from talos_stacks.engine.erasures import Erasure, find_erasures
from talos_stacks.engine.lock_holders import describe_lock
from talos_stacks.engine.preview import PulumiPreview, run_preview
from talos_stacks.engine.stack import PulumiStack
from talos_stacks.engine.update_preview import preview_update
from talos_stacks.findings import join_names
from talos_stacks.project import find_project
from talos_stacks.state import StateIndex
from talos_stacks.state.leftovers import Leftovers
from talos_stacks.state.resource import reveal
from talos_stacks.state.update_records import (
    has_unfinished_update,
    last_update_id,
    needs_nodes_for_preview,
    needs_refresh,
)
lazy from talos_stacks.engine.ports.port_access import open_ports
lazy from talos_stacks.engine.ports.port_forwards import Purpose
lazy from talos_stacks.topology.stackfile import NoStackError, StackFileError, read, settings_files

_EDITOR_FILE = re.compile(r"\..*\.sw[a-p]|.*~|#.*#")
"""The swap and backup files that an editor rewrites while a patch is open."""


def digest_each_file(folder: Path, stack: str) -> dict[str, str]:
    """Return the digests of a stack's file, its shared files and the patches, by their paths in the project."""
    files = [*settings_files(stack, folder), *sorted((folder / "patches").rglob("*"))]
    digests = {}
    for file in files:
        with contextlib.suppress(OSError):  # the program reports an unreadable file, if it needs that file
            if file.is_file() and not _EDITOR_FILE.fullmatch(file.name):
                digests[file.relative_to(folder).as_posix()] = hashlib.sha256(file.read_bytes()).hexdigest()
    return digests


SINGLE_USE = (
    "A saved plan works only once. To resume a stopped update in a pipeline, save new plans with a new run instead of"
    " retrying this job (docs/how-to/ci.md#resume-an-update)."
)
_ORIGIN_KEY = "talosStacksOrigin"


@dataclass(frozen=True)
class PlanOrigin:
    """What a plan was made from."""

    stack: str
    update: str
    """The ID of the cluster's last update. Unlike ``state``, it survives the refresh that precedes the program."""
    state: str
    files: dict[str, str]

    @classmethod
    def of(cls, stack: PulumiStack, state: StateIndex) -> Self:
        """Take the origin now, from a state whose secrets are encrypted."""
        files = _digest_inputs(stack.folder or find_project() or Path.cwd(), stack.short_name)
        return cls(stack=stack.short_name, update=last_update_id(state), state=digest_state(state), files=files)

    @classmethod
    def read(cls, file: Path) -> Self | None:
        """Return a plan's origin, or None if the file has none. Raises PulumiError."""
        try:
            saved = json.loads(file.read_bytes())[_ORIGIN_KEY]
        except OSError, ValueError, LookupError, TypeError:  # Pulumi reports a file that is not a plan
            return None
        try:
            return cls(stack=saved["stack"], update=saved["update"], state=saved["state"], files=dict(saved["files"]))
        except ValueError, LookupError, TypeError:
            raise _stale_error(file, f"its {_ORIGIN_KEY} cannot be read") from None

    def save(self, file: Path) -> None:
        """Add the origin to a plan that was just written. Pulumi ignores the additional key."""
        content = {_ORIGIN_KEY: asdict(self), **json.loads(file.read_bytes())}
        file.write_text(json.dumps(content, indent=1), encoding="utf-8")


def require_fresh(stack: PulumiStack, file: Path) -> None:
    """Raise PulumiError unless a plan was made from this stack's current state and files.

    Call it before anything refreshes or repairs the state.
    """
    saved = PlanOrigin.read(file)
    if saved is None:
        return
    if saved.stack != stack.short_name:
        raise _stale_error(file, f"it was made for stack {saved.stack}, not for {stack.short_name}")
    state = StateIndex.of_deployment(stack.deployment())
    require_unused(state, file)
    current = PlanOrigin.of(stack, state)
    if saved.state != current.state:
        raise _stale_error(file, f"the state of {stack.name} has changed since it was made")
    if names := sorted({name for name, _ in saved.files.items() ^ current.files.items()}):
        raise _stale_error(file, f"{join_names(names, limit=4)} changed after it was made")


def require_unused(state: StateIndex, file: Path) -> None:
    """Raise PulumiError if an update has begun since a plan was made. This is the part that the program can check."""
    saved = PlanOrigin.read(file)
    update = last_update_id(state)
    if saved and update and update != saved.update:
        raise _stale_error(file, "it was already used, or another update has run since it was made")


def digest_state(state: StateIndex) -> str:
    """Return a digest of the resources in a state whose secrets are encrypted.

    It omits the ciphertexts and the order, which any write can change, and the providers, which get the current
    credential before a refresh.
    """
    rows = []
    for item in state:
        if not item.type.startswith(tokens.PROVIDER_PREFIX):
            marks = [item.is_superseded, item.is_pending_replacement, item.is_tainted, item.is_protected]
            row = [item.urn, item.id, reveal(item.inputs), reveal(item.outputs), item.init_errors, marks]
            rows.append(_digest(row))
    return _digest(sorted(rows))


def _digest_inputs(folder: Path, stack: str) -> dict[str, str]:
    # The pipelines keep their plans when only Markdown changes.
    digests = {name: digest for name, digest in digest_each_file(folder, stack).items() if not name.endswith(".md")}
    # Only the config counts, because even a preview rewrites a stack file that lacks the key of the stack's secrets.
    with contextlib.suppress(NoStackError, StackFileError):
        contents = read(stack, folder, merge=False)
        digests[contents.path.name] = _digest(dict(contents.config))
    with contextlib.suppress(FileNotFoundError):
        digests["__main__.py"] = hashlib.sha256((folder / "__main__.py").read_bytes()).hexdigest()
    return digests


def _digest(value: object) -> str:
    return hashlib.sha256(json.dumps(value, sort_keys=True, default=str).encode()).hexdigest()


def _stale_error(file: Path, reason: str) -> PulumiError:
    return PulumiError(
        f"{file} is stale: {reason}; nothing was applied. Save a new plan; in a pipeline, start a new run instead of"
        " retrying this job (docs/how-to/ci.md#resume-an-update)"
    )


_ERASURES_KEY = "talosStacksErasures"


def plan_file(folder: Path, stack: str) -> Path:
    """Return where a stack's plan is saved. The path is absolute, because a lab's Pulumi runs elsewhere."""
    return Path(folder, f"plan-{stack}.json").absolute()


def save_erasures(file: Path, erasures: Sequence[Erasure]) -> None:
    content = {_ERASURES_KEY: [*map(asdict, erasures)], **json.loads(file.read_bytes())}
    file.write_text(json.dumps(content, indent=1), encoding="utf-8")


def _read_erasures(file: Path) -> list[Erasure] | None:
    """Return a plan's list, or None if it has no readable one, like the plans of releases before 0.8.0."""
    try:
        return [Erasure(**entry) for entry in json.loads(file.read_bytes())[_ERASURES_KEY]]
    except OSError, ValueError, LookupError, TypeError:
        return None


def require_saved(file: Path, erasures: Sequence[Erasure]) -> None:
    """Raise PulumiError unless a plan lists each of these erasures. A plan without a list may erase nothing.

    The descriptions must match too: a VM that has gained a disk since the approval still has the same key.
    """
    saved = _read_erasures(file)
    unlisted = [erasure for erasure in erasures if erasure not in (saved or ())]
    if not unlisted:
        return
    problem = "does not list these erasures"
    if not file.exists():
        problem = "does not exist, but the update has these erasures"
    elif saved is None:
        problem = "has no list of erasures, for example because an earlier release saved it, but the update has these"
    headline = f"{file} {problem}; nothing was applied. Save a new plan"
    raise PulumiError("\n".join([headline, *(f"  {erasure.description}" for erasure in unlisted)]))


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
    digests = digest_each_file(stack.folder or find_project() or Path.cwd(), stack.short_name)
    return hashlib.sha256(json.dumps(digests).encode()).hexdigest()
