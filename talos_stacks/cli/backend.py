"""A stack's state and encrypted configuration, asked of the pulumi command and kept in memory alone.

Secrets come through a pipe. None is ever in an argument, a file or a message.
"""

import json
import os
import re
import shutil
import subprocess
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any

from talos_stacks.cli import labs
from talos_stacks.cli.errors import CliError
from talos_stacks.cli.stack import Stack
from talos_stacks.cli.terminal import tell
from talos_stacks.project import PROJECT
from talos_stacks.pulumi_cli import stack_errors as messages
from talos_stacks.pulumi_cli.tools import PULUMI, ToolError, binary, installed

Resources = Sequence[Mapping[str, Any]]
_LONGEST = 300.0  # seconds
_REASONS = (
    (messages.DAMAGED, "has a state that cannot be read: `make recover STACK={stack}` finds its copies"),
    (
        messages.NO_STACK,
        "has no state here: bring it up with `make up STACK={stack}`, or log in to its backend with `pulumi login`",
    ),
    (
        re.compile("incorrect passphrase", re.I),
        "cannot be read: the passphrase is wrong; set PULUMI_CONFIG_PASSPHRASE to the right one",
    ),
    (
        re.compile("passphrase must be set|passphrase.*not.*set", re.I),
        "cannot be read without its passphrase: set PULUMI_CONFIG_PASSPHRASE or PULUMI_CONFIG_PASSPHRASE_FILE",
    ),
    (
        messages.NOWHERE,
        "cannot be read: log in to its backend with `pulumi login`",
    ),
)
"""What the engine says, and what to do about it."""


def resources(stack: Stack) -> Resources:
    """Return what is on record, its secrets encrypted; raises CliError."""
    return _listed(_pulumi(engine(), stack, "stack", "export"))


def revealed(stack: Stack) -> Resources:
    """Return what is on record, for its inputs and outputs: their secrets are in clear. Raises CliError."""
    return _listed(_decrypted(stack, "stack", "export", "--show-secrets"))


def _listed(exported: Mapping[str, Any]) -> Resources:
    return (exported.get("deployment") or {}).get("resources") or ()


def _decrypted(stack: Stack, *arguments: str) -> dict[str, Any]:
    """Any engine that can read a secret reads the same. So only one that fails is started again for its version."""
    first = Path(shutil.which(PULUMI.name) or engine()).resolve()
    try:
        return _pulumi(first, stack, *arguments)
    except CliError:
        if (fitting := engine().resolve()) == first:
            raise
    return _pulumi(fitting, stack, *arguments)


def config(stack: Stack) -> dict[str, str]:
    """Every secret of a stack's configuration, by its key; raises CliError."""
    found = _decrypted(stack, "config", "--show-secrets", "--json")
    prefix = f"{PROJECT}:"
    return {
        key.removeprefix(prefix): str(entry.get("value", ""))
        for key, entry in found.items()
        if isinstance(entry, dict) and entry.get("secret")
    }


def create(stack: Stack) -> None:
    """Make a stack where there is none of its name; raises CliError."""
    _run(engine(), stack, "stack", "select", "--create")


def set_secret(stack: Stack, key: str, value: str) -> None:
    """Put a secret into the configuration of a stack; raises CliError."""
    _run(engine(), stack, "config", "set", "--secret", f"{PROJECT}:{key}", given=value)


def set_value(stack: Stack, path: str, value: int | str) -> None:
    """Put a value into the topology of a stack, below the cluster; raises CliError."""
    _run(engine(), stack, "config", "set", "--path", f"{PROJECT}:cluster.{path}", str(value))


def engine() -> Path:
    """Return the pulumi command; raises CliError."""
    try:
        return binary(PULUMI, tell)
    except ToolError as error:
        raise CliError(str(error)) from None


def _pulumi(engine: Path, stack: Stack, *arguments: str) -> dict[str, Any]:
    said = _run(engine, stack, *arguments)
    try:
        found: dict[str, Any] = json.JSONDecoder().raw_decode(said, said.index("{"))[0]
    except ValueError:
        raise CliError(f"pulumi {arguments[0]} {arguments[1]} of {stack.name} printed no JSON") from None
    return found


def ask(folder: Path, *arguments: str) -> "subprocess.CompletedProcess[str]":
    """Ask the engine that is there about a project; raises CliError where one would have to be built."""
    program = installed(PULUMI)
    if program is None:
        raise CliError("there is no engine to ask")
    return _ended(program, folder, arguments, longest=60)


def _ended(
    engine: Path, folder: Path, arguments: Sequence[str], *, given: str = "", longest: float
) -> "subprocess.CompletedProcess[str]":
    return subprocess.run(
        [str(engine), *arguments, "--non-interactive"],
        cwd=folder,
        # It lives for a moment, and would spend a sixth of that on collecting garbage.
        env={"GOGC": "400", **os.environ, "PULUMI_SKIP_UPDATE_CHECK": "true", "NO_COLOR": "1"},
        input=given,
        capture_output=True,
        text=True,
        timeout=longest,
        check=False,
    )


def _run(engine: Path, stack: Stack, *arguments: str, given: str = "") -> str:
    try:
        ended = _ended(engine, stack.folder, [*arguments, "--stack", stack.name], given=given, longest=_LONGEST)
    except (OSError, subprocess.TimeoutExpired) as error:
        raise CliError(f"pulumi could not be asked for the state of {stack.name}: {type(error).__name__}") from None
    if ended.returncode:  # stdout is where secrets are
        raise CliError(_reason(stack.name, ended.stderr) + labs.hint(stack))
    return ended.stdout


def _reason(stack: str, said: str) -> str:
    for words, sentence in _REASONS:
        if words.search(said):
            return f"the stack {stack} {sentence.format(stack=stack)}"
    lines = [line.strip() for line in said.splitlines() if line.strip()] or ["it did not say why"]
    errors = [line for line in lines if line.startswith("error: ")] or lines[-1:]
    return f"the engine did not return the state of {stack}: {errors[0].removeprefix('error: ')}"
