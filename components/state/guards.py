"""Stop or correct an update whose state cannot be trusted, and read the saved plan that it must follow."""

import json
from collections.abc import Collection, Sequence
from contextlib import suppress
from pathlib import Path
from typing import Any

import pulumi

from talos_stacks.core import tokens
from talos_stacks.core.errors import PulumiError
from talos_stacks.engine.backend import MANUAL, REPLACE_HINT
from talos_stacks.engine.credential_copies import StackCredentials, replaced_logins, with_inputs
from talos_stacks.engine.invocation import invocations, option_values
from talos_stacks.platforms.trust import PlatformApi, with_deployed_api
from talos_stacks.project.release import describe_newer_state, installed_release
from talos_stacks.state import Resource, StateIndex, StateResource, urn_type
from talos_stacks.state.deployed import IS_IMPORTED
from talos_stacks.state.proxmox import MANUAL as OUTAGE_MANUAL
from talos_stacks.state.proxmox import HostOutage
from talos_stacks.state.update_records import WRITTEN_BY, stored_releases
from talos_stacks.topology import Topology
from talos_stacks.topology.platforms import PLATFORMS
lazy from talos_stacks.engine.credential_access import find_access_problem
lazy from talos_stacks.engine.saved_plans import require_unused

from ..runtime.messages import as_run_error
from ..runtime.registry import current_program
from ..runtime.sdk import is_dry_run

_INIT_ERROR = "#initerror"
"""The path that makes Pulumi replace a resource with ``initErrors`` (pkg/resource/deploy/step_generator.go)."""


def reject_used_plan(state: StateIndex) -> None:
    """Raise ``pulumi.RunError`` if the cluster has had an update since the plan of this update was saved."""
    if file := _plan_file():
        with as_run_error(PulumiError):
            require_unused(state, file)


def planned_release() -> str:
    """Return the release that saved the plan of this update, or "" if there is no plan or it names none."""
    for urn, resource in _planned_resources().items():
        if urn_type(urn) in (tokens.MACHINE_SECRETS, tokens.FOUNDATION) and resource.get("state"):
            return str(resource["state"].get(WRITTEN_BY, ""))
    return ""


def is_allowed_by_plan(urn_suffix: str, *, as_protected: bool = False) -> bool:
    """Return False if the plan of this update lacks a resource, or its protection. Pulumi would reject either."""
    resources = _planned_resources()
    if not resources:
        return True
    goals = (resource.get("goal") for urn, resource in resources.items() if urn.endswith(urn_suffix))
    return any(goal and (StateResource.of(goal).is_protected or not as_protected) for goal in goals)


def _planned_resources() -> dict[str, Any]:
    if file := _plan_file():
        with suppress(OSError, ValueError, LookupError):
            return dict(json.loads(file.read_bytes())["resourcePlans"])
    return {}


def _plan_file() -> Path | None:
    stack = pulumi.get_stack()
    plans = option_values("--plan", stack=stack)
    if not plans:
        return None
    folder = next((command.folder for command in invocations(stack)), None) or Path()
    file = folder / plans[-1]
    return file if file.is_file() else None  # a pipe cannot be read again


def release_output() -> dict[str, str]:
    """Return the component output that names this release.

    An update with a saved plan names the release that made the plan, because Pulumi rejects any other output.
    """
    return {WRITTEN_BY: planned_release() or installed_release()}


def import_output() -> dict[str, bool]:
    """Return the output that marks an unfinished import, unless the saved plan of another release may lack it."""
    return {IS_IMPORTED: True} if release_output()[WRITTEN_BY] == installed_release() else {}


def is_newer_state(resources: Sequence[Resource]) -> bool:
    return bool(_describe_state(resources))


def reject_newer_state(resources: Sequence[Resource]) -> None:
    if problem := _describe_state(resources):
        raise pulumi.RunError(f"nothing was changed: {problem}")


