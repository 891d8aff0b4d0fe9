"""Run a preview and read its steps, its diagnostics and the report of the program."""

import os
import re
import shlex
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

from talos_stacks.core import tokens
from talos_stacks.core.errors import PulumiError
from talos_stacks.core.progress import EventKind
from talos_stacks.engine.backend import DUPLICATE_ENTRY, credential_hints, explain_error
from talos_stacks.engine.flags import selects_resources
from talos_stacks.engine.launcher import Result
from talos_stacks.engine.stack import PulumiStack, parse_json
from talos_stacks.findings import join_names
from talos_stacks.state import StateResource, urn_name, urn_type
from talos_stacks.state.proxmox import MANUAL, HostOutage
from talos_stacks.state.report import ProgramReport, ReportError, report_file

NO_ROUTE = "HTTP 595"
"""Part of the provider's error if Proxmox VE cannot pass a request on to a host."""
_NEXT_STEP = (
    "HTTP 595 means that a Proxmox VE host is down or cut off. `talos-stacks up` holds its nodes until it returns, and"
    " offers to give up the VM of a node that retires, or that has another `host` and a free `vmId`"
    f" ({MANUAL})."
)


def next_steps(*errors: str) -> list[str]:
    """Return what to do, if one of the errors comes from a host that is down."""
    return [_NEXT_STEP] if any(NO_ROUTE in error for error in errors) else []


_NO_CHANGE_OPS = frozenset({"same", "read", "refresh"})
_EXIT_CODE_ERROR = re.compile(r"program exited with non-zero exit code: (-?\d+)$", re.I)
"""The language host's error for a program that has crashed. Older hosts also add it to the program's own error."""
_HOST_FAILURE = re.compile(r"During handling of the above(?:(?!During handling).)*'_ErrorAlreadyReported'", re.S)
"""What the language host adds to an error that precedes ``complete_pulumi_sdk``, such as a syntax error."""
_COLOR_CODE = re.compile(r"<\{%[^%]*%\}>|\x1b\[[0-9;]*m")
_CLI_DIAGNOSTIC = re.compile(r"^(warning|error): .*?(?=^(?:warning|error): |\Z)", re.M | re.S)
_MACHINES = frozenset((token.partition(":")[0], token.rpartition(":")[2]) for token in tokens.MACHINES)


@dataclass(frozen=True)
class PreviewStep:
    """A planned operation on one resource. Pulumi masks the secrets in it."""

    op: str
    package: str
    kind: str
    name: str
    diff_reasons: tuple[str, ...]
    old: Mapping[str, Any] = field(repr=False)
    """The inputs and outputs in the state, or those that a refresh observed."""
    new: Mapping[str, Any] = field(repr=False)
    """The desired inputs."""
    old_inputs: Mapping[str, Any] = field(default_factory=dict, repr=False)
    resource: StateResource | None = field(default=None, repr=False)
    """The resource in the state, unless the step creates it."""
    urn: str = field(default="", repr=False)

    @property
    def node_name(self) -> str:
        """The node whose VM or existing volume the step changes, or an empty string."""
        if (self.package, self.kind) in _MACHINES:
            return self.name
        return self.resource.node_name if self.resource and self.resource.is_volume else ""

    @property
    def is_machine_update(self) -> bool:
        return self.op == "update" and (self.package, self.kind) in _MACHINES


@dataclass(frozen=True)
class PulumiPreview:
    """The steps of a preview that change something, and its diagnostics without their severity prefix."""

    steps: tuple[PreviewStep, ...]
    warnings: tuple[str, ...]
    errors: tuple[str, ...]
    notes: tuple[str, ...] = ()
    """Informational messages, and what the program and the providers have printed."""
    report: ProgramReport = field(default_factory=ProgramReport, repr=False)
    is_partial: bool = False
    unreachable: tuple[str, ...] = ()
    """The URNs of the resources that failed because their hosts are down."""
    options: Sequence[str] = ()
    """The additional options with which Pulumi has run."""
    environment: Mapping[str, str] = field(default_factory=dict, repr=False)
    """The additional variables with which Pulumi has run."""
    has_saved_state: bool = False
    """Whether a refresh has saved the state for this preview."""
    changes_protection: bool = False
    """Whether the update protects a resource, or ends that. Pulumi has no step for it."""

    @property
    def inputs(self) -> str:
        """The digests of what the program has read, one on each line."""
        return "\n".join(sorted(set(self.report.inputs)))

    @property
    def outage(self) -> HostOutage:
        """What the update does about offline hosts."""
        return self.report.outage

    @property
    def may_need_refresh(self) -> bool:
        """Whether the preview has failed while a VM is on another host than the state says."""
        return bool(self.errors and self.outage.migrated)


