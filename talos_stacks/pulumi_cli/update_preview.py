"""Preview an update with the refresh that it needs. ``up``, ``preview`` and saved plans all get their preview here."""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace

from talos_stacks.findings import join_names
from talos_stacks.pulumi_cli.offline_hosts import exclusion_flags, refresh_without, unreachable_environment
from talos_stacks.pulumi_cli.preview import PulumiPreview, run_preview
from talos_stacks.pulumi_cli.stack import PulumiStack
from talos_stacks.pulumi_cli.stack_errors import DUPLICATE_ENTRY
from talos_stacks.pulumi_state import StateIndex, urn_name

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
    preview = run_preview(stack, options, environment)
    if preview.may_need_refresh and _REFRESH not in options:
        announce("==> a VM has migrated outside Pulumi, so this update refreshes the state")
        options = [*options, _REFRESH]
        preview = run_preview(stack, options, environment)
    if _REFRESH not in options:
        return preview
    without_refresh = [option for option in options if option != _REFRESH]
    if any(map(DUPLICATE_ENTRY.search, preview.errors)):
        # Pulumi cannot refresh, migrate the state and replace a node in one run. See `pulumi_state.leftovers`.
        if not may_write:
            return _preview_unrefreshed(stack, without_refresh, environment, "a replacement needs a separate refresh")
        announce("==> refreshing the state separately, because this update replaces a node")
        refresh_without(stack, ())
        return replace(run_preview(stack, without_refresh, environment), has_saved_state=True)
    if not preview.unreachable:
        return preview
    names = join_names(sorted(map(urn_name, preview.unreachable)))
    announce(f"==> the host of {names} is down; refreshing the rest of the state")
    exclusions = exclusion_flags(StateIndex.of_deployment(stack.deployment()), preview.unreachable)
    environment = {**environment, **unreachable_environment(preview.unreachable)}
    if may_write:
        refresh_without(stack, exclusions)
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
