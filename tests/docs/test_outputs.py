"""A test compares each output block of the manual with a real run, and the comparison notices what matters."""

import re
from collections import Counter

import pytest

from tests.checkout import ROOT
from tests.docs.outputs import assert_documented, assert_quotes, first_missing_line, output_blocks
from tests.docs.pages import PAGES, Block, repository_files

OUTPUT = """\
NAME    ADDRESS    ETCD
cp-1    10.0.0.11  \x1b[32mhealthy\x1b[0m

cp-2    10.0.0.12  down
[1:07] removed member 8e9e05c52164694d after 1m 5s
saved prod-20260102T030405Z.db at 2026-01-02 03:04:05
https://10.0.0.10:6443 runs v1.14.9 on 3 nodes
w-1 is at 127.9.3.21
"""


def calling_sources() -> str:
    files = (name for name in repository_files() if name.startswith("tests/") and name.endswith(".py"))
    sources = ((ROOT / name).read_text() for name in files if name != "tests/docs/test_outputs.py")
    return "\n".join(source for source in sources if "import assert_documented" in source)


def test_every_output_block_is_named_in_a_test():
    sources = calling_sources()
    assert [f"{block}: {block.output}" for block in output_blocks() if f'"{block.output}"' not in sources] == []


def test_every_name_in_a_test_has_an_output_block():
    """A slow test may not run for days, so this one notices at once that its block is gone."""
    used = set(re.findall(r'assert_documented\(\s*"([^"]+)"', calling_sources()))
    assert used - {block.output for block in output_blocks()} == set()


def test_names_are_unique():
    assert [name for name, count in Counter(block.output for block in output_blocks()).items() if count > 1] == []


def test_every_output_comment_precedes_a_text_block_that_quotes_something():
    comment = re.compile(r"^ *<!-- *output\b", re.MULTILINE)
    comments = Counter(page for page in PAGES for _ in comment.findall((ROOT / page).read_text()))
    assert comments == Counter(block.page for block in output_blocks() if block.text.strip(". \n"))


@pytest.mark.parametrize(
    "quoted",
    [
        "cp-1 10.0.0.11      healthy\ncp-2 10.0.0.12 down",
        "NAME ADDRESS ETCD\n  ...\ncp-2 10.0.0.12 down",
        "NAME ADDRESS ETCD\n...\ncp-1 10.0.0.11 healthy\n...",
        "cp-1 ... healthy\n... down\n[0:02] removed ...",
        "[12:30] removed member 91bc3c398fb3c146 after 0.4 seconds",
        "saved prod-20271231T235959Z.db at 2027-12-31 23:59:59",
        "https://10.0.0.10:6443 runs\n  v1.14.9 on 3 nodes",
        "w-1 is at 127.0.10.21",
    ],
    ids=["padding", "lines", "no-lines", "parts", "durations-and-ids", "dates", "wrapped", "loopback"],
)
def test_faithful_quote_matches(quoted: str):
    assert first_missing_line(quoted, OUTPUT) is None


@pytest.mark.parametrize(
    "quoted",
    [
        "cp-2 10.0.0.12 healthy",
        "cp-2 10.0.0.13 down",
        "cp-2 10.0.0.12",
        "10.0.0.12 down",
        "NAME ... down",
        "NAME ADDRESS ETCD\ncp-2 10.0.0.12 down",
        "cp-2 10.0.0.12 down\n...\ncp-1 10.0.0.11 healthy",
        "https://10.0.0.10:6444 runs v1.14.9 on 3 nodes",
        "https://10.0.0.10:6443 runs v1.14.8 on 3 nodes",
        "https://10.0.0.10:6443 runs v1.14.9 on 2 nodes",
        "w-1 is at 127.9.3.22",
    ],
    ids=["word", "address", "end", "start", "across-lines", "gap", "order", "port", "version", "count", "host"],
)
def test_unfaithful_quote_is_detected_at_its_line(quoted: str):
    assert first_missing_line(quoted, OUTPUT) == quoted.splitlines()[-1]


def test_failure_names_the_page_and_shows_the_output():
    block = Block("page.md", 7, "text", "cp-3 is down\n", stack=None, output="example")
    with pytest.raises(AssertionError, match=r"(?s)page\.md:7 .*cp-3 is down.*cp-2 +10\.0\.0\.12"):
        assert_quotes(block, OUTPUT)


def test_unknown_name_fails():
    with pytest.raises(AssertionError, match="no page has a text block after <!-- output: no-such-block -->"):
        assert_documented("no-such-block", OUTPUT)
