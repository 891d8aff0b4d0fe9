"""The table of generated pages."""

from collections.abc import Callable, Iterator, Mapping
from functools import partial

from talos_stacks.cli.usage import GROUP_PAGES
from tools import ROOT
from tools.docs import changelog, checks, cli, example_stacks, python_api, stack_file, talos_changes

FOLDER = ROOT / "docs/reference"
PAGES: Mapping[str, Callable[[], Iterator[str]]] = {
    "changelog.md": changelog.blocks,
    "checks.md": checks.blocks,
    "cli.md": cli.blocks,
    **{page: partial(cli.group_blocks, group) for group, page in GROUP_PAGES.items()},
    "example-stacks.md": example_stacks.blocks,
    "python-api.md": python_api.blocks,
    **{page: partial(stack_file.blocks, scope) for scope, page in stack_file.SCOPE_PAGES.items()},
    "talos-changes.md": talos_changes.blocks,
}
"""By file name, the function that yields a page's Markdown blocks."""
_NOTICE = "<!-- Generated from the talos-stacks source by `make reference`. Do not edit. -->"


def page_text(name: str) -> str:
    """Return the current content of a page."""
    return "\n\n".join([*PAGES[name](), _NOTICE]) + "\n"
