"""`make docs` builds a searchable site in which lists, tables and diagrams are rendered as on a Git host."""

import json
import re
import subprocess
from pathlib import Path

import pytest

from tests.checkout import ROOT
from tests.docs.pages import PAGES, blocks

pytestmark = pytest.mark.slow

MANUAL = {page: page.removeprefix("docs/").removesuffix(".md") + ".html" for page in PAGES if page.startswith("docs/")}
"""The HTML file of each page."""


@pytest.fixture(scope="module")
def site() -> Path:
    result = subprocess.run(["make", "--assume-old=setup", "docs"], cwd=ROOT, capture_output=True, text=True)
    assert result.returncode == 0, result.stdout + result.stderr
    return ROOT / "dist/site"


def test_search_index_has_every_page(site: Path):
    index = json.loads((site / "search/search_index.json").read_text())
    indexed = {entry["location"].partition("#")[0] for entry in index["docs"]}
    assert indexed == set(MANUAL.values())


def test_mermaid_blocks_become_diagrams(site: Path):
    diagrams = {page: (site / name).read_text().count('class="mermaid"') for page, name in MANUAL.items()}
    assert diagrams == {page: len(blocks(page, "mermaid")) for page in MANUAL}
    assert any(diagrams.values())


def test_no_list_table_or_code_block_is_left_as_text(site: Path):
    """Unlike Git hosts, MkDocs needs a blank line before a list or a table."""
    leftovers = [
        (name, line)
        for name in MANUAL.values()
        for paragraph in re.findall(r"<p>(.*?)</p>", (site / name).read_text(), re.DOTALL)
        for line in paragraph.splitlines()
        if re.match(r" *(- |\d+\. |\||```)", line)
    ]
    assert leftovers == []


def test_numbered_lists_are_not_split(site: Path):
    """MkDocs ends a list at a block that is indented by fewer than four spaces."""
    assert [name for name in MANUAL.values() if "<ol start=" in (site / name).read_text()] == []