def _describe_state(resources: Sequence[Resource]) -> str:
    return describe_newer_state(pulumi.get_stack(), stored_releases(StateIndex(resources)))


def require_refresh_after_failure(
    resources: Sequence[Resource], outage: HostOutage | None = None, *, has_new_credential: bool = False
) -> None:
    """Raise ``pulumi.RunError`` if the last update of a resource has failed, and no refresh has followed.

    After a failed update, a provider that is written with Terraform's plugin SDK returns the planned values as outputs.
    Pulumi stores them, and the provider compares the next inputs with those outputs. The same update would then find
    nothing to do and succeed, and reverting the change would undo something that never happened. Only a refresh reads
    the real values, and a program cannot start one.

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
            " (docs/how-to/failed-update.md#the-platform-rejected-a-change)",
        ]
    )
    if has_new_credential:
        message += (
            "\na refresh with plain Pulumi would use the old credential in the state, so first store the new one with"
            " `talos-stacks recover` (docs/how-to/credentials.md#replace-the-platforms-credential)"
        )
    if not is_dry_run():
        raise pulumi.RunError(f"nothing was changed: {message}")
    pulumi.log.warn(message)


def replace_failed_creates(resources: Sequence[Resource], retiring: Collection[str]) -> pulumi.ResourceTransformation:
    """Return the transformation that replaces the resources that exist although their creation failed.

    They hold no data, because nothing has used them. Terraform would mark them as tainted. Pulumi sends them an update
    instead, which succeeds without repairing anything.

    ``retiring`` names the nodes whose resources are about to be deleted anyway.
    """
    state = StateIndex(resources)
    failed = {
        (resource.type, resource.name): resource
        for resource in state
        if resource.exists and resource.creation_error and not any(map(resource.is_part_of_node, retiring))
    }

    def transform(args: pulumi.ResourceTransformationArgs) -> pulumi.ResourceTransformationResult | None:
        resource = failed.get((args.type_, args.name))
        if resource is None:
            return None
        kind = resource.kind
        pulumi.log.warn(f"{args.name}: its {kind} is replaced, because its creation failed: {resource.creation_error}")
        # The broken resource may hold a name, an address or quota. Deleting it first must not take others with it.
        is_unused = not any(resource.urn in other.dependencies for other in state)
        options = pulumi.ResourceOptions(replace_on_changes=[_INIT_ERROR], delete_before_replace=is_unused or None)
        return pulumi.ResourceTransformationResult(args.props, pulumi.ResourceOptions.merge(args.opts, options))

    return transform


async def check_new_credential(
    resources: Sequence[Resource], config: pulumi.Config, topology: Topology | None = None
) -> bool:
    """Return whether the config has another credential than the state. A foundation has no ``topology``.

    Raises ``pulumi.RunError`` if the platform denies that credential access to the stack's resources. With it in the
    state, the next refresh would drop them all.
    """
    state = StateIndex(resources)
    logins = replaced_logins(state, await _configured(config, topology))
    if not logins or current_program().instructions.is_deletion_check:  # A destroy uses the state's credential.
        return False
    if topology and PlatformApi.of_topology(topology) != PlatformApi.of_topology(with_deployed_api(topology, state)):
        return True  # The credential is not meant for the server in the state.
    problem = await find_access_problem(StateIndex.of_deployment(with_inputs({"resources": resources}, logins)))
    if problem and problem.is_denied:
        raise pulumi.RunError(f"nothing was changed, because the config's {problem.message}; {REPLACE_HINT} ({MANUAL})")
    if problem:
        pulumi.log.warn(f"the config's {problem.message}")
    return True


async def _configured(config: pulumi.Config, topology: Topology | None) -> StackCredentials:
    secrets = {}
    for name in PLATFORMS[topology.platform.kind if topology else "scaleway"].secrets:
        output = config.get_secret(name)
        if output is not None and (value := await output.future()):
            secrets[name] = value
    return StackCredentials(secrets, topology.platform.login_inputs()) if topology else StackCredentials(secrets)
