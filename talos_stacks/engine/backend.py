"""Read and write a stack's state, history and encrypted config through the Pulumi CLI.

Every failure raises CliError. Secrets pass through pipes and stay in memory. They never appear in an argument, a file
or a message.
"""

import json
import os
import re
import shutil
import subprocess
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from datetime import datetime
from itertools import pairwise
from pathlib import Path
from typing import Any, Self

from talos_stacks.core.console.terminal import print_progress, warn
from talos_stacks.core.environment import qualify
from talos_stacks.core.errors import CliError, PulumiError
from talos_stacks.engine import labs
from talos_stacks.engine.flags import logflow_error
from talos_stacks.engine.launcher import Result
from talos_stacks.engine.passphrase import (
    PASSPHRASE,
    ask_for_passphrase,
    empty_passphrase,
    has_passphrase,
    reject_new_empty_passphrase,
)
from talos_stacks.engine.stack import NO_STACK, PulumiStack, is_cloud, parse_json, project_folder, run_pulumi
from talos_stacks.engine.tools import PULUMI, ensure_tool, find_tool
from talos_stacks.engine.tools.sources import requires_pinned_pulumi
from talos_stacks.project import PROJECT, StackRef
from talos_stacks.project.secret_files import SecretFileError, read_secret_file
from talos_stacks.state import Resource
lazy from talos_stacks.engine.lock_holders import current_holders

# The patterns match text that the Pulumi CLI prints, because it has no error codes for these cases.
NOT_LOGGED_IN = re.compile("(?<!using access token from )PULUMI_ACCESS_TOKEN|not logged in|must be logged in", re.I)
CORRUPT_STATE = re.compile("failed to load checkpoint|snapshot integrity", re.I)
DUPLICATE_ENTRY = re.compile(r"duplicate resource \S+\$talos(-lifecycle)?:\S+ \(not marked for deletion\)")
"""What Pulumi reports for the leftovers of a node's replacement, when it loads a state or is about to write one."""
WRONG_PASSPHRASE = re.compile("incorrect passphrase", re.I)
NO_PASSPHRASE = re.compile("passphrase must be set|passphrase.*not.*set", re.I)
REJECTED_S3_KEY = re.compile(r"\b(InvalidAccessKeyId|SignatureDoesNotMatch|ExpiredToken)\b")
"""Check this before ``CORRUPT_STATE``, because Pulumi can report it as a checkpoint that it failed to load."""
S3_KEY_HINT = "replace AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or log in to AWS again"
LOCKED = re.compile("currently locked by|another update is currently in progress", re.I)

_PROMPTING_COMMANDS = ("preview", "up")
"""Pulumi commands that prompt the user before they report a missing stack."""


def precheck_error(executable: Path, arguments: Sequence[str]) -> str:
    """Return why a Pulumi command must not run or will not find its stack, or "" to let Pulumi run it."""
    if reason := logflow_error(arguments, os.environ):
        return reason
    if len(arguments) != 3 or arguments[0] not in _PROMPTING_COMMANDS or arguments[1] != "--stack":
        return ""
    stack = PulumiStack(executable, arguments[2])
    result = stack.run("stack", "--show-name")
    return explain_error(result.stderr, stack.name) if result.returncode else ""


def explain_other_organization(stack: PulumiStack) -> str:
    """Return where a missing stack is, or "". Any advice to create it would then lead to a second state."""
    try:
        stack.reject_other_organization()
    except PulumiError as error:
        return str(error)
    return ""


def explain_error(output: str, stack: str) -> str:
    """Return a message with a fix for a known Pulumi error, or "" for any other error."""
    if NOT_LOGGED_IN.search(output):
        return f"pulumi is not logged in; log in to the backend of {stack} with `talos-stacks pulumi login`"
    if REJECTED_S3_KEY.search(output):
        return f"the backend of {stack} rejects its key; {S3_KEY_HINT}"
    if NO_STACK.search(output):
        return (
            f"stack {stack} does not exist in this backend; switch backends with `talos-stacks pulumi login`."
            f" If its state was lost, `talos-stacks recover --stack {stack}` lists the backups. Only if the cluster"
            f" is new, create the stack with `talos-stacks pulumi stack init {stack}`"
        )
    if DUPLICATE_ENTRY.search(output):
        return f"the state of {stack} has a duplicate entry; `talos-stacks recover --stack {stack}` repairs it"
    if CORRUPT_STATE.search(output):
        return f"the state of {stack} cannot be read; `talos-stacks recover --stack {stack}` lists its backups"
    return ""


