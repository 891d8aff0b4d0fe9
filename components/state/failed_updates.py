"""Stop an update while the state holds changes that the platform has not made.

After a failed update, a provider that is written with Terraform's plugin SDK returns the planned values as outputs.
Pulumi stores them, and the provider compares the next inputs with those outputs. The same update would then find
nothing to do and succeed, and reverting the change would undo something that never happened. Only a refresh reads the
real values, and a program cannot start one.
"""

from collections.abc import Sequence

import pulumi

from talos_stacks.pulumi_state import Resource, StateIndex


def require_refresh_after_failure(resources: Sequence[Resource]) -> None:
    """Raise ``pulumi.RunError`` if the last update of a resource has failed, and no refresh has followed.

    A preview only warns, so that the pull request with the correction can be merged.
    """
    failures = [
        f"  {item.kind} {item.name}: {item.update_error}" for item in StateIndex(resources) if item.update_error
    ]
    if not failures:
        return
    message = "\n".join(
        [
            "an earlier update failed, and left values in the state that the platform may not have:",
            *failures,
            "fix the cause or revert the change, then run `talos-stacks up --refresh`"
            " (docs/how-to/troubleshooting.md#the-platform-rejected-a-change)",
        ]
    )
    if not pulumi.runtime.is_dry_run():
        raise pulumi.RunError(f"nothing was changed: {message}")
    pulumi.log.warn(message)
