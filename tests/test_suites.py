"""Every test is in one suite, and a run of that suite finds it."""

import re
import sys
from types import SimpleNamespace

import pytest

from talos_stacks.pulumi_cli.tools import HELM, ensure_tool
from talos_stacks.releases.versions import Contract
from talos_stacks.simulator.tools.kubernetes import ensure_programs
from tests import other_tools, suites
from tests.checkout import ROOT
from tests.durations import Duration, Part
from tests.guarantees import EVERY_RUN
from tests.oracle.library import RELEASES, query_library
from tests.suites import all_files, files_of, parts_in_shards, suite_of, suite_of_file

SLOW = "tests/e2e/test_single_node.py"
QUICK = "tests/test_sharing.py"


def test_every_entry_names_a_file():
    entries = (
        *suites.CHECKS,
        suites.WHOLE_STACK,
        *suites.IN_EVERY_CI_RUN,
        *suites.REAL_KUBERNETES,
        *suites.BUILDS_KUBERNETES,
    )
    entries += suites.WITHOUT_GUARDS
    assert [entry for entry in entries if not (ROOT / entry).exists()] == []


def test_every_file_is_found_by_the_suites_of_its_tests():
    found = {suite: set(files_of(suite)) for suite in ("check", "fast", "integration")}
    parts = set(parts_in_shards())
    found["shards"] = {part.file for part in parts if not part.is_exhaustive}
    with_unmarked_tests = set(suites.files_with_unmarked_tests())
    for file in all_files():
        markers = set(re.findall(r"pytest\.mark\.(\w+)", (ROOT / file).read_text(encoding="utf-8")))
        assert "exhaustive" not in markers or Part(file, is_exhaustive=True) in parts
        if file in with_unmarked_tests:
            assert file in found[suite_of(f"{file}::test_new", ())]
            assert file in found[suite_of(f"{file}::test_new", markers - {"exhaustive"})]
        else:
            assert "exhaustive" in markers
    for test in EVERY_RUN:
        assert test.partition("::")[0] in found[suite_of(test, ())]


@pytest.mark.parametrize(
    ("test", "markers", "suite"),
    [
        (f"{QUICK}::test_a", [], "fast"),
        (f"{QUICK}::test_a", ["needs"], "integration"),
        (f"{QUICK}::test_a", ["exhaustive"], "shards"),
        ("tests/test_without_a_row.py::test_a", [], "fast"),
        ("tests/e2e/test_without_a_row.py::test_a", [], "shards"),
        ("tests/test_start_up.py::test_a", [], "check"),
        ("tests/e2e/test_bring_up.py::test_a", [], "fast"),
        ("tests/e2e/test_released_states.py::test_a", [], "integration"),
        (f"{SLOW}::test_a", [], "shards"),
        (f"{SLOW}::test_cited[a]", [], "integration"),
        (f"{SLOW}::test_cited[b]", ["exhaustive"], "shards"),
        (f"{SLOW}::test_cited_nowhere", [], "shards"),
    ],
)
def test_suite_follows_from_the_file_the_markers_and_the_guarantees(test, markers, suite, monkeypatch):
    monkeypatch.setattr(suites, "EVERY_RUN", {f"{SLOW}::test_cited"})
    assert suite_of(test, markers) == suite


@pytest.mark.parametrize(
    ("folder", "suite"), [("lifecycle", "integration"), ("new", "integration"), ("simulator", "shards")]
)
def test_slow_file_runs_in_every_ci_run_unless_it_is_known_to_test_no_guard(folder, suite, monkeypatch):
    monkeypatch.setattr(suites, "duration_of", lambda _: Duration(900, 1))
    assert suite_of_file(f"tests/{folder}/test_slow.py") == suite


def test_fast_suite_covers_every_tested_package_the_contract_and_whole_stacks():
    packages = {path.parent.name for path in ROOT.glob("talos_stacks/*/__init__.py")} | {"components", "tools"}
    folders = packages - {"deprecated"} | {"compatibility", "contract", "e2e"}  # tests/compatibility covers deprecated.
    covered = {file.split("/")[1] for file in all_files() if suite_of_file(file) == "fast"}
    assert folders - covered == set()


@pytest.mark.parametrize(
    ("name", "ask"),
    [
        ("helm", lambda: ensure_tool(HELM)),
        ("kubernetes", lambda: ensure_programs(Contract(1, 34), sys.stdout.write)),
        ("talos-library", lambda: query_library(RELEASES[0], [])),
    ],
)
def test_fast_test_that_asks_for_another_tool_fails(name, ask, monkeypatch):
    monkeypatch.setattr(other_tools, "_running", [SimpleNamespace(nodeid=f"{QUICK}::test_a", iter_markers=list)])
    with pytest.raises(pytest.fail.Exception, match=f"`make test` does not build {name}"):
        ask()
