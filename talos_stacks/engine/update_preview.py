"""Preview an update with the refresh that it needs. ``up``, ``preview`` and saved plans all get their preview here."""

from collections.abc import Callable, Collection, Mapping, Sequence
from dataclasses import replace

from talos_stacks.core.errors import PulumiError
from talos_stacks.core.internal_variables import UNREACHABLE_VMS
from talos_stacks.engine.backend import DUPLICATE_ENTRY
from talos_stacks.engine.flags import RUN_PROGRAM
from talos_stacks.engine.preview import PulumiPreview, next_steps, run_preview
from talos_stacks.engine.stack import PulumiStack, combined_output
from talos_stacks.findings import join_names
from talos_stacks.state import StateIndex, urn_name
lazy from talos_stacks.engine.credentials import OutdatedCredentials, find_outdated, store_credentials

_REFRESH = "--refresh"


def preview_update(
    stack: PulumiStack,
    options: Sequence[str],
    environment: Mapping[str, str],
    *,
    may_write: bool = False,
    announce: Callable[[str], object] | None = None,
) -> PulumiPreview:
    """Return the preview, with the options and the variables that it has ended up with. Raises PulumiError.

    A refresh fails for a VM whose host is down. A caller that goes on to update the stack sets ``may_write``. The rest
    of the state is then refreshed and saved first, because ``--exclude`` would make the update a partial one.
    """
    announce = announce or (lambda _: None)
    if _REFRESH not in options:
        preview = run_preview(stack, options, environment)
        if not preview.may_need_refresh:
            return preview
        announce("==> a VM has migrated outside Pulumi, so this update refreshes the state")
        options = [*options, _REFRESH]
    if may_write:
        actions = store_credentials(stack)
        for action in actions:
            announce(f"==> {action}")
        preview = _preview_refreshed(stack, options, environment, may_write=True, announce=announce)
        return replace(preview, has_saved_state=preview.has_saved_state or bool(actions))
    outdated = find_outdated(stack)
    if outdated is None:
        return _preview_refreshed(stack, options, environment, may_write=False, announce=announce)
    preview = _preview_refreshed(stack, [*options, RUN_PROGRAM], environment, may_write=False, announce=announce)
    return _as_if_stored(preview, outdated)


def _as_if_stored(preview: PulumiPreview, outdated: OutdatedCredentials) -> PulumiPreview:
    """Drop what the update will no longer have to do, because it stores the credentials before it refreshes."""
    steps = []
    for step in preview.steps:
        if step.op != "update" or step.urn not in outdated.logins:
            steps.append(step)
        elif others := tuple(name for name in step.diff_reasons if name not in outdated.logins[step.urn]):
            steps.append(replace(step, diff_reasons=others))
    warning = f"the state lacks {outdated.description}; the next `talos-stacks up` stores that"
    return replace(preview, steps=tuple(steps), warnings=(*preview.warnings, warning))


def _preview_refreshed(
    stack: PulumiStack,
    options: Sequence[str],
    environment: Mapping[str, str],
    *,
    may_write: bool,
    announce: Callable[[str], object],
) -> PulumiPreview:
    preview = run_preview(stack, options, environment)
    without_refresh = [option for option in options if option not in (_REFRESH, RUN_PROGRAM)]
    if any(map(DUPLICATE_ENTRY.search, preview.errors)):
        # Pulumi cannot refresh, migrate the state and replace a node in one run. See `state.leftovers`.
        if not may_write:
            return _preview_unrefreshed(stack, without_refresh, environment, "a replacement needs a separate refresh")
        announce("==> refreshing the state separately, because this update replaces a node")
        _refresh_without(stack, ())
        return replace(run_preview(stack, without_refresh, environment), has_saved_state=True)
    if not preview.unreachable:
        return preview
    unreachable = sorted(map(urn_name, preview.unreachable))
    announce(f"==> the host of {join_names(unreachable)} is down; refreshing the rest of the state")
    exclusions = _exclusion_flags(StateIndex.of_deployment(stack.deployment()), preview.unreachable)
    environment = {**environment, UNREACHABLE_VMS: " ".join(unreachable)}
    if may_write:
        _refresh_without(stack, exclusions)
        return replace(run_preview(stack, without_refresh, environment), has_saved_state=True)
    excluding = run_preview(stack, [*options, *exclusions], environment)
    if not (excluding.errors or excluding.outage.urns):
        return replace(excluding, is_partial=preview.is_partial)
    # Pulumi would not let an update give up an excluded VM, so this preview does without the refresh.
    return _preview_unrefreshed(stack, without_refresh, environment, "a host is offline")


def _preview_unrefreshed(
    stack: PulumiStack, options: Sequence[str], environment: Mapping[str, str], reason: str
) -> PulumiPreview:
    preview = run_preview(stack, options, environment)
    return replace(preview, warnings=(*preview.warnings, f"the state was not refreshed, because {reason}"))


def _exclusion_flags(state: StateIndex, urns: Collection[str]) -> list[str]:
    """Return the options that leave out these VMs, and their hosts' files, which a refresh would take as deleted."""
    hosts = {resource.outputs.get("nodeName") for resource in state if resource.urn in urns}
    files = [item.urn for item in state if item.kind == "File" and item.inputs.get("nodeName") in hosts]
    return [word for urn in (*urns, *files) for word in ("--exclude", urn)]


def _refresh_without(stack: PulumiStack, exclusions: Sequence[str]) -> None:
    """Refresh and save the state, with the result of ``_exclusion_flags``. Raises PulumiError."""
    result = stack.run("refresh", "--yes", "--skip-preview", *exclusions)
    if result.returncode:
        output = combined_output(result)
        raise PulumiError("\n".join([output, *next_steps(output), f"no node was changed in {stack.name}"]))
