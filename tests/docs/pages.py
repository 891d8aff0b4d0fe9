"""Read the repository's Markdown: code blocks, links and anchors."""

import re
import subprocess
import textwrap
from collections import Counter
from dataclasses import dataclass
from functools import cache
from pathlib import Path

from talos_stacks.project.manual import anchor_of
from tests.checkout import ROOT

_FENCE = re.compile(r"^( *)```(\w*)\n(.*?)^\1```$", re.MULTILINE | re.DOTALL)
_TESTED_WITH = re.compile(r"<!-- tested with stack ([\w-]+) -->\n\n\Z")
_OUTPUT = re.compile(r"<!-- output: ([\w-]+) -->\n\n?\Z")
_CODE_SPAN = re.compile(r"`([^`]+)`")
_EXPLICIT_ANCHOR = re.compile(r'<a id="([\w-]+)"></a>')
_LINK = re.compile(r"\]\(([^)\s]+)\)|^\[[^]]+\]: (\S+)", re.MULTILINE)


@dataclass(frozen=True)
class Block:
    """A fenced code block, without the indentation of a list around it."""

    page: str
    line: int
    language: str
    text: str
    stack: str | None
    """The stack that a comment before the block names."""
    output: str | None
    """The name under which a test compares the block with real output."""

    def __str__(self) -> str:
        return f"{self.page}:{self.line}"


@cache
def repository_files() -> list[str]:
    command = ["git", "ls-files", "--cached", "--others", "--exclude-standard"]
    names = subprocess.run(command, cwd=ROOT, capture_output=True, text=True, check=True).stdout.splitlines()
    return [name for name in names if (ROOT / name).is_file()]


PAGES = [name for name in repository_files() if name.endswith(".md")]


def blocks(page: str, *languages: str) -> list[Block]:
    text = (ROOT / page).read_text()
    result = []
    for match in _FENCE.finditer(text):
        if match[2] in languages:
            before = text[: match.start()]
            comment = _TESTED_WITH.search(before)
            stack = comment[1] if comment else None
            comment = _OUTPUT.search(before)
            output = comment[1] if comment else None
            result.append(Block(page, before.count("\n") + 1, match[2], textwrap.dedent(match[3]), stack, output))
    return result


def _without_blocks(path: Path) -> str:
    return _FENCE.sub("", path.read_text())


def code_spans(path: Path) -> list[str]:
    return _CODE_SPAN.findall(_without_blocks(path))


def links(path: Path) -> list[str]:
    """Return the targets of a page's links and images, except for URLs."""
    targets = (inline or reference for inline, reference in _LINK.findall(_CODE_SPAN.sub("", _without_blocks(path))))
    return [target for target in targets if not re.match(r"[a-z]+:", target)]


@cache
def anchors(path: Path) -> Counter[str]:
    """Count the anchors of a page: those of its headings, and the explicit ones that keep an old link working."""
    text = _without_blocks(path)
    headings = re.findall(r"^#+ (.*)", text, re.MULTILINE)
    return Counter([*map(anchor_of, headings), *_EXPLICIT_ANCHOR.findall(_CODE_SPAN.sub("", text))])
