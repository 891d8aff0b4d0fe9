"""Clean up after the operations that an interrupted update has left pending, and ask before that.

A command's own plan needs the recovered state, so the recovery has a question of its own.
"""

from collections.abc import Callable, Mapping
from functools import cache, partial
from importlib import import_module
from typing import Any

from talos_stacks.core import tokens
from talos_stacks.core.errors import CliError, OperationError, PulumiError
from talos_stacks.engine.backend import MANUAL, REPLACE_HINT
from talos_stacks.engine.lock_holders import current_holders, require_dead_holders
from talos_stacks.engine.stack import PulumiStack, parse_json
from talos_stacks.project import PROJECT
from talos_stacks.state import StateIndex, StateResource
lazy from talos_stacks.engine.credential_copies import with_inputs
lazy from talos_stacks.engine.credentials import find_credential_problem, unstored_logins
lazy from talos_stacks.topology.platforms import PLATFORMS

_REPEATABLE = {
    "pulumi",
    "talos",
    "talos-stacks",
    tokens.BOOTSTRAP_MANIFESTS,
    tokens.DEPARTURE,
    tokens.GUARD,
    tokens.IMAGE_FILE,
    tokens.KUBERNETES,
    tokens.MANIFESTS,
    tokens.MANIFEST_SECRETS,
    tokens.MEMBERSHIP,
    tokens.PASSWORD,
    tokens.RELEASE,
    tokens.ROTATED_SECRETS,
    tokens.ROTATION,
    tokens.TALOS_ACCESS,
}
"""The packages and types whose creation can be repeated without duplicating anything outside the state.

Secrets, schematics and machine configs come out the same, a bootstrap is checked for first, and a kubeconfig is only
read. The lifecycle resources resume from what they observe, and an image file is reused or overwritten."""


class OrphanError(PulumiError):
    """Something that an interrupted update has created may still exist, because it could not be deleted."""


def _decrypted_config(stack: PulumiStack) -> dict[str, Any]:
    """Return the stack's config. Raises OrphanError, because one that cannot be read may still have the credential."""
    if config := stack.config("--show-secrets"):
        return config
    result = stack.run("config", "--json", "--show-secrets")
    if result.returncode:
        raise OrphanError(f"it may exist, and the credential for its deletion cannot be read: {result.stderr.strip()}")
    return parse_json(result.stdout)


def can_leave_orphan(operation: dict[str, Any]) -> bool:
    """Return whether a pending operation may have created something that the state lacks."""
    resource = StateResource.of(operation["resource"])
    return operation["type"] == "creating" and _REPEATABLE.isdisjoint((resource.package, resource.type))


def has_orphans(deployment: Mapping[str, Any]) -> bool:
    return any(map(can_leave_orphan, deployment.get("pending_operations") or ()))


def require_access_to_orphans(
    stack: PulumiStack, deployment: Mapping[str, Any], *, force: bool, may_leave_orphans: bool
) -> None:
    """Raise PulumiError unless the platform accepts the credential. The suggested command repeats ``force``."""
    if not has_orphans(deployment):
        return
    problem = find_credential_problem(stack)
    if problem is None:
        return
    message = f"{problem.message}, so what the last update of {stack.name} was creating cannot be cleaned up"
    if problem.is_denied:
        raise PulumiError(f"{message}; {REPLACE_HINT}, and run this command again ({MANUAL})")
    if not may_leave_orphans:
        options = "--leave-orphans --force" if force else "--leave-orphans"
        raise PulumiError(
            f"{message}; try again when the platform answers. If you cannot wait, run"
            f" `talos-stacks recover --stack {stack.name} {options}`, and delete what it names yourself"
        )


def clean_up(stack: PulumiStack, deployment: Mapping[str, Any], *, may_leave_orphans: bool) -> list[str]:
    """Delete the orphans of all pending operations with the current credentials, and return one line per action.

    Raises OrphanError, which names each that may be left.
    """
    # The state cannot get these yet, because its import would drop the operations.
    logins = unstored_logins(stack) if has_orphans(deployment) else {}
    actions, failures = [], []
    for operation in deployment.get("pending_operations") or ():
        # Each deletion reads the state again. An update may have stored the resource since ``deployment`` was exported.
        state = StateIndex.of_deployment(with_inputs(stack.deployment(), logins)) if logins else None
        try:
            actions += clean_up_operation(stack, operation, state, may_leave_orphan=may_leave_orphans)
        except OrphanError as error:
            resource = StateResource.of(operation["resource"])
            failures.append(f"  {resource.kind} {resource.name}: {error}")
    if failures:
        raise OrphanError(
            "\n".join([f"what the last update of {stack.name} was creating is not cleaned up:", *failures])
        )
    return actions


def clean_up_operation(
    stack: PulumiStack, operation: dict[str, Any], state: StateIndex | None = None, *, may_leave_orphan: bool = True
) -> list[str]:
    """Delete the orphan of a pending operation if that can be identified, and describe both.

    Without ``may_leave_orphan``, a failed deletion raises OrphanError. ``state`` takes the place of the stored state.
    """
    resource = StateResource.of(operation["resource"])
    lines = [f"no longer pending, interrupted while {operation['type']}: {resource.type} {resource.name}"]
    if can_leave_orphan(operation):
        try:
            lines.append(f"  {_handle_orphan(stack, resource, state)}")
        except OrphanError as error:
            if not may_leave_orphan:
                raise
            lines.append(f"  {error}")
    return lines


def _handle_orphan(stack: PulumiStack, resource: StateResource, state: StateIndex | None) -> str:
    config = cache(partial(_decrypted_config, stack))

    def read_config(key: str) -> Any:
        item = config().get(f"{PROJECT}:{key}", {})
        return item.get("objectValue", item.get("value"))

    for kind in PLATFORMS.values():
        if kind.provider and resource.package == kind.provider.package:
            module = import_module(f"talos_stacks.platforms.{kind.module_name}.orphans")
            state = state or StateIndex.of_deployment(stack.deployment())
            try:
                outcome: str = module.delete_orphan(resource, state, read_config)
            except OperationError as error:
                raise OrphanError(str(error)) from None
            if outcome:
                return outcome
    return (
        "it may exist without being in the state; if the next update reports that it already exists, check that the"
        " interrupted update created it, because one that was there before may have data. Only if it did,"
        f" delete this {resource.kind} on the platform and run the update again"
    )


Operations = list[dict[str, Any]]


def pending_operations(target: PulumiStack) -> Operations:
    """Return what an interrupted run has left pending. If the state is unreadable, the caller's next step fails."""
    try:
        return list(target.deployment().get("pending_operations") or ())
    except PulumiError:
        return []


def confirm_recovery(target: PulumiStack, operations: Operations, confirm: Callable[[str], None]) -> None:
    """Pass the description of the recovery to ``confirm``, which raises if the user declines.

    Raises PulumiError if the run may not have ended, and CliError if other operations are pending after the question.
    """
    require_dead_holders(target, current_holders(target), force=False)  # so that nobody confirms in vain
    lines = [
        f"{target.name} must first be recovered from an interrupted run; this deletes what that run created but did not"
        " store in the state, such as a VM"
    ]
    for operation in operations:
        resource = StateResource.of(operation["resource"])
        lines.append(f"  interrupted while {operation['type']}: {resource.kind} {resource.name}")
    confirm("\n".join(lines))
    if pending_operations(target) != operations:
        raise CliError(f"nothing was changed, because the state of {target.name} has changed; run this command again")
