"""Compare the output that the manual shows with the output of a real run.

An output block is a ``text`` fence after the comment ``<!-- output: NAME -->``. It quotes whole, consecutive lines
from anywhere in the output. A line with only ``...`` omits any number of lines, and ``...`` within a line omits a part
of that line. Durations, dates, IDs, loopback networks, colors, padding and blank lines may differ, and a long line may
wrap at other places.
"""

import re
from functools import cache

from tests.docs.pages import PAGES, Block, blocks

_OMISSION = "..."
_COLOR = re.compile(r"\x1b\[[\d;]*m")
_TIME_SPAN = r"\d+(?:\.\d+)? ?(?:ms|s|min|m|h|d|(?:second|minute|hour|day)s?)"
_VARYING = {
    "<date>": re.compile(r"\d{4}-\d\d-\d\d(?:[T ]\d\d:\d\d(?::\d\d(?:\.\d+)?)?Z?)?|\d{8}T\d{6}(?:\.\d+)?Z"),
    "<id>": re.compile(r"\b[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}\b|\b[0-9a-f]{8,}\b"),
    # Tests that run at the same time put their simulated machines on different loopback networks.
    "<loopback>.": re.compile(r"\b127\.\d+\.\d+\."),
    "<duration>": re.compile(
        rf"(?<![\w.:/-])(?:{_TIME_SPAN}(?: ?{_TIME_SPAN})*|\d{{1,2}}(?::\d\d){{1,2}})(?!\w|:\w)",
    ),
}


@cache
def output_blocks() -> list[Block]:
    return [block for page in PAGES for block in blocks(page, "text") if block.output]


def _lines(text: str) -> list[str]:
    return [" ".join(line.split()) for line in _COLOR.sub("", text).splitlines() if line.strip()]


def _with_placeholders(text: str) -> str:
    for placeholder, pattern in _VARYING.items():
        text = pattern.sub(placeholder, text)
    return text


def _line_pattern(line: str) -> str:
    if line == _OMISSION:
        return r"(?:.*\n)*?"
    parts = (r"\s".join(map(re.escape, part.split())) for part in line.split(_OMISSION))
    return ".*?".join(parts) + r"\s"


def first_missing_line(quoted: str, output: str) -> str | None:
    """Return the first quoted line that the output lacks at its place, or None if the output has them all."""
    actual = "".join(f"{_with_placeholders(line)}\n" for line in _lines(output))
    lines = _lines(quoted)
    pattern = "^"
    for line in lines:
        pattern += _line_pattern(_with_placeholders(line))
        if not re.search(pattern, actual, re.MULTILINE):
            return line
    if not re.search(pattern + r"(?<=\n)", actual, re.MULTILINE):
        return lines[-1]
    return None


def assert_quotes(block: Block, output: str) -> None:
    """Fail unless the block quotes the output. A test that follows a page from top to bottom needs no names."""
    missing = first_missing_line(block.text, output)
    assert missing is None, f"{block} shows a line that the output lacks at that place:\n{missing}\n\nOutput:\n{output}"


def assert_documented(name: str, output: str) -> None:
    """Fail unless the manual has an output block with this name, and the block quotes the output."""
    named = [block for block in output_blocks() if block.output == name]
    assert named, f"no page has a text block after <!-- output: {name} -->\n\nOutput:\n{output}"
    assert_quotes(named[0], output)
