"""The current release's changelog as a page of the manual."""

from collections.abc import Iterator

from tools import ROOT


def blocks() -> Iterator[str]:
    """Yield the first section of CHANGELOG.md, with links that are relative to the page."""
    title, current, *_ = (ROOT / "CHANGELOG.md").read_text(encoding="utf-8").split("\n\n## ")
    yield title
    yield "Earlier releases are in `CHANGELOG.md`, whose path `talos-stacks update` prints."
    yield f"## {current}".replace("](docs/reference/", "](").replace("](docs/", "](../")
