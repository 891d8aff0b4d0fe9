"""Extract the messages from the output of ``pulumi up``.

Off a terminal, Pulumi prints a row for each change of a resource, with the first line of its latest message. The
section "Diagnostics" then has every message in full, in no particular order. Source: Pulumi v3.274.1,
pkg/backend/display, ``getInfoColumn`` in rows.go and ``printDiagnostics`` in progress.go.
"""

import re
from dataclasses import dataclass

_SPINNER = re.compile(r"^@ [a-z ]+\.*")
_ROW = re.compile(
    r" [ +~<>=-]{2} \S+:\S+ \S+ "
    r"(?:\*\*[^*]+\*\*|[a-z]*(?: (?:for )?replacement| original)?)(?: \([\d.]+s\))? ?"
    r"(?:\[diff: [^\]]*\](?:; )?)?(?P<message>.*)"
)
_COUNTS = re.compile(r"(?:\d+ (?:error|warning|message|debug)s?(?:; |$))+")
_FRAME = re.compile(r"(?:Updating|Previewing update) \(.*\):|Duration: \S+")
_SECTIONS = ("Diagnostics:", "Outputs:", "Resources:")
_ERROR, _WARNING = "error: ", "warning: "
_CONSEQUENCES = re.compile(
    r"update failed|Resource monitor has terminated|an unhandled error occurred: program exited"
    r"|.* was not changed because \S+ failed$"
)
"""Errors that only follow from another one."""
_NEEDS_ATTENTION = re.compile(r"ready for shutdown|keepalived|removed the cordon|^etcd snapshot from")
"""Progress messages that ask the user to act, or that report a change that no step shows."""


@dataclass(frozen=True)
class Notice:
    """A line to show at once. A warning includes its prefix."""

    text: str
    is_warning: bool = False


class EngineOutput:
    """Parses the output line by line. ``activity`` is the latest progress message."""

    def __init__(self) -> None:
        self.activity = ""
        self._messages: dict[str, list[list[str]]] = {}  # by first line, the further lines of each occurrence
        self._other_lines: list[str] = []
        self._section = ""
        self._current = ""  # the first line of the message that the next line may continue

    @property
    def warnings(self) -> tuple[str, ...]:
        """The distinct warnings, without their prefix."""
        return self._with_prefix(_WARNING)

    @property
    def errors(self) -> tuple[str, ...]:
        """The errors that explain a failure, without their prefix, or else the lines that are not from Pulumi."""
        errors = self._with_prefix(_ERROR)
        causes = tuple(error for error in errors if not _CONSEQUENCES.match(error))
        return causes or errors or tuple(self._other_lines)

    def feed(self, line: str) -> Notice | None:
        """Parse a line, and return it if it is new and the user should see it now. Errors wait for the summary."""
        line = _SPINNER.sub("", line).rstrip()
        if not line or _FRAME.fullmatch(line):
            return None
        if line in _SECTIONS:
            self._section, self._current = line, ""
        elif not line.startswith(" "):
            self._section = ""
            return self._feed_other(line)
        elif self._section == _SECTIONS[0]:
            return self._feed_diagnostic(line)
        elif not self._section:
            row = _ROW.fullmatch(f"{line} ")
            return self._feed_row(row["message"].strip()) if row else self._feed_other(line)
        return None

    def _feed_row(self, message: str) -> Notice | None:
        self._current = ""
        return self._add(message) if message and not _COUNTS.fullmatch(message) else None

    def _feed_diagnostic(self, line: str) -> Notice | None:
        if not line.startswith("    "):  # the name of a resource
            self._current = ""
            return None
        line = line[4:]
        if line in self._messages or line.startswith((_ERROR, _WARNING)) or not self._current:
            return self._begin(line)
        return self._continue(line)

    def _feed_other(self, line: str) -> Notice | None:
        """Handle a line outside Pulumi's display, from Pulumi itself or from the command that runs it."""
        if line.startswith((_ERROR, _WARNING)):
            return self._begin(line)
        if self._current.startswith(_ERROR):
            return self._continue(line)
        self._other_lines.append(line)
        return Notice(line)

    def _begin(self, line: str) -> Notice | None:
        """Begin a message that may have further lines."""
        self._current, notice = line, self._add(line)
        self._messages[line].append([])
        return notice

    def _add(self, line: str) -> Notice | None:
        if line in self._messages:
            return None
        self._messages[line] = []
        if line.startswith(_WARNING):
            return Notice(line, is_warning=True)
        if line.startswith(_ERROR):
            return None
        self.activity = line
        return Notice(line) if _NEEDS_ATTENTION.search(line) and "still waiting" not in line else None

    def _continue(self, line: str) -> Notice | None:
        *earlier, current = self._messages[self._current]
        current.append(line)
        is_new_warning = self._current.startswith(_WARNING) and not any(line in lines for lines in earlier)
        return Notice(line, is_warning=True) if is_new_warning else None

    def _with_prefix(self, prefix: str) -> tuple[str, ...]:
        messages = (
            "\n".join([first.removeprefix(prefix), *rest])
            for first, occurrences in self._messages.items()
            if first.startswith(prefix)
            for rest in occurrences or [[]]
        )
        return tuple(dict.fromkeys(messages))
