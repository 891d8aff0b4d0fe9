"""Preview an update with the refresh that it needs. ``up``, ``preview`` and saved plans all get their preview here."""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace

from talos_stacks.findings import join_names
from talos_stacks.pulumi_cli.offline_hosts import exclusion_flags, refresh_without, unreachable_environment
from talos_stacks.pulumi_cli.preview import PulumiPreview, run_preview
from talos_stacks.pulumi_cli.stack import PulumiStack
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
    if not preview.unreachable or _REFRESH not in options:
        return preview
    names = join_names(sorted(map(urn_name, preview.unreachable)))
    announce(f"==> the host of {names} is down; refreshing the rest of the state")
    exclusions = exclusion_flags(StateIndex.of_deployment(stack.deployment()), preview.unreachable)
    environment = {**environment, **unreachable_environment(preview.unreachable)}
    without_refresh = [option for option in options if option != _REFRESH]
    if may_write:
        refresh_without(stack, exclusions)
        return replace(run_preview(stack, without_refresh, environment), has_saved_state=True)
    excluding = run_preview(stack, [*options, *exclusions], environment)
    if not (excluding.errors or excluding.outage.urns):
        return replace(excluding, is_partial=preview.is_partial)
    # Pulumi would not let an update give up an excluded VM, so this preview does without the refresh.
    preview = run_preview(stack, without_refresh, environment)
    return replace(preview, warnings=(*preview.warnings, "the state was not refreshed, because a host is offline"))
