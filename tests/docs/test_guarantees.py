"""Every guarantee, and every promise of the README, has a test whose markers select it for every commit."""

import importlib
import os
import re
import subprocess
import sys
from functools import cache

import pytest

from tests.checkout import ROOT
from tests.guarantees import EVERY_RUN, ROWS
from tests.tiers import EVERY_COMMIT, tier_of_markers

CLAIMS = [row.text for row in ROWS if row.section == "The README's promises"]
CONJUNCTIONS = {"and", "or"}
MAY_NOT_PASS = {"skip", "xfail"}
"""tests/guarantee_skips.py sees the skips that no such marker causes."""


@cache
def source_of(file):
    path = ROOT / file
    return path.read_text() if path.is_file() else ""


def is_defined(test):
    file, name = test.split("::")
    return name.startswith("test_") and bool(re.search(rf"^(async )?def {name}\(", source_of(file), re.MULTILINE))


def runs_for_every_commit(marks):
    """Return whether the marks of a module and a test function leave a case of the function that CI must pass."""
    names = {mark.name for mark in marks}
    for mark in marks:
        if mark.name == "parametrize":
            others = [other for other in marks if other is not mark]
            return any(runs_for_every_commit([*others, *getattr(case, "marks", ())]) for case in mark.args[1])
    return tier_of_markers(names) in EVERY_COMMIT and not names & MAY_NOT_PASS


def marks_of(test):
    file, name = test.split("::")
    module = importlib.import_module(file.removesuffix(".py").replace("/", "."))
    of_module = getattr(module, "pytestmark", [])
    if not isinstance(of_module, list):
        of_module = [of_module]
    return [*of_module, *getattr(getattr(module, name), "pytestmark", [])]


def plain_text(markdown):
    """Return the prose of a page, without code blocks, images, link targets and emphasis."""
    text = re.sub(r"^```.*?^```$", "", markdown, flags=re.MULTILINE | re.DOTALL)
    text = re.sub(r"!\[.*?\]\(.*?\)", "", text)
    text = re.sub(r"\[(.*?)\]\(.*?\)", r"\1", text)
    return text.replace("**", "")


def unquoted_words(readme, claims):
    text = plain_text(readme.partition("\n## Why talos-stacks\n")[2].partition("\n## ")[0])
    for claim in sorted(claims, key=len, reverse=True):
        text = text.replace(claim, " ", 1)
    return [word for word in re.findall(r"\w+", text) if word not in CONJUNCTIONS]


def test_every_row_cites_a_test_for_every_ci_run():
    assert len(ROWS) > len(CLAIMS) > 0
    assert [row.text for row in ROWS if not row.every_run] == []


def test_cited_tests_exist():
    assert [test for test in sorted(EVERY_RUN) if not is_defined(test)] == []


def test_markers_select_the_cited_tests_for_every_commit():
    left_out = [test for test in sorted(EVERY_RUN) if not runs_for_every_commit(marks_of(test))]
    assert left_out == [], "a search cannot prove a promise; cite a test that every submission runs"


def test_claims_quote_the_readme():
    readme = plain_text((ROOT / "README.md").read_text())
    assert [claim for claim in CLAIMS if claim not in readme] == []


def test_every_claim_of_the_readme_has_a_row():
    assert unquoted_words((ROOT / "README.md").read_text(), CLAIMS) == []


def test_new_claim_is_detected():
    promise = "\n- **Changes can be rehearsed"
    readme = (ROOT / "README.md").read_text().replace(promise, f"\nIt never fails.{promise}")
    assert unquoted_words(readme, CLAIMS) == ["It", "never", "fails"]


@pytest.mark.parametrize(
    ("mark", "runs"),
    [
        (pytest.mark.search, False),
        (pytest.mark.skip, False),
        (pytest.mark.parametrize("value", []), False),
        (pytest.mark.parametrize("value", [pytest.param(1, marks=pytest.mark.search)]), False),
        (pytest.mark.parametrize("value", [pytest.param(1, marks=pytest.mark.search), 2]), True),
        (pytest.mark.stack, True),
    ],
)
def test_markers_that_leave_no_case_are_detected(mark, runs):
    assert runs_for_every_commit([mark]) is runs


def test_cited_test_that_skips_fails_in_ci(tmp_path):
    file, name = min(EVERY_RUN).split("::")
    (tmp_path / file).parent.mkdir(parents=True)
    (tmp_path / file).write_text(f"import pytest\ndef {name}(): pytest.skip()\ndef test_other(): pytest.skip()\n")
    command = [sys.executable, "-m", "pytest", "-q", "-p", "tests.guarantee_skips", "--rootdir", tmp_path, tmp_path]
    environment = os.environ | {"CI": "true", "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1", "PYTEST_ADDOPTS": ""}
    output = subprocess.run(command, cwd=ROOT, env=environment, capture_output=True, text=True).stdout
    assert "1 failed, 1 skipped" in output and "CI must not skip it" in output
