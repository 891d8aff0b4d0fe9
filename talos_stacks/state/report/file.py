"""The private file that carries the report.

The program can stop at any point, and its provider is another process. So each result is appended at once, as a line
of JSON with the version and some fields. The reader joins the lists and the mappings of all lines.
"""

import json
import os
import tempfile
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from dataclasses import asdict, dataclass, is_dataclass
from pathlib import Path
from types import UnionType
from typing import Any, get_args, get_origin, get_type_hints

from talos_stacks.core.internal_variables import INPUTS_REPORT
from talos_stacks.state.report.model import VERSION, ProgramReport

_HINT = (
    "the project's Python environment probably has another release of talos-stacks than this command; use the"
    " command of that environment, such as .venv/bin/talos-stacks, or install the same release there"
)


class ReportError(Exception):
    """The program has written no report that this release can read."""


def is_report_requested() -> bool:
    """Return whether a command runs this program. Plain Pulumi asks for no report."""
    return bool(os.environ.get(INPUTS_REPORT))


def start_report() -> None:
    """Tell the command which version of the report this program writes."""
    send(ProgramReport())


def send(results: ProgramReport) -> None:
    """Add the fields that differ from their defaults to the report, if a command has asked for one."""
    if not is_report_requested():
        return
    defaults = asdict(ProgramReport())
    values = {name: value for name, value in asdict(results).items() if value != defaults[name]}
    line = json.dumps({"version": VERSION, **values})
    # Pulumi can outlive a killed command. Its update must neither fail for that nor leave a new file behind.
    with suppress(FileNotFoundError):
        descriptor = os.open(os.environ[INPUTS_REPORT], os.O_WRONLY | os.O_APPEND)
        with os.fdopen(descriptor, "wb") as file:
            file.write(f"{line}\n".encode())


@dataclass(frozen=True)
class ReportFile:
    """The file for the report of one run."""

    path: Path

    @property
    def environment(self) -> dict[str, str]:
        """The variable that asks the program for the report."""
        return {INPUTS_REPORT: str(self.path)}

    def read(self, *, has_failed: bool = False) -> ProgramReport:
        """Return the report. Raises ReportError. If Pulumi ``has_failed``, it may never have started the program."""
        lines = self.path.read_text(encoding="utf-8").splitlines()
        if not lines and not has_failed:
            raise ReportError(f"the Pulumi program has written no report; {_HINT}")
        values: dict[str, Any] = {}
        try:
            for line in lines:
                _merge(values, json.loads(line))
            report: ProgramReport = _decode(ProgramReport, values)
        except (ValueError, LookupError):
            raise ReportError(f"the report of the Pulumi program has an unknown format; {_HINT}") from None
        return report


@contextmanager
def report_file() -> Iterator[ReportFile]:
    """Create an empty file that only this user can read, and delete it afterward."""
    with tempfile.NamedTemporaryFile(prefix="talos-stacks-report-") as file:
        yield ReportFile(Path(file.name))


def _merge(values: dict[str, Any], line: dict[str, Any]) -> None:
    """Add one line to the values. Raises ValueError for a line of another version."""
    if line.pop("version", None) != VERSION:
        raise ValueError("another version")
    for name, value in line.items():
        if name in values and isinstance(value, list):
            values[name] += value
        elif name in values and isinstance(value, dict):
            values[name] |= value
        else:
            values[name] = value


def _decode(kind: Any, value: Any) -> Any:
    """Convert a JSON value to the annotated type. Raises KeyError for an unknown field."""
    if value is None:
        return None
    if isinstance(kind, type) and is_dataclass(kind):
        hints = get_type_hints(kind)
        return kind(**{name: _decode(hints[name], item) for name, item in value.items()})
    origin, arguments = get_origin(kind), get_args(kind)
    if origin is UnionType:  # an optional value
        return _decode(arguments[0], value)
    if origin is Mapping:
        return {key: _decode(arguments[1], item) for key, item in value.items()}
    if origin is Sequence:
        return [_decode(arguments[0], item) for item in value]
    return value
