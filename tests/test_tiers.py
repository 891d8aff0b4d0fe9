"""Markers put every test into one tier, and a checksum puts every file into one group."""

import sys
from pathlib import Path
from types import SimpleNamespace

import pytest
import yaml

from talos_stacks.engine.tools import HELM, ensure_tool
from talos_stacks.machinery.releases.versions import Contract
from talos_stacks.simulator.tools.kubernetes import ensure_programs
from tests import groups, other_tools, slowest, tiers
from tests.checkout import ROOT
from tests.oracle.library import RELEASES, query_library

MARKED = """
import pytest
from pytest import mark

@pytest.fixture(scope="module")
def cluster(): return []

@mark.search
@mark.exhaustive
def test_search(cluster): assert not cluster
def test_plain(cluster): cluster.append("used")
@mark.slow
def test_slow(cluster): assert cluster
@mark.needs("helm")
def test_needs(): pass
@mark.stack
@mark.slow
def test_stack(): pass
@mark.stack
@mark.smoke
@mark.parametrize("_", [1, pytest.param(2, marks=mark.exhaustive)])
def test_smoke(_): pass
@mark.exhaustive
def test_exhaustive(cluster):
    assert not cluster
    cluster.append("used")
"""
USUAL = ["plain", "slow", "needs", "stack", "smoke[1]"]
ALL = ["--tier=fast", "--tier=integration", "--tier=exhaustive", "--tier=search"]


@pytest.fixture
def run(pytester, monkeypatch):
    monkeypatch.setenv("PYTEST_DISABLE_PLUGIN_AUTOLOAD", "1")
    pytester.makepyfile(test_marked=MARKED)
    return lambda *options: pytester.runpytest_inprocess("--assert=plain", *options, plugins=[tiers])


@pytest.mark.parametrize(
    ("options", "names"),
    [
        (["--tier=fast"], ["plain"]),
        (["--tier=integration", "-k", "not test_slow"], ["needs", "smoke[1]"]),
        (["--tier=exhaustive"], ["stack", "smoke[2]", "exhaustive"]),
        (["--tier=search"], ["search"]),
        (ALL, [*USUAL, "smoke[2]", "exhaustive", "search"]),
        ([], USUAL),
        (["-m", "exhaustive"], ["smoke[2]", "exhaustive"]),
        (["test_marked.py::test_search"], ["search"]),
    ],
)
def test_markers_select_the_tests_and_separate_their_fixtures(options, names, run):
    passed, skipped, failed = run(*options).reprec.listoutcomes()
    assert ([report.nodeid.partition("::test_")[2] for report in passed], skipped, failed) == (names, [], [])


def test_collection_counts_every_tier(run):
    assert "8 tests in all: 1 fast, 3 integration, 3 exhaustive, 1 search" in run("--collect-only").outlines


def test_slowest_files_of_a_report_are_printed(run, capsys):
    run("--junit-xml=report.xml", "-o", "junit_family=xunit1")
    slowest.main(["report.xml"])
    assert capsys.readouterr().out.endswith(" s  test_marked.py\n")


def test_each_file_is_collected_by_the_one_group_that_lists_it():
    listed = {file: number for number in groups.NUMBERS for file in groups.files_of(number)}
    assert listed.keys() == set((ROOT / "tests").rglob("test_*.py"))
    assert set(listed.values()) == set(groups.NUMBERS)
    configs = {number: SimpleNamespace(option=SimpleNamespace(group=number)) for number in groups.NUMBERS}
    collecting = [n for n, config in configs.items() if not groups.pytest_ignore_collect(Path(__file__), config)]
    assert collecting == [listed[Path(__file__)]]
    assert not groups.pytest_ignore_collect(ROOT / "tests/e2e", configs[1])


@pytest.mark.parametrize("number", ["0", "999", "x"])
def test_unknown_group_is_rejected(number, capsys):
    with pytest.raises(SystemExit):
        groups.main(["--group", number])
    assert f'there is no group "{number}"; choose from 1 to 46' in capsys.readouterr().err


def test_release_waits_for_the_tests_of_every_commit_and_for_all_groups():
    jobs = yaml.safe_load((ROOT / ".github/workflows/release.yml").read_text())["jobs"]
    assert {Path(jobs[name]["uses"]).name for name in jobs["release"]["needs"]} == {"test.yml", "nightly.yml"}
    assert not any("if" in job for job in jobs.values())


@pytest.mark.parametrize(
    ("name", "ask"),
    [
        ("helm", lambda: ensure_tool(HELM)),
        ("kubernetes", lambda: ensure_programs(Contract(1, 34), sys.stdout.write)),
        ("talos-library", lambda: query_library(RELEASES[0], [])),
    ],
)
def test_fast_test_that_asks_for_another_tool_fails(name, ask, monkeypatch):
    monkeypatch.setattr(other_tools, "_running", [SimpleNamespace(iter_markers=list)])
    with pytest.raises(pytest.fail.Exception, match=f"`make test` does not build {name}"):
        ask()