MANUAL = "docs/how-to/credentials.md"
REPLACE_HINT = "correct that on the platform, or set another credential with `talos-stacks pulumi config set --secret`"
_REJECTIONS = {
    "proxmoxApiToken": re.compile("received an HTTP 401 response"),
    "openstackSecret": re.compile("but got 401 instead|Could not find Application Credential"),
    "scalewaySecretKey": re.compile("scaleway-sdk-go: denied authentication"),
}


def credential_hints(*errors: str) -> list[str]:
    """Return what to do, if one of the errors says that the platform has rejected a login."""
    return [
        f"the platform rejects {name}, which may have expired; replace it with"
        f" `talos-stacks pulumi config set --secret {name}`, and run the same command again ({MANUAL})"
        for name, rejection in _REJECTIONS.items()
        if any(map(rejection.search, errors))
    ]


Resources = Sequence[Resource]
_TIMEOUT_SECONDS = 300.0
_OPTIONAL_TIMEOUT_SECONDS = 20.0
_KNOWN_ERRORS = {
    REJECTED_S3_KEY: f"cannot be read, because its backend rejects the key; {S3_KEY_HINT}",
    DUPLICATE_ENTRY: "has a duplicate entry; `talos-stacks recover --stack {stack}` repairs its state",
    CORRUPT_STATE: (
        "cannot be read, because its state is corrupt; `talos-stacks recover --stack {stack}` lists its backups"
    ),
    NO_STACK: (
        "does not exist in this backend; create it with `talos-stacks up --stack {stack}` only if it is new. If its"
        " cluster runs, switch backends with `talos-stacks pulumi login`, or get a lost state back with"
        " `talos-stacks recover --stack {stack}`"
    ),
    WRONG_PASSPHRASE: (
        "cannot be read: the passphrase is wrong; correct PULUMI_CONFIG_PASSPHRASE, or if you typed it, try again"
    ),
    NO_PASSPHRASE: (
        "cannot be read without its passphrase; set PULUMI_CONFIG_PASSPHRASE or PULUMI_CONFIG_PASSPHRASE_FILE"
    ),
    NOT_LOGGED_IN: "cannot be read; log in to its backend with `talos-stacks pulumi login`",
}
"""For each known Pulumi error, the message that follows the stack's name."""


class MissingStackError(CliError):
    """The backend has no such stack."""


def resources(stack: StackRef) -> Resources:
    return _resources_in(_run_json(pulumi_executable(), stack, "stack", "export"))


def decrypted_resources(stack: StackRef) -> Resources:
    return _resources_in(_run_decrypting(stack, "stack", "export", "--show-secrets"))


def decrypted_resources_if_available(stack: StackRef) -> Resources:
    """Return no resources if there is no Pulumi, or if it fails or is slow. A repair must not wait for the backend."""
    executable = find_tool(PULUMI)
    if executable is None:
        return ()
    target = PulumiStack(executable, stack.name, stack.folder)
    try:
        result = target.run("stack", "export", "--show-secrets", timeout=_OPTIONAL_TIMEOUT_SECONDS)
        return () if result.returncode else _resources_in(parse_json(result.stdout))
    except OSError, ValueError, subprocess.TimeoutExpired:
        return ()


def secret_config(stack: StackRef) -> dict[str, str]:
    """Return the secret values in a stack's config, by key without the project prefix."""
    entries = _run_decrypting(stack, "config", "--show-secrets", "--json")
    secrets = {}
    for key, entry in entries.items():
        if isinstance(entry, dict) and entry.get("secret"):
            name, value = key.removeprefix(f"{PROJECT}:"), str(entry.get("value", ""))
            try:
                secrets[name] = read_secret_file(value, stack.folder) or value
            except SecretFileError as error:  # A command that does not need this secret, such as a restore, continues.
                warn(f"{name}: {error}")
    return secrets


def require_secret_storage(stack: StackRef) -> None:
    """Raise CliError unless a stack can be created and can store secrets. Call this before writing its files."""
    if not stack.folder.is_dir():
        raise CliError(f"nothing was written: {stack.folder} does not exist; create it with `talos-stacks new --empty`")
    login = run_in_project(stack.folder, "whoami")
    if login.returncode:
        raise CliError("nothing was written; log in to the state backend first with `talos-stacks pulumi login`")
    if login.stdout:
        try:
            _require_usable_key(stack)
        except CliError as error:
            raise CliError(f"nothing was written: {error}") from None


