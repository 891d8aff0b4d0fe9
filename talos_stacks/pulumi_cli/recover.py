"""The ``recover`` command: make a stack usable again after an interrupted update."""

import argparse
import os
import sys
from collections.abc import Callable, Sequence
from contextlib import suppress
from importlib import import_module
from pathlib import Path
from typing import TYPE_CHECKING, Any

from talos_stacks.findings import join_names
from talos_stacks.pulumi_cli.credential_hints import MANUAL, REPLACE_HINT
from talos_stacks.pulumi_cli.help_page import HelpParser
from talos_stacks.pulumi_cli.lock_holders import LockHolder, blocking_holders, holders_in_files, require_dead_holders
from talos_stacks.pulumi_cli.stack import PulumiError, PulumiStack, combined_output, project_name
from talos_stacks.pulumi_cli.stack_errors import CORRUPT_STATE, LOCKED, NO_STACK, explain_error
from talos_stacks.pulumi_cli.state_copy import save_copy
from talos_stacks.pulumi_cli.statefiles import SCHEME, StateFiles
from talos_stacks.pulumi_cli.wrapping import write_message
from talos_stacks.pulumi_state import Resource, StateIndex, StateResource, tokens
from talos_stacks.pulumi_state.leftovers import Leftovers

if TYPE_CHECKING:
    from talos_stacks.pulumi_cli.state_backups import StateBackup

ABOUT = """Make a stack usable again after an interrupted update. This deletes any VM that the update created but did
not store in the state, and removes the update's lock. It stops if the update may still be running.

The command also clears pending operations, and closes gateway ports that were left open. No resource is dropped from
the state. In CI, removing a lock always needs --force. At the end, it uncordons the healthy nodes that an
interrupted update or command left cordoned.

If a replacement has left outdated or duplicate entries, the command copies the state to .engine/states/ and then
repairs them. It also stores the stack's current credentials in the state, which plain Pulumi needs for a
refresh or a destroy.

If the state is corrupt or missing, the command lists the backups that Pulumi kept, and --restore restores one of
them."""
NodeRecovery = Callable[[PulumiStack], list[str]]
"""Cleans up on the nodes of a stack, and returns one line per action."""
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


def recover(stack: PulumiStack, force: bool, restore: str = "", *, may_leave_orphans: bool = False) -> list[str]:
    """Recover a stack and return one line per action. Raises PulumiError if an update is or may be running.

    Args:
        force: Assume that a lock holder is dead if this host cannot check.
        restore: ``yes`` restores the newest backup if the state is unreadable. A timestamp always restores that backup.
        may_leave_orphans: Clear the pending operations even if the platform does not answer.
    """
    url = stack.backend_url()
    actions = _remove_partial_files(stack, url, force)
    if restore not in ("", "yes"):
        stack.reject_newer_state()
        actions += _restore_backup(stack, url, _list_backups(stack, url), restore, force)
    try:
        deployment = _export(stack)
        _require_access_to_orphans(stack, deployment, may_leave_orphans=may_leave_orphans)
        if Leftovers(deployment).is_state_invalid:  # Pulumi would clear nothing in it
            actions += _repair(stack, deployment, force)
        holders = _clear_pending(stack, deployment)
    except PulumiError as error:
        if not (CORRUPT_STATE.search(str(error)) or NO_STACK.search(str(error))):
            raise
        stack.reject_other_organization()
        actions += _restore_backup(stack, url, _list_backups(stack, url), restore, force)
        deployment = _export(stack)
        holders = _clear_pending(stack, deployment)
    if not StateIndex.of_deployment(deployment):
        actions += _describe_empty_state(stack, url)
    if holders is not None:
        require_dead_holders(stack, holders, force)
        stack.unlock()
        actions += [f"lock removed: {holder.text}" for holder in holders]
        deployment = stack.deployment()  # the interrupted update may have written again since the first export
        if _clear_pending(stack, deployment) is not None:
            raise _new_update_error(stack)
    if operations := deployment.get("pending_operations"):
        actions += _clean_up(stack, operations)
    if Leftovers(deployment):  # Only now is it known that no update runs.
        actions += _repair(stack, stack.deployment(), force=False)
    return actions


