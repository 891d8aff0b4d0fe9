"""Run ``pulumi preview --json`` and parse its steps and diagnostics."""

import os
import re
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from typing import Any

from talos_stacks.cli.backend import pulumi_executable
from talos_stacks.cli.errors import CliError
from talos_stacks.cli.stackfile import StackFile
from talos_stacks.pulumi_cli.shims import with_language_host
from talos_stacks.pulumi_cli.stack import PulumiStack, parse_json
from talos_stacks.pulumi_state import urn_name, urn_type

_NO_CHANGE_OPS = frozenset({"same", "read", "refresh"})
_EXIT_CODE_ERROR = re.compile(r"program exited with non-zero exit code: 1$", re.I)
"""The error that the language host adds after the program has reported its own."""
_COLOR_CODE = re.compile(r"<\{%[^%]*%\}>|\x1b\[[0-9;]*m")


@dataclass(frozen=True)
class Step:
    """A planned operation on one resource. Pulumi masks the secrets in it."""

    op: str
    package: str
    kind: str
    name: str
    diff_reasons: tuple[str, ...]
    """The properties that differ."""
    old: Mapping[str, Any] = field(repr=False)
    """The inputs and outputs in the state, or those that a refresh observed."""
    new: Mapping[str, Any] = field(repr=False)
    """The desired inputs."""


@dataclass(frozen=True)
class PulumiPreview:
    """The steps of a preview that change something, and its diagnostics without their severity prefix."""

    steps: tuple[Step, ...]
    warnings: tuple[str, ...]
    errors: tuple[str, ...]


def run_preview(stack: StackFile, *options: str) -> PulumiPreview:
    """Run a preview with additional Pulumi options. Raises CliError if Pulumi prints no JSON."""
    pulumi = PulumiStack(pulumi_executable(), stack.name, stack.folder)
    result = pulumi.run("preview", "--json", *options, environment=with_language_host(os.environ))
    try:
        preview = parse_json(result.stdout)
    except ValueError:
        lines = result.stderr.strip().splitlines() or ["no error message"]
        raise CliError("\n".join([f"`pulumi preview` exited with code {result.returncode}", *lines[-5:]])) from None
    # A resource that drifted has two steps: the refresh, then the fix. Keep the last.
    steps = {step["urn"]: step for step in preview.get("steps") or ()}.values()
    warnings, errors = (_messages(preview.get("diagnostics") or (), severity) for severity in ("warning", "error"))
    return PulumiPreview(
        tuple(_parse_step(step) for step in steps if step["op"] not in _NO_CHANGE_OPS),
        warnings,
        tuple(message for message in errors if not _EXIT_CODE_ERROR.search(message)) or errors,
    )


def _messages(diagnostics: Iterable[Mapping[str, str]], severity: str) -> tuple[str, ...]:
    """Return the distinct messages of one severity, without the prefix that Pulumi adds to them."""
    messages = (_COLOR_CODE.sub("", entry["message"]) for entry in diagnostics if entry["severity"] == severity)
    return tuple(dict.fromkeys(message.strip().removeprefix(f"{severity}: ") for message in messages))


def _parse_step(step: Mapping[str, Any]) -> Step:
    type_token = urn_type(step["urn"])
    old, new = (step.get(side) or {} for side in ("oldState", "newState"))
    return Step(
        op=step["op"],
        package=type_token.partition(":")[0],
        kind=type_token.rpartition(":")[2],
        name=urn_name(step["urn"]),
        diff_reasons=tuple(step.get("diffReasons") or ()),
        old={**(old.get("inputs") or {}), **(old.get("outputs") or {})},
        new=new.get("inputs") or {},
    )
