"""The changelog as a page of the manual, so that the site, the wheel and projects have it."""

from collections.abc import Iterator

from tools import ROOT


def blocks() -> Iterator[str]:
    """Yield the text of CHANGELOG.md, with links that are relative to the page."""
    text = (ROOT / "CHANGELOG.md").read_text(encoding="utf-8")
    yield text.rstrip().replace("](docs/reference/", "](").replace("](docs/", "](../")
