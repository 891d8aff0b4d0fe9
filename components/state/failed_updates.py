"""Stop an update while the state holds changes that the platform has not made.

After a failed update, a provider that is written with Terraform's plugin SDK returns the planned values as outputs.
Pulumi stores them, and the provider compares the next inputs with those outputs. The same update would then find
nothing to do and succeed, and reverting the change would undo something that never happened. Only a refresh reads the
real values, and a program cannot start one.
"""

from collections.abc import Sequence

import pulumi

from talos_stacks.state import Resource, StateIndex
from talos_stacks.state.host_outage import MANUAL as OUTAGE_MANUAL
from talos_stacks.state.host_outage import HostOutage


def require_refresh_after_failure(
    resources: Sequence[Resource], outage: HostOutage | None = None, *, has_new_credential: bool = False
) -> None:
    """Raise ``pulumi.RunError`` if the last update of a resource has failed, and no refresh has followed.

    A preview only warns, so that the pull request with the correction can be merged.
    """
    outage = outage or HostOutage()
    failed = [item for item in StateIndex(resources) if item.update_error and item.urn not in outage.urns]
    if not failed:
        return
    failures = []
    for item in failed:
        failures.append(f"  {item.kind} {item.name}: {item.update_error}")
        # After a failed migration, the state has the target although the VM is still on its old host.
        host = outage.held.get(item.name) or item.outputs.get("nodeName")
        if host in outage.offline:
            hint = outage.rebuild_obstacles.get(item.name) or (
                f"wait for it, or give up the VM by another `host` and a free `vmId` ({OUTAGE_MANUAL})"
            )
            failures.append(f"  {host} is offline, so no refresh can read that; {hint}")
    message = "\n".join(
        [
            "an earlier update failed, and left values in the state that the platform may not have:",
            *failures,
            "fix the cause or revert the change, then run `talos-stacks up --refresh`"
            " (docs/reference/errors.md#the-platform-rejected-a-change)",
        ]
    )
    if has_new_credential:
        message += (
            "\na refresh with plain Pulumi would use the old credential in the state, so first store the new one with"
            " `talos-stacks recover` (docs/reference/secrets.md#a-new-credential-with-plain-pulumi)"
        )
    if not pulumi.runtime.is_dry_run():
        raise pulumi.RunError(f"nothing was changed: {message}")
    pulumi.log.warn(message)