def _require_access_to_orphans(stack: PulumiStack, deployment: dict[str, Any], *, may_leave_orphans: bool) -> None:
    """Raise PulumiError unless the platform accepts the credential. No later run finds a cleared operation's orphan."""
    if not any(map(can_leave_orphan, deployment.get("pending_operations") or ())):
        return
    from talos_stacks.pulumi_cli.credentials import find_credential_problem  # slow to import

    problem = find_credential_problem(stack)
    if problem is None:
        return
    message = f"{problem.message}, so what the last update of {stack.name} was creating cannot be cleaned up"
    if problem.is_denied:
        raise PulumiError(f"{message}; {REPLACE_HINT}, and run this command again ({MANUAL})")
    if not may_leave_orphans:
        raise PulumiError(
            f"{message}; try again when the platform answers. If you cannot wait, run"
            f" `talos-stacks recover --stack {stack.name} --leave-orphans`, and delete what it names yourself"
        )


def can_leave_orphan(operation: dict[str, Any]) -> bool:
    """Return whether a pending operation may have created something that the state lacks."""
    resource = StateResource.of(operation["resource"])
    return operation["type"] == "creating" and _REPEATABLE.isdisjoint((resource.package, resource.type))


def _clean_up(stack: PulumiStack, operations: Sequence[dict[str, Any]]) -> list[str]:
    """Delete the orphans of cleared operations with the current credentials, and return one line per action."""
    actions = []
    with suppress(PulumiError):  # The state no longer has the operations, so each must still be reported.
        actions += _store_credentials(stack)
    for operation in operations:
        actions += clean_up_operation(stack, operation)
    return actions


def _store_credentials(stack: PulumiStack) -> list[str]:
    from talos_stacks.pulumi_cli.credentials import store_credentials  # slow to import

    return store_credentials(stack)


def _export(stack: PulumiStack) -> dict[str, Any]:
    """Return the state. Raises PulumiError if it cannot be read, or if a newer release has written it."""
    deployment = stack.deployment()
    stack.reject_newer_state(deployment)
    return deployment


def _repair(stack: PulumiStack, deployment: dict[str, Any], force: bool) -> list[str]:
    """Repair what an interrupted replacement has left, if anything. Return one line per action. Raises PulumiError."""
    leftovers = Leftovers(deployment)
    if not leftovers:
        return []
    copy = save_copy(stack, deployment)
    return [
        *replace_state(stack, leftovers.repaired(), force),
        f"repaired what the interrupted replacement of {join_names(leftovers.nodes)} has left in the state;"
        f" the state before that is in {copy}",
    ]


def _clear_pending(stack: PulumiStack, deployment: dict[str, Any]) -> list[LockHolder] | None:
    """Clear pending operations and return None. If the stack is locked, return the holders that the backend names."""
    # Without a target, every resource would be refreshed, and any that its provider cannot find would be dropped.
    roots = StateIndex.of_deployment(deployment).recorded(tokens.STACK).values()
    targets = [argument for root in roots for argument in ("--target", root.urn)]
    result = stack.run("refresh", "--yes", "--skip-preview", "--clear-pending-creates", "--run-program=false", *targets)
    if result.returncode == 0:
        return None
    output = combined_output(result)
    if not LOCKED.search(output):
        raise PulumiError(output)
    return blocking_holders(stack, output)


def _list_backups(stack: PulumiStack, url: str) -> "list[StateBackup]":
    """Return the newest readable backups, or none if the backend does not expose its files. Raises PulumiError."""
    from talos_stacks.pulumi_cli import state_backups  # takes 0.1 s to import, and is rarely needed

    return state_backups.newest_backups(url, stack.short_name, project=project_name(stack.folder))


