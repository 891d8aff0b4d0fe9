"""What the engine says of a preview, as its own JSON has it."""

import json
import os
import re
import subprocess
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any

from talos_stacks.cli.backend import engine
from talos_stacks.cli.errors import CliError
from talos_stacks.cli.stackfile import StackFile
from talos_stacks.pulumi_cli.shims import with_language_host

_UNCHANGED = frozenset({"same", "read", "refresh"})
_EXIT_CODE = re.compile(r"program exited with non-zero exit code: 1$", re.I)
"""The error that the language host adds after the program has reported its own."""
_COLOUR = re.compile(r"<\{%[^%]*%\}>|\x1b\[[0-9;]*m")


@dataclass(frozen=True)
class Step:
    """What is done to one resource. Secrets of it are withheld by the engine."""

    op: str
    package: str
    kind: str
    name: str
    because: tuple[str, ...]
    """The properties that differ."""
    old: Mapping[str, Any] = field(repr=False)
    """What is on record, or was seen by a refresh."""
    new: Mapping[str, Any] = field(repr=False)
    """What is wanted."""


@dataclass(frozen=True)
class Digest:
    """A whole preview."""

    steps: tuple[Step, ...]
    warnings: tuple[str, ...]
    errors: tuple[str, ...]


def ask(stack: StackFile, *options: str) -> Digest:
    """Run a preview, with more options of pulumi's; raises CliError where it prints no JSON."""
    command = [str(engine()), "preview", "--json", "--non-interactive", "--stack", stack.name, *options]
    variables = with_language_host(os.environ | {"PULUMI_SKIP_UPDATE_CHECK": "true", "NO_COLOR": "1"})
    ended = subprocess.run(command, cwd=stack.folder, env=variables, capture_output=True, text=True, check=False)
    try:
        found = json.JSONDecoder().raw_decode(ended.stdout, ended.stdout.index("{"))[0]
    except ValueError:
        said = ended.stderr.strip().splitlines() or ["it did not say why"]
        raise CliError("\n".join([f"`pulumi preview` ended with {ended.returncode}", *said[-5:]])) from None
    diagnostics = [
        (each["severity"], _COLOUR.sub("", each["message"]).strip()) for each in found.get("diagnostics") or ()
    ]
    # Of a resource that a refresh saw changed there are two: what it saw, then what is done about it.
    steps = {each["urn"]: each for each in found.get("steps") or ()}.values()
    errors = tuple(dict.fromkeys(message for severity, message in diagnostics if severity == "error"))
    return Digest(
        tuple(_step(each) for each in steps if each["op"] not in _UNCHANGED),
        tuple(dict.fromkeys(message for severity, message in diagnostics if severity == "warning")),
        tuple(message for message in errors if not _EXIT_CODE.search(message)) or errors,
    )


def _step(found: Mapping[str, Any]) -> Step:
    kind, name = found["urn"].split("::")[-2:]
    old, new = (found.get(side) or {} for side in ("oldState", "newState"))
    seen = {**(old.get("inputs") or {}), **(old.get("outputs") or {})}
    package, because = kind.rpartition("$")[2].partition(":")[0], tuple(found.get("diffReasons") or ())
    return Step(found["op"], package, kind.rpartition(":")[2], name, because, seen, new.get("inputs") or {})
