"""The current release's changelog as a page of the manual."""

from collections.abc import Iterator

from tools import ROOT


def blocks() -> Iterator[str]:
    """Yield the first section of CHANGELOG.md, with links that are relative to the page."""
    title, current, *_ = (ROOT / "CHANGELOG.md").read_text(encoding="utf-8").split("\n\n## ")
    yield title
    yield "For earlier releases, see the [upgrade notes](upgrade-notes.md), and `CHANGELOG.md` in the repository."
    yield f"## {current}".replace("](docs/reference/", "](").replace("](docs/", "](../")