def _describe_empty_state(stack: PulumiStack, url: str) -> list[str]:
    """Point out any backups of an empty state. A new stack is empty too, so a failure to list them is no error."""
    try:
        backups = _list_backups(stack, url)
    except PulumiError as error:
        return [f"the state is empty, and may have backups: {error}"]
    return [f"the state is empty, but has backups. {_restore_hint(stack, backups)}"] if backups else []


def _restore_backup(
    stack: PulumiStack, url: str, backups: "Sequence[StateBackup]", requested: str, force: bool
) -> list[str]:
    """Restore the backup that ``--restore`` selects, and return one line per action. Raises PulumiError."""
    from talos_stacks.pulumi_cli import state_store  # takes 0.1 s to import

    if not backups:
        problem = (
            f"{url} has no readable backup of it"
            if url.startswith(state_store.SCHEMES)
            else "`recover` cannot list this backend's backups; on Pulumi Cloud,"
            " `talos-stacks pulumi stack history` lists the versions for"
            " `talos-stacks pulumi stack export --version VERSION`"
        )
        raise PulumiError(
            f"the state of {stack.name} was not restored: {problem}. Check that this is its backend, or restore"
            " an export with `talos-stacks pulumi stack import`, for which the stack must exist"
            " (docs/how-to/state.md#move-the-state-to-a-new-backend). If no copy is left,"
            f" `talos-stacks recover --stack {stack.name} --talosconfig FILE` rebuilds the state from the nodes,"
            " like `talos-stacks import cluster` but with your own files. For a new stack, run `talos-stacks up`"
        )
    backup = next((backup for backup in backups if requested in ("yes", backup.timestamp)), None)
    if backup is None:
        problem = f"there is no backup from {requested}" if requested else f"the state of {stack.name} cannot be read"
        raise PulumiError(f"{problem}; nothing was changed. {_restore_hint(stack, backups)}")
    return [
        *replace_state(stack, backup.deployment, force),
        f"restored the state from the backup of {backup};"
        f" `talos-stacks preview --stack {stack.name}` shows what it lacks",
    ]


def replace_state(stack: PulumiStack, deployment: dict[str, Any], force: bool) -> list[str]:
    """Replace a state that may be missing or unreadable, and return a line per removed lock. Raises PulumiError."""
    from talos_stacks.pulumi_cli import state_store  # takes 0.1 s to import

    holders = _import_state(stack, deployment)
    if holders:
        require_dead_holders(stack, holders, force)
        state_store.remove_locks(stack.backend_url(), project_name(stack.folder), stack.short_name)
        if _import_state(stack, deployment):
            raise _new_update_error(stack)
    return [f"lock removed: {holder.text}" for holder in holders]


def create_if_missing(stack: PulumiStack) -> None:
    """Create the stack, with the key in its stack file, unless the backend has it. Raises PulumiError."""
    if stack.is_missing():
        stack.create()


def _import_state(stack: PulumiStack, deployment: dict[str, Any]) -> list[LockHolder]:
    """Import a state, and create the stack if it is missing. If the stack is locked, return the holders instead."""
    try:
        create_if_missing(stack)
        stack.import_state(deployment)
    except PulumiError as error:
        if not LOCKED.search(str(error)):
            raise
        return blocking_holders(stack, str(error))
    return []


def _new_update_error(stack: PulumiStack) -> PulumiError:
    return PulumiError(f"another update of {stack.name} has just started; nothing more was changed")


def _restore_hint(stack: PulumiStack, backups: "Sequence[StateBackup]") -> str:
    return (
        f"Available backups: {'; '.join(map(str, backups))}. A backup does not include later updates. To restore the"
        f" newest, run `talos-stacks recover --stack {stack.name} --restore {backups[0].timestamp}`"
    )


def _remove_partial_files(stack: PulumiStack, url: str, force: bool) -> list[str]:
    """Remove partially written files from a file backend. They can make every Pulumi command fail."""
    if not url.startswith(SCHEME):
        return []
    files = StateFiles(url, stack.short_name, project_name(stack.folder))
    partial = files.partial_files()
    if not partial:
        return []
    require_dead_holders(stack, holders_in_files(files.locks()), force)
    for path in partial:
        path.unlink(missing_ok=True)
    return [f"removed a partially written file: {path}" for path in partial]


