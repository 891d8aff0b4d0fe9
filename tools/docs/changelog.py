"""The changelog as a page of the manual, so that an installed release has its upgrade steps."""

from collections.abc import Iterator

from tools import ROOT


def blocks() -> Iterator[str]:
    """Yield the title and the text of CHANGELOG.md, with links that are relative to the page."""
    text = (ROOT / "CHANGELOG.md").read_text(encoding="utf-8").strip()
    yield from text.replace("](docs/reference/", "](").replace("](docs/", "](../").split("\n\n", 1)
