"""The user guides need only the `talos-stacks` command, and no page shows how its examples are tested."""

import re

import pytest

from tests.checkout import ROOT
from tests.docs.pages import PAGES, blocks, code_spans
from tools.docs.cli import make_targets

GUIDES = [
    page
    for page in PAGES
    if page.startswith(("docs/how-to/", "docs/tutorial/", "docs/index.md")) or page.endswith("README.md")
    if not page.startswith("tests/")
]
TARGETS = make_targets()
OTHER_COMMAND = re.compile(
    rf"\bmake (?:{'|'.join(TARGETS)})(?![\w-])|\.venv/bin/(?!activate)[\w-]+"
    r"|(?<![\w-])(?:STACK|TARGET|FORCE|RESTORE|SNAPSHOT|IDENTITY)=|(?<!talos-stacks )\bpulumi [a-z]+"
)
ALLOWED = {
    "README.md": {
        *("make lab", "make lab-down", "make test"),
        *("pulumi install", "pulumi login", "pulumi stack", "pulumi preview", "pulumi up"),
    },
    "docs/how-to/ci.md": {"make setup"},
    "docs/how-to/install.md": {"make bundle", "make lab", "make setup"},
    "docs/how-to/import-talos-cluster.md": {"pulumi destroy", "pulumi stack"},
    "docs/how-to/existing-pki.md": {"pulumi config"},
    "docs/how-to/deploy.md": {"pulumi cancel", "pulumi destroy", "pulumi install", "pulumi state", "pulumi up"},
    "docs/how-to/patches.md": {".venv/bin/python"},
    "docs/how-to/bare-metal.md": {"pulumi preview", "pulumi up"},
    "docs/how-to/failed-update.md": {"pulumi cancel"},
    "tools/bench/README.md": {"make bench", "pulumi preview", "pulumi up"},
}
"""The quick start for a checkout, a verified installation, another Pulumi program, warnings, and the benchmarks."""
MARKER = re.compile(r"\(extends:|tested with stack|<!--")
COMMENT = re.compile(r"^ *<!--.*-->$", re.MULTILINE)


def test_no_page_has_an_unresolved_merge_conflict():
    assert [page for page in PAGES if re.search(r"(?m)^(<{7}|>{7}) ", (ROOT / page).read_text())] == []


@pytest.mark.parametrize("page", GUIDES)
def test_guide_uses_only_talos_stacks(page: str):
    code = [*code_spans(ROOT / page), *(block.text for block in blocks(page, "console", "yaml", "text"))]
    assert {command for text in code for command in OTHER_COMMAND.findall(text)} == ALLOWED.get(page, set())


@pytest.mark.parametrize("text", ["make lab", ".venv/bin/talos-stacks", "FORCE=yes", "cat key | pulumi config set"])
def test_other_command_is_detected(text: str):
    assert OTHER_COMMAND.search(text)


def visible_markers(page: str) -> list[str]:
    """Return the markers that a reader sees. A comment is hidden on a line of its own, but not in a code block."""
    code = (block.text for block in blocks(page, "console", "yaml", "text", "python", ""))
    return MARKER.findall("\n".join([COMMENT.sub("", (ROOT / page).read_text()), *code]))


def test_no_page_shows_a_test_marker():
    pages = {*GUIDES, *(page for page in PAGES if page.startswith("docs/"))}
    assert {page: markers for page in pages if (markers := visible_markers(page))} == {}
