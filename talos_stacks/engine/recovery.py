"""Make a stack usable again after an interrupted update: its lock, its pending operations and its state."""

import json
import os
import sys
import tempfile
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

from talos_stacks.core import tokens
from talos_stacks.core.console.terminal import write_message
from talos_stacks.core.errors import PulumiError
from talos_stacks.engine.backend import CORRUPT_STATE, LOCKED, explain_error
from talos_stacks.engine.lock_holders import (
    LockHolder,
    blocking_holders,
    current_holders,
    holders_in_files,
    require_dead_holders,
)
from talos_stacks.engine.passphrase import ask_for_passphrase
from talos_stacks.engine.pending_operations import OrphanError, clean_up, has_orphans, require_access_to_orphans
from talos_stacks.engine.stack import NO_STACK, PulumiStack, combined_output, project_folder, project_name
from talos_stacks.engine.statefiles import SCHEME, StateFiles
from talos_stacks.findings import join_names
from talos_stacks.state import StateIndex
from talos_stacks.state.leftovers import Leftovers
lazy from talos_stacks.engine import state_store
lazy from talos_stacks.engine.credentials import store_credentials
lazy from talos_stacks.engine.ports.port_access import close_leftover_ports, closing_ports_if_locked
lazy from talos_stacks.engine.state_store import StateBackup


def save_copy(stack: PulumiStack, deployment: Mapping[str, Any]) -> Path:
    """Write a state, whose secrets are encrypted, to a private file that Git ignores. Raises PulumiError."""
    folder = project_folder(stack.folder) / ".engine" / "states"
    prefix = f"{stack.short_name}-{datetime.now(UTC):%Y%m%dT%H%M%SZ}-"
    try:
        folder.mkdir(mode=0o700, parents=True, exist_ok=True)
        (folder / ".gitignore").write_text("*\n", encoding="utf-8")
        descriptor, name = tempfile.mkstemp(".json", prefix, folder)
        with os.fdopen(descriptor, "w", encoding="utf-8") as file:
            json.dump({"version": 3, "deployment": deployment}, file)
    except OSError as error:
        raise PulumiError(
            f"the state of {stack.name} needs a repair, and was not changed, because no copy of it can be written to"
            f" {folder}: {error.strerror}; make that folder writable"
        ) from None
    return Path(name)


def recover(stack: PulumiStack, force: bool, restore: str = "", *, may_leave_orphans: bool = False) -> list[str]:
    """Recover a stack and return one line per action. Raises PulumiError if an update is or may be running.

    Args:
        force: Assume that a lock holder is dead if this host cannot check.
        restore: ``yes`` restores the newest backup if the state is unreadable. A timestamp always restores that backup.
        may_leave_orphans: Clear the pending operations even if their orphans cannot be deleted.
    """
    url = stack.backend_url()
    actions = _remove_partial_files(stack, url, force)
    if restore not in ("", "yes"):
        stack.reject_newer_state()
        actions += _restore_backup(stack, url, _list_backups(stack, url), restore, force)
    try:
        deployment = _export(stack)
        require_access_to_orphans(stack, deployment, force=force, may_leave_orphans=may_leave_orphans)
        if Leftovers(deployment).is_state_invalid:  # Pulumi would clear nothing in it
            actions += _repair_invalid(stack, deployment, force=force, may_leave_orphans=may_leave_orphans)
            deployment = stack.deployment()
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
    if deployment.get("pending_operations"):
        actions += _finish_pending(stack, deployment, may_leave_orphans=may_leave_orphans)
    if Leftovers(deployment):  # Only now is it known that no update runs.
        actions += _repair(stack, stack.deployment(), force=False)
    return actions


def _finish_pending(stack: PulumiStack, deployment: dict[str, Any], *, may_leave_orphans: bool) -> list[str]:
    """Delete the orphans, and only then clear their operations, without which no later run would find them."""
    try:
        actions = clean_up(stack, deployment, may_leave_orphans=may_leave_orphans)
    except OrphanError as error:
        raise OrphanError(
            f"{error}\nIt stays pending, so remove the cause and run this command again. If you cannot wait, run"
            f" `talos-stacks recover --stack {stack.name} --leave-orphans`, and delete it yourself"
        ) from None
    if has_orphans(deployment) and _refresh_root(stack, deployment, "--clear-pending-creates") is not None:
        raise _new_update_error(stack)
    with suppress(PulumiError):  # The next step that needs the credentials reports this.
        actions += store_credentials(stack)
    return actions


def _repair_invalid(
    stack: PulumiStack, deployment: dict[str, Any], *, force: bool, may_leave_orphans: bool
) -> list[str]:
    """Repair a state that Pulumi does not load. Only its import shows that no update runs, and it drops operations."""
    actions = _repair(stack, deployment, force)
    try:
        return [*actions, *clean_up(stack, deployment, may_leave_orphans=may_leave_orphans)]
    except OrphanError as error:
        hint = "No later run finds it, so delete it yourself before the next update"
        raise OrphanError("\n".join([*actions, str(error), hint])) from None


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
    """Clear the pending operations unless they may have orphans. Return the holders of the stack's lock, or None."""
    if not has_orphans(deployment):
        return _refresh_root(stack, deployment, "--clear-pending-creates")
    if stack.backend_url().startswith(SCHEME):
        return current_holders(stack) or None
    return _refresh_root(stack, deployment, "--skip-pending-creates")  # Only Pulumi is sure to see this lock.


def _refresh_root(stack: PulumiStack, deployment: dict[str, Any], option: str) -> list[LockHolder] | None:
    """Refresh no resource, and return None. If the stack is locked, return the holders that the backend names."""
    # Without a target, every resource would be refreshed, and any that its provider cannot find would be dropped.
    roots = StateIndex.of_deployment(deployment).recorded(tokens.STACK).values()
    targets = [argument for root in roots for argument in ("--target", root.urn)]
    result = stack.run("refresh", "--yes", "--skip-preview", option, "--run-program=false", *targets)
    if result.returncode == 0:
        return None
    output = combined_output(result)
    if not LOCKED.search(output):
        raise PulumiError(output)
    return blocking_holders(stack, output)


def _list_backups(stack: PulumiStack, url: str) -> list[StateBackup]:
    """Return the newest readable backups, or none if the backend does not expose its files. Raises PulumiError."""
    return state_store.newest_backups(url, stack.short_name, project=project_name(stack.folder))


def _describe_empty_state(stack: PulumiStack, url: str) -> list[str]:
    """Point out any backups of an empty state. A new stack is empty too, so a failure to list them is no error."""
    try:
        backups = _list_backups(stack, url)
    except PulumiError as error:
        return [f"the state is empty, and may have backups: {error}"]
    return [f"the state is empty, but has backups. {_restore_hint(stack, backups)}"] if backups else []


def _restore_backup(
    stack: PulumiStack, url: str, backups: Sequence[StateBackup], requested: str, force: bool
) -> list[str]:
    """Restore the backup that ``--restore`` selects, and return one line per action. Raises PulumiError."""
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


def _restore_hint(stack: PulumiStack, backups: Sequence[StateBackup]) -> str:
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
    ask_for_passphrase(stack.name, stack.folder)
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
        actions += store_credentials(stack)
    except PulumiError as error:
        has_credentials = False
        actions.append(str(error))
    for line in actions or ["nothing to recover"]:
        write_message(line, sys.stdout)
    if has_open_ports or not has_credentials:
        return 1
    write_message(f"{stack.name} is ready for the next run", sys.stdout)
    return 0
