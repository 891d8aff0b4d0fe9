"""The table of generated pages."""

from collections.abc import Callable, Iterator, Mapping

from tools import ROOT
from tools.docs import changelog, checks, cli, example_stacks, python_api, stack_file

FOLDER = ROOT / "docs/reference"
PAGES: Mapping[str, Callable[[], Iterator[str]]] = {
    "changelog.md": changelog.blocks,
    "checks.md": checks.blocks,
    "cli.md": cli.blocks,
    "example-stacks.md": example_stacks.blocks,
    "python-api.md": python_api.blocks,
    "stack-file.md": stack_file.blocks,
}
"""By file name, the function that yields a page's Markdown blocks."""
_NOTICE = "<!-- Generated from the talos-stacks source by `make reference`. Do not edit. -->"


def page_text(name: str) -> str:
    """Return the current content of a page."""
    return "\n\n".join([*PAGES[name](), _NOTICE]) + "\n"
