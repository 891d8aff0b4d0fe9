"""Update the generated sections of tools/bench/README.md."""

import tomllib
from pathlib import Path

from tools import ROOT

DOCUMENT = ROOT / "tools" / "bench" / "README.md"


def replace_section(document: Path, begin: str, end: str, content: str) -> None:
    """Put the content between the two markers, or append it with the markers if the document has none."""
    text = document.read_text(encoding="utf-8") if document.exists() else "# Performance\n"
    before, marker, rest = text.partition(begin)
    head, tail = (before, rest.partition(end)[2]) if marker else (f"{before.rstrip()}\n\n", "\n")
    document.write_text(f"{head}{begin}\n{content}\n{end}{tail}", encoding="utf-8")


def version_of(checkout: Path) -> str:
    """Return the version by which a table names an earlier revision."""
    return str(tomllib.loads((checkout / "pyproject.toml").read_text())["project"]["version"])