def _require_usable_key(stack: StackRef) -> None:
    target = PulumiStack(pulumi_executable(), stack.name, stack.folder)
    if not (project_folder(stack.folder) / "Pulumi.yaml").is_file():
        raise CliError(f"{stack.folder} is not a project; create one with `talos-stacks new --empty`")
    if elsewhere := explain_other_organization(target):
        raise CliError(elsewhere)
    ask_for_passphrase(stack.name, stack.folder)
    provider = target.setting("secretsprovider")
    if not has_passphrase() and (provider == "passphrase" or not (provider or is_cloud(target.backend_url()))):
        raise CliError(
            f"stack {stack.name} needs a passphrase for its secrets; choose one, keep it safe, and set {PASSPHRASE} or"
            f" {PASSPHRASE}_FILE"
        )
    reject_new_empty_passphrase(target, provider)
    if problem := next(empty_passphrase(stack.name, stack.folder), None):
        raise CliError(str(problem))
    if target.setting("encryptionsalt"):
        with suppress(MissingStackError):
            secret_config(stack)  # fails with a wrong passphrase


def create_stack(stack: StackRef) -> None:
    """Create a stack in the backend, unless it exists."""
    target = PulumiStack(pulumi_executable(), stack.name, stack.folder)
    if elsewhere := explain_other_organization(target):
        raise CliError(elsewhere)
    ask_for_passphrase(stack.name, stack.folder)
    reject_new_empty_passphrase(target, target.setting("secretsprovider"))
    _run(target.executable, stack, "stack", "select", "--create", *target.creation_options())


def set_secret(stack: StackRef, key: str, value: str) -> None:
    """Set a secret in a stack's config. Without ``--raw``, Pulumi would drop the newline that ends a file."""
    ask_for_passphrase(stack.name, stack.folder)
    if problem := next(empty_passphrase(stack.name, stack.folder), None):
        raise CliError(f"{key} was not stored: {problem}")
    _run(pulumi_executable(), stack, "config", "set", "--secret", "--raw", f"{PROJECT}:{key}", stdin=value)


def set_value(stack: StackRef, path: str, value: int | str) -> None:
    _run(pulumi_executable(), stack, "config", "set", "--path", f"{PROJECT}:{path}", str(value))


def remove_secret(stack: StackRef, key: str) -> None:
    _run(pulumi_executable(), stack, "config", "rm", f"{PROJECT}:{key}")


def rename_resource(stack: StackRef, urn: str, name: str) -> None:
    _run(pulumi_executable(), stack, "state", "rename", urn, name, "--yes")


def pulumi_executable() -> Path:
    """Return the path of the Pulumi CLI, and build it first if necessary."""
    return ensure_tool(PULUMI, print_progress)


def pulumi_stack(stack: StackRef) -> PulumiStack:
    """Return the Pulumi stack of a stack file."""
    return PulumiStack(pulumi_executable(), qualify(stack.name), stack.folder)


def is_updating(stack: StackRef) -> bool:
    """Return whether a process that may still run holds the stack's lock. False if only Pulumi can read the lock."""
    holders = current_holders(PulumiStack(pulumi_executable(), stack.name, stack.folder))
    return any(holder.is_alive() is not False for holder in holders)


def run_in_project(folder: Path, *arguments: str) -> Result:
    """Run a Pulumi command in a project, whatever its exit code. This never builds Pulumi."""
    executable = find_tool(PULUMI)
    if executable is None:
        raise CliError("pulumi is not installed")
    try:
        return run_pulumi(executable, *arguments, folder=folder, timeout=_TIMEOUT_SECONDS)
    except subprocess.TimeoutExpired as error:
        raise CliError(_describe_timeout(arguments, error)) from None


def explain_failure(stack: StackRef, stderr: str) -> str:
    return str(_failure(stack, stderr))


def _failure(stack: StackRef, stderr: str) -> CliError:
    message = _explain(qualify(stack.name), stderr) + labs.running_lab_hint(stack)
    if not NO_STACK.search(stderr):
        return CliError(message)
    target = PulumiStack(pulumi_executable(), stack.name, stack.folder)
    if elsewhere := explain_other_organization(target):
        return CliError(elsewhere)
    return MissingStackError(message)


