"""Recognize the errors of Pulumi and of a platform's provider, and turn them into messages with a fix.

The patterns match text that the Pulumi CLI prints, because it has no error codes for these cases.
"""

import os
import re
from collections.abc import Sequence
from pathlib import Path

from talos_stacks.core.errors import PulumiError
from talos_stacks.engine.flags import logflow_error
from talos_stacks.engine.stack import NO_STACK, PulumiStack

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
LOCK_ENTRY = re.compile(r"created by (?P<user>.+)@(?P<host>[^@]+) \(pid (?P<pid>\d+)\) at (?P<since>\S+)")
"""One lock in Pulumi's error for a file or bucket backend."""
LOCK_ENTRY_FORMAT = "created by {username}@{hostname} (pid {pid}) at {timestamp}"
"""The text that ``LOCK_ENTRY`` matches, with the keys of a lock file as fields."""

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