def run_preview(stack: PulumiStack, options: Sequence[str], environment: Mapping[str, str]) -> PulumiPreview:
    """Run one preview with additional options and variables. Raises PulumiError without JSON or without a report."""
    result, report = run_program(stack, ["preview", "--json", *options], environment)
    try:
        preview = parse_json(result.stdout)
    except ValueError:
        if DUPLICATE_ENTRY.search(result.stderr):
            raise PulumiError(explain_error(result.stderr, stack.name)) from None
        lines = result.stderr.strip().splitlines() or ["no error message"]
        raise PulumiError("\n".join([f"`pulumi preview` exited with code {result.returncode}", *lines[-5:]])) from None
    # A resource that drifted has two steps: the refresh, then the fix. Keep the last.
    steps = {step["urn"]: step for step in preview.get("steps") or ()}.values()
    diagnostics = [*(preview.get("diagnostics") or ()), *_cli_diagnostics(result.stderr)]
    errors = _messages(diagnostics, "error")
    notes = _messages(diagnostics, "info", "info#err")
    if errors and all(map(_EXIT_CODE_ERROR.search, errors)):  # Only the program's standard error has the reason.
        errors = (*_crash_report(diagnostics), *errors)
        notes = _messages(diagnostics, "info")
    if result.returncode and not errors:
        errors = (f"`pulumi preview` exited with code {result.returncode}",)
    # The platform's provider reports this during a refresh, before the program starts. Its error has only text.
    failed = [entry for entry in diagnostics if entry["severity"] == "error" and NO_ROUTE in entry["message"]]
    errors = (*errors, *(next_steps(*errors) or credential_hints(*errors) or _way_around_refresh(steps, diagnostics)))
    return PulumiPreview(
        tuple(_parse_step(step) for step in steps if step["op"] not in _NO_CHANGE_OPS),
        (*_messages(diagnostics, "warning"), *report.outage.cautions),
        tuple(message for message in errors if not _is_plain_failure(message)) or errors,
        notes,
        is_partial=selects_resources(options, {**os.environ, **environment}),
        report=report,
        unreachable=tuple({entry["urn"] for entry in failed if urn_type(entry.get("urn") or "::") in tokens.MACHINES}),
        options=options,
        environment=environment,
        changes_protection=any(map(_changes_protection, steps)),
    )


def _changes_protection(step: Mapping[str, Any]) -> bool:
    old, new = (bool((step.get(side) or {}).get("protect")) for side in ("oldState", "newState"))
    return step["op"] == "same" and old != new


def _is_plain_failure(message: str) -> bool:
    """Return whether an error says only that the program failed. Another exit code can mean that it was killed."""
    match = _EXIT_CODE_ERROR.search(message)
    return match is not None and match[1] == "1"


def run_program(
    stack: PulumiStack, arguments: Sequence[str], environment: Mapping[str, str]
) -> tuple[Result, ProgramReport]:
    """Run a Pulumi command that starts the program. Raises PulumiError if the report is missing or unreadable."""
    with report_file() as file:
        variables = {**os.environ, **environment, **file.environment}
        result = stack.run(*arguments, environment=variables)
        try:
            return result, file.read(has_failed=bool(result.returncode))
        except ReportError as error:
            raise PulumiError(str(error)) from None


def _way_around_refresh(steps: Iterable[Mapping[str, Any]], diagnostics: Iterable[Mapping[str, str]]) -> list[str]:
    """Return how to update the rest of a stack, if the refresh of some resources has kept the program from starting."""
    if not any(step["op"] == "refresh" and urn_type(step["urn"]) == tokens.STACK for step in steps):
        return []  # The stack's last step is its refresh only if the program has not started.
    urns = set()
    for entry in diagnostics:
        urn = entry.get("urn")
        if (
            entry["severity"] == "error"
            and urn
            and not urn_type(urn).startswith((tokens.STACK, tokens.PROVIDER_PREFIX))
        ):
            urns.add(urn)
    if not urns:
        return []
    excluded = " --exclude ".join(map(shlex.quote, sorted(urns)))
    return [
        f"the refresh could not read {join_names(sorted(set(map(urn_name, urns))))}; fix that, or update everything"
        f" else with `talos-stacks up --exclude {excluded}`"
    ]


def _cli_diagnostics(stderr: str) -> Iterator[Mapping[str, str]]:
    """Yield the warnings and errors that the Pulumi CLI prints itself, which are not part of the JSON."""
    for match in _CLI_DIAGNOSTIC.finditer(_COLOR_CODE.sub("", stderr)):
        yield {"severity": match[1], "message": match[0]}


def _crash_report(diagnostics: Iterable[Mapping[str, str]]) -> tuple[str, ...]:
    """Return the standard error of the program, if any, as one message. Pulumi reports each line by itself."""
    lines = (entry["message"].rstrip() for entry in diagnostics if entry["severity"] == "info#err")
    text = _HOST_FAILURE.sub("", _COLOR_CODE.sub("", "\n".join(lines))).strip()
    return (text,) if text else ()


def _messages(diagnostics: Iterable[Mapping[str, str]], *severities: str) -> tuple[str, ...]:
    messages = (_message(entry) for entry in diagnostics if entry["severity"] in severities)
    return tuple(dict.fromkeys(filter(None, messages)))


def _message(diagnostic: Mapping[str, str]) -> str:
    """Return a message without Pulumi's severity prefix, after the resource that Pulumi lists it under."""
    message = _COLOR_CODE.sub("", diagnostic["message"]).strip().removeprefix(f"{diagnostic['severity']}: ")
    message = message.removeprefix(EventKind.NOTICE.value)
    urn = diagnostic.get("urn")
    if not message or not urn or urn_type(urn) == tokens.STACK or urn_name(urn) in message:
        return message
    return f"{urn_type(urn).rpartition(':')[2]} {urn_name(urn)}: {message}"


def _parse_step(step: Mapping[str, Any]) -> PreviewStep:
    type_token = urn_type(step["urn"])
    old, new = (step.get(side) or {} for side in ("oldState", "newState"))
    return PreviewStep(
        op=step["op"],
        package=type_token.partition(":")[0],
        kind=type_token.rpartition(":")[2],
        name=urn_name(step["urn"]),
        diff_reasons=tuple(step.get("diffReasons") or ()),
        old={**(old.get("inputs") or {}), **(old.get("outputs") or {})},
        new=new.get("inputs") or {},
        old_inputs=old.get("inputs") or {},
        resource=StateResource.of({"urn": step["urn"], "type": type_token, **old}) if old else None,
        urn=step["urn"],
    )
