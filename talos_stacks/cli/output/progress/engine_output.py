"""Collect the errors, warnings and notices of an update from Pulumi's event log and its standard error.

Standard error has what happens outside the engine, such as a locked stack or a gateway's ports. Pulumi's display, on
standard output, is never parsed. Source: Pulumi v3.274.1, sdk/go/common/apitype/events.go.
"""

import re
from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from typing import Any

from talos_stacks.core.progress import WARNING_PREFIX, EventKind, ProgressEvent
from talos_stacks.core.secrets.formats import redact_keys
from talos_stacks.core.secrets.masking import mask

type Event = Mapping[str, Any]
_ERROR_PREFIX = "error: "
_HOOK = re.compile(r'(?P<when>before|after) hook "[^"]*" failed: ')
"""What Pulumi puts before the error of a hook (pkg/resource/deploy/deployment.go)."""
_ABANDONED_GATE = re.compile(r'before hook "[^"]*" failed: rpc error: code = (Unavailable|Canceled) ')
"""A gate was still waiting when the program exited. The SDK stops its hooks at once (runtime/_callbacks.py)."""
_LOGGED = re.compile(r"\[ERROR\] (?P<detail>.*): (?P<summary>[^:]+?)(?: at attribute .*)?", re.DOTALL)
"""How Pulumi's Terraform bridge logs an error that it then returns (pkg/pf/tfbridge/provider_diagnostics.go)."""
_PULUMI_CONSEQUENCES = (
    "update failed",
    "BAIL: run bailed",  # The program has reported its own error after Pulumi's last step.
    "Resource monitor has terminated",
    "an unhandled error occurred: program exited",
    "expected resource operations for ",  # each step of a saved plan that the update did not reach
)
"""The starts of the errors that Pulumi adds to any other. Its events do not mark them."""


@dataclass(frozen=True)
class Notice:
    """A message to show at once. A warning includes its prefix."""

    text: str
    is_warning: bool = False


def message_of(diagnostic: Event) -> str:
    """Return the text of a diagnostic, without secrets and private keys."""
    return "\n".join(map(redact_keys, mask(diagnostic["message"]).rstrip().splitlines()))


class EngineOutput:
    """The messages of one update. ``activity`` is the latest progress message."""

    def __init__(self) -> None:
        self.activity = ""
        self._notices: list[Notice] = []
        self._errors: list[str] = []
        self._stderr_errors: list[str] = []
        self._other_lines: list[str] = []  # from the standard error of any process

    @property
    def warnings(self) -> tuple[str, ...]:
        """The distinct warnings, without their prefix."""
        return tuple(notice.text.removeprefix(WARNING_PREFIX) for notice in self._notices if notice.is_warning)

    @property
    def errors(self) -> tuple[str, ...]:
        """The errors that have caused a failure. If there are none, everything else that may explain it."""
        distinct = dict.fromkeys([*self._errors, *self._stderr_errors])
        errors = [error for error in distinct if not _is_repeated(error, distinct)]
        causes = tuple(error for error in errors if not is_consequence(error))
        return causes or (*errors, *self._other_lines)

    def observe(self, event: Event) -> Notice | None:
        """Take an event, and return its message if the user should see it now. Errors wait for the summary."""
        if diagnostic := event.get("diagnosticEvent"):
            return self._add(diagnostic["severity"], message_of(diagnostic))
        if policy := event.get("policyEvent"):
            severity = "error" if policy["enforcementLevel"] == "mandatory" else "warning"
            return self._add(severity, f"policy {policy['policyName']}: {message_of(policy)}")
        return None

    def feed(self, line: str) -> Notice | None:
        """Take a line of standard error, and return it if the user should see it now."""
        if not line.strip():
            return None
        if line.startswith(WARNING_PREFIX):
            return self._if_new(Notice(line, is_warning=True))
        if line.startswith(_ERROR_PREFIX):
            self._stderr_errors.append(line.removeprefix(_ERROR_PREFIX))
        elif self._stderr_errors:
            self._stderr_errors[-1] += f"\n{line}"
        else:
            self._other_lines.append(line)
            return Notice(line)
        return None

    def _add(self, severity: str, message: str) -> Notice | None:
        if severity == "error" and _ABANDONED_GATE.match(message):
            self._other_lines.append(message)
        elif severity == "error":
            self._errors.append(_HOOK.sub("", message, count=1))
        elif severity == "warning":
            return self._if_new(Notice(f"{WARNING_PREFIX}{message}", is_warning=True))
        elif severity in ("info", "info#err"):  # The latter is a process's stderr, as that of the hooks' keeper.
            kind = ProgressEvent.parse(message).kind
            if kind in (EventKind.NOTICE, EventKind.WARNING):
                return self._if_new(Notice(message, is_warning=kind is EventKind.WARNING))
            if severity == "info":
                self.activity = message.partition("\n")[0]
            else:
                self._other_lines.append(message)
        return None

    def _if_new(self, notice: Notice) -> Notice | None:
        if notice in self._notices:
            return None
        self._notices.append(notice)
        return notice


def _is_repeated(error: str, errors: Iterable[str]) -> bool:
    """Return whether a provider has logged this error and also returned it. It returns only the first of a call."""
    logged = _LOGGED.fullmatch(error)
    if logged is None:
        return False
    parts = (logged["summary"], logged["detail"].strip())
    return any(all(part in other for part in parts) for other in errors if not _LOGGED.fullmatch(other))


def is_from_gate(error: str) -> bool:
    """Return whether an error has kept a step from starting."""
    hook = _HOOK.match(error)
    return hook is not None and hook["when"] == "before"


def is_time_limit(errors: str) -> bool:
    """Return whether every line of the errors only says that the time limit was reached."""
    kinds = {ProgressEvent.parse(_HOOK.sub("", line, count=1)).kind for line in errors.strip().splitlines()}
    return kinds == {EventKind.TIME_LIMIT}


def is_consequence(error: str) -> bool:
    """Return whether an error only follows from another one."""
    error = _HOOK.sub("", error, count=1)
    return ProgressEvent.parse(error).kind is EventKind.CONSEQUENCE or error.startswith(_PULUMI_CONSEQUENCES)
