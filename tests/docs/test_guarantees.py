"""Every guarantee, and every claim of the README, has a test that runs in every CI run."""

import importlib
import os
import re
import subprocess
import sys
from functools import cache

import pytest

from tests.checkout import ROOT
from tests.guarantees import EVERY_RUN, ROWS, read_rows
from tests.suites import files_of, suite_of

CLAIMS = [row.text for row in ROWS if row.section == "The README's claims"]
SECTIONS_WITH_CLAIMS = ("A stack file", "Why talos-stacks")
CONJUNCTIONS = {"and", "or"}
NOT_RUNNING = {"exhaustive", "skip", "xfail"}
"""The markers that keep a test out of a CI run, or let it fail. tests/guarantee_skips.py sees other skips."""
_MENTIONS_MARKER = re.compile(rf"mark\.({'|'.join(NOT_RUNNING)})\b")


@cache
def source_of(file):
    path = ROOT / file
    return path.read_text() if path.is_file() else ""


def is_defined(test):
    file, name = test.split("::")
    return name.startswith("test_") and bool(re.search(rf"^(async )?def {name}\(", source_of(file), re.MULTILINE))


def is_marked_out(marks):
    """Return whether the marks of a module and a test function leave no case of the function that must pass."""
    for mark in marks:
        if mark.name in NOT_RUNNING:
            return True
        if mark.name == "parametrize" and all(is_marked_out(getattr(case, "marks", ())) for case in mark.args[1]):
            return True
    return False


def never_runs(test):
    file, name = test.split("::")
    if not _MENTIONS_MARKER.search(source_of(file)):  # Importing every cited module would take many seconds.
        return False
    module = importlib.import_module(file.removesuffix(".py").replace("/", "."))
    of_module = getattr(module, "pytestmark", [])
    if not isinstance(of_module, list):
        of_module = [of_module]
    return is_marked_out([*of_module, *getattr(getattr(module, name), "pytestmark", [])])


def plain_text(markdown):
    """Return the prose of a page, without code blocks, images, link targets and emphasis."""
    text = re.sub(r"^```.*?^```$", "", markdown, flags=re.MULTILINE | re.DOTALL)
    text = re.sub(r"!\[.*?\]\(.*?\)", "", text)
    text = re.sub(r"\[(.*?)\]\(.*?\)", r"\1", text)
    return text.replace("**", "")


def claiming_text(readme):
    """Return the first paragraph, except for the line that points to the limits, and the sections with claims."""
    opening, *sections = readme.split("\n## ")
    _, first_paragraph, *_ = opening.split("\n\n")
    parts = [line for line in first_paragraph.splitlines() if "(#limits)" not in line]
    bodies = dict(section.split("\n", 1) for section in sections)
    parts += [bodies[title] for title in SECTIONS_WITH_CLAIMS]
    return plain_text("\n".join(parts))


def unquoted_words(readme, claims):
    text = claiming_text(readme)
    for claim in sorted(claims, key=len, reverse=True):
        text = text.replace(claim, " ", 1)
    return [word for word in re.findall(r"\w+", text) if word not in CONJUNCTIONS]


def test_every_row_cites_a_test_for_every_ci_run():
    assert len(ROWS) > len(CLAIMS) > 0
    assert [row.text for row in ROWS if not row.every_run] == []


def test_cited_tests_exist():
    assert [test for row in ROWS for test in (*row.every_run, *row.rotation) if not is_defined(test)] == []


def test_no_marker_keeps_a_cited_test_out_of_ci():
    assert sorted(filter(never_runs, EVERY_RUN)) == []


def test_suites_of_every_ci_run_select_the_cited_tests():
    files = {suite: files_of(suite) for suite in ("check", "fast", "integration")}
    assert [test for test in EVERY_RUN if test.partition("::")[0] not in files.get(suite_of(test, ()), ())] == []


def test_no_test_is_cited_in_both_columns():
    assert [test for row in ROWS for test in row.rotation if test in EVERY_RUN] == []


def test_claims_quote_the_readme():
    readme = plain_text((ROOT / "README.md").read_text())
    assert [claim for claim in CLAIMS if claim not in readme] == []


def test_every_claim_of_the_readme_has_a_row():
    assert unquoted_words((ROOT / "README.md").read_text(), CLAIMS) == []


@pytest.mark.parametrize("before", ["\nIt is one Pulumi", "\n- **Changes can be rehearsed"])
def test_new_claim_is_detected(before):
    readme = (ROOT / "README.md").read_text().replace(before, f"\nIt never fails.{before}")
    assert unquoted_words(readme, CLAIMS) == ["It", "never", "fails"]


def test_row_with_only_a_test_in_rotation_has_none_for_every_run():
    (row,) = read_rows("## Data\n\n| Guarantee | A | B |\n| --- | --- | --- |\n| `up` works. | | `a.py::test_b` |\n")
    assert (row.text, row.every_run, row.rotation) == ("`up` works.", (), ("tests/a.py::test_b",))


@pytest.mark.parametrize(
    ("mark", "is_out"),
    [
        (pytest.mark.exhaustive, True),
        (pytest.mark.skip, True),
        (pytest.mark.parametrize("value", []), True),
        (pytest.mark.parametrize("value", [pytest.param(1, marks=pytest.mark.exhaustive)]), True),
        (pytest.mark.parametrize("value", [pytest.param(1, marks=pytest.mark.exhaustive), 2]), False),
        (pytest.mark.stack, False),
    ],
)
def test_markers_that_leave_no_case_are_detected(mark, is_out):
    assert is_marked_out([mark]) is is_out


def test_cited_test_that_skips_fails_in_ci(tmp_path):
    file, name = min(EVERY_RUN).split("::")
    (tmp_path / file).parent.mkdir(parents=True)
    (tmp_path / file).write_text(f"import pytest\ndef {name}(): pytest.skip()\ndef test_other(): pytest.skip()\n")
    command = [sys.executable, "-m", "pytest", "-q", "-p", "tests.guarantee_skips", "--rootdir", tmp_path, tmp_path]
    environment = os.environ | {"CI": "true", "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1", "PYTEST_ADDOPTS": ""}
    output = subprocess.run(command, cwd=ROOT, env=environment, capture_output=True, text=True).stdout
    assert "1 failed, 1 skipped" in output and "CI must not skip it" in output