def clean_up_operation(stack: PulumiStack, operation: dict[str, Any]) -> list[str]:
    """Describe a cleared pending operation, and delete the resource it orphaned if that can be identified."""
    resource = StateResource.of(operation["resource"])
    lines = [f"no longer pending, interrupted while {operation['type']}: {resource.type} {resource.name}"]
    if can_leave_orphan(operation):
        lines.append(f"  {_handle_orphan(stack, operation['resource'])}")
    return lines


def _handle_orphan(stack: PulumiStack, entry: Resource) -> str:
    from talos_stacks.topology.platforms import PLATFORMS  # slow to import, like the modules that delete orphans

    resource = StateResource.of(entry)
    for kind in PLATFORMS.values():
        if kind.provider and resource.package == kind.provider.package:
            module = import_module(f".{kind.module_name}_orphans", __package__)
            if outcome := module.delete_orphan(stack, entry):
                return str(outcome)
    return (
        "it may exist without being in the state; if the next update reports that it already exists, check that the"
        " interrupted update created it, because one that was there before may have data. Only if it did,"
        f" delete this {resource.kind} on the platform and run the update again"
    )


def parser(default_stack: str | None) -> argparse.ArgumentParser:
    """Build the argument parser. Without a default, --stack is required."""
    command = HelpParser(
        prog="talos-stacks pulumi recover",
        description=ABOUT,
        epilog="examples:\n  talos-stacks pulumi recover --stack prod",
        manual="docs/reference/cli-deploy.md#talos-stacks-recover",
    )
    command.add_argument(
        "--stack",
        default=default_stack,
        required=default_stack is None,
        help="the stack to recover (default: $PULUMI_STACK)",
    )
    add_options(command)
    return command


def add_options(command: argparse.ArgumentParser) -> None:
    """Add --force, --leave-orphans and --restore."""
    command.add_argument(
        "--force", action="store_true", help="assume that a lock holder is dead if this host cannot check"
    )
    command.add_argument(
        "--leave-orphans",
        action="store_true",
        help="continue if the platform does not answer, although what the update was creating may then stay there",
    )
    command.add_argument(
        "--restore",
        default="",
        metavar="TIME",
        help="restore the backup with this timestamp; `yes` restores the newest if the state is unreadable",
    )


def main(executable: Path, arguments: Sequence[str], recover_nodes: NodeRecovery = lambda _: []) -> int:
    """Run ``talos-stacks-pulumi recover`` and return its exit code."""
    options = parser(os.environ.get("PULUMI_STACK")).parse_args(arguments)
    stack = PulumiStack(executable, options.stack)
    return run(
        stack, options.force, options.restore, lambda: recover_nodes(stack), may_leave_orphans=options.leave_orphans
    )


def run(
    stack: PulumiStack,
    force: bool,
    restore: str,
    recover_nodes: Callable[[], list[str]] = list,
    *,
    may_leave_orphans: bool = False,
) -> int:
    """Recover a stack and print the actions. Return 0 if it is ready for the next update, and 1 otherwise.

    ``recover_nodes`` runs once a gateway's leftover ports are closed, and returns further actions.
    """
    from talos_stacks.pulumi_cli.port_access import close_leftover_ports, closing_ports_if_locked  # slow to import

    try:
        with closing_ports_if_locked(stack):
            actions = recover(stack, force, restore, may_leave_orphans=may_leave_orphans)
        has_open_ports = bool(close_leftover_ports(stack))
        actions += recover_nodes()
    except PulumiError as error:
        write_message(explain_error(str(error), stack.name) or str(error), sys.stderr)
        return 1
    has_credentials = True
    try:
        actions += _store_credentials(stack)
    except PulumiError as error:
        has_credentials = False
        actions.append(str(error))
    for line in actions or ["nothing to recover"]:
        write_message(line, sys.stdout)
    if has_open_ports or not has_credentials:
        return 1
    write_message(f"{stack.name} is ready for the next run", sys.stdout)
    return 0