def _describe_timeout(arguments: Sequence[str], error: subprocess.TimeoutExpired) -> str:
    return (
        f"`pulumi {arguments[0]}` did not finish within {error.timeout:g} seconds; check the connection to the state"
        " backend and the load of this machine, and try again"
    )


def _resources_in(export: dict[str, Any]) -> Resources:
    return (export.get("deployment") or {}).get("resources") or ()


def _run_decrypting(stack: StackRef, *arguments: str) -> dict[str, Any]:
    """Try the Pulumi on PATH, and spend time on its version check only if it fails. All versions decrypt alike."""
    ask_for_passphrase(stack.name, stack.folder)
    on_path = None if requires_pinned_pulumi() else shutil.which(PULUMI.name)
    unchecked = Path(on_path or pulumi_executable()).resolve()
    try:
        return _run_json(unchecked, stack, *arguments)
    except CliError:
        if (supported := pulumi_executable().resolve()) == unchecked:
            raise
    return _run_json(supported, stack, *arguments)


def _run_json(executable: Path, stack: StackRef, *arguments: str) -> dict[str, Any]:
    output = _run(executable, stack, *arguments)
    try:
        return parse_json(output)
    except ValueError:
        raise CliError(f"`pulumi {arguments[0]} {arguments[1]}` printed no JSON for stack {stack.name}") from None


def _run(executable: Path, stack: StackRef, *arguments: str, stdin: str = "") -> str:
    target = PulumiStack(executable, stack.name, stack.folder)
    try:
        result = target.run(*arguments, stdin=stdin, timeout=_TIMEOUT_SECONDS)
    except subprocess.TimeoutExpired as error:
        raise CliError(f"stack {stack.name}: {_describe_timeout(arguments, error)}") from None
    except OSError as error:
        raise CliError(f"cannot run pulumi for stack {stack.name}: {type(error).__name__}") from None
    if result.returncode:  # stdout may contain secrets, so only stderr is shown
        raise _failure(stack, result.stderr)
    return result.stdout


def _explain(stack: str, stderr: str) -> str:
    for pattern, message in _KNOWN_ERRORS.items():
        if pattern.search(stderr):
            return f"stack {stack} {message.format(stack=stack)}"
    lines = [line.strip() for line in stderr.splitlines() if line.strip()] or ["no error message"]
    errors = [line for line in lines if line.startswith("error: ")] or lines[-1:]
    return f"pulumi failed for stack {stack}: {errors[0].removeprefix('error: ')}"


_ENTRIES = 20
_CHANGING_OPS = ("create", "update", "replace", "delete")
_SUCCEEDED = "succeeded"


@dataclass(frozen=True)
class History:
    """The outcome of a stack's recent updates."""

    is_finished: bool = True
    changed_at: float = 0.0
    """The Unix time at which the latest change was complete. If the entries do not reach back to it, a later time."""

    @classmethod
    def read(cls, stack: StackRef) -> Self:
        """Query the backend. Raises CliError."""
        output = _run(pulumi_executable(), stack, "stack", "history", "--json", "--page-size", str(_ENTRIES))
        try:
            entries = json.loads(output)
        except ValueError:
            raise CliError(f"`pulumi stack history` printed no JSON for stack {stack.name}") from None
        return cls.of(entries)

    @classmethod
    def of(cls, entries: Sequence[Mapping[str, Any]]) -> Self:
        """Evaluate the output of ``pulumi stack history --json``, which starts with the newest entry."""
        updates = [entry for entry in entries if entry["kind"] == "update"]
        if not updates:
            return cls(changed_at=_end_time(entries[-1])) if entries else cls()
        if updates[0].get("result") != _SUCCEEDED:
            return cls(is_finished=False)
        for update, previous in pairwise(updates):
            changes = update.get("resourceChanges") or {}
            # Pulumi records a change whose health gate fails, so the update that completes it may have no steps.
            if any(changes.get(op) for op in _CHANGING_OPS) or previous.get("result") != _SUCCEEDED:
                return cls(changed_at=_end_time(update))
        return cls(changed_at=_end_time(updates[-1]))


def _end_time(entry: Mapping[str, Any]) -> float:
    return datetime.fromisoformat(entry.get("endTime") or entry["startTime"]).timestamp()
