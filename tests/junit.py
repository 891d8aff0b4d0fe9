"""Read the JUnit reports that the make targets write to out/."""

from dataclasses import dataclass
from pathlib import Path
from xml.etree import ElementTree


@dataclass(frozen=True)
class Case:
    """The result of one test, or of a file that could not be collected."""

    file: str
    name: str
    seconds: float
    has_failed: bool
    skip_reason: str | None
    properties: dict[str, str]


def read_cases(report: Path) -> list[Case]:
    return [_read_case(element) for element in ElementTree.parse(report).iter("testcase")]


def _read_case(element: ElementTree.Element) -> Case:
    name = f"{element.get('classname')}.{element.get('name')}".removeprefix(".")
    skipped = element.find("skipped")
    return Case(
        file=_file_of(name),
        name=name,
        seconds=float(element.get("time", 0)),
        has_failed=element.find("failure") is not None or element.find("error") is not None,
        skip_reason=None if skipped is None else skipped.get("message", ""),
        properties={entry.get("name"): entry.get("value") for entry in element.iter("property")},
    )


def _file_of(name: str) -> str:
    """Return the path for a name such as ``tests.cli.test_diff.TestFolders.test_equal``."""
    package, _, rest = name.partition(".test_")
    return f"{package.replace('.', '/')}/test_{rest.partition('.')[0]}.py"
