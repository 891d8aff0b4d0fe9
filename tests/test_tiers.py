"""Markers put every test into one tier, and a submission or a release runs each tier."""

import re
import sys
from types import SimpleNamespace

import pytest
import yaml

from talos_stacks.engine.tools import HELM, ensure_tool
from talos_stacks.machinery.releases.versions import Contract
from talos_stacks.simulator.tools.kubernetes import ensure_programs
from tests import other_tools, slowest, tiers
from tests.checkout import ROOT
from tests.oracle.library import RELEASES, query_library

MARKED = """
import pytest
from pytest import mark

@mark.search
@mark.stack
def test_search(): pass
def test_plain(): pass
@mark.slow
def test_slow(): pass
@mark.needs("helm")
def test_needs(): pass
@mark.stack
def test_stack(): pass
@mark.parametrize("_", [1, pytest.param(2, marks=mark.search)])
def test_grid(_): pass
"""


@pytest.fixture
def run(pytester, monkeypatch):
    monkeypatch.setenv("PYTEST_DISABLE_PLUGIN_AUTOLOAD", "1")
    pytester.makepyfile(test_marked=MARKED)
    return lambda *options: pytester.runpytest_inprocess("--assert=plain", *options, plugins=[tiers])


@pytest.mark.parametrize(
    ("options", "names"),
    [
        (["--tier=fast"], ["plain", "grid[1]"]),
        (["--tier=integration"], ["slow", "needs", "stack"]),
        (["--tier=search"], ["search", "grid[2]"]),
        (["--tier=fast", "--tier=search"], ["search", "plain", "grid[1]", "grid[2]"]),
        ([], ["plain", "slow", "needs", "stack", "grid[1]"]),
        (["-m", "search"], ["search", "grid[2]"]),
        (["test_marked.py::test_search"], ["search"]),
        (["--tier=fast", "test_marked.py::test_search"], []),
    ],
)
def test_markers_select_the_tests(options, names, run):
    passed, skipped, failed = run(*options).reprec.listoutcomes()
    assert ([report.nodeid.partition("::test_")[2] for report in passed], skipped, failed) == (names, [], [])


def test_collection_counts_every_tier(run):
    assert "7 tests in all: 2 fast, 3 integration, 2 search" in run("--collect-only").outlines


def test_slowest_files_of_a_report_are_printed(run, capsys):
    run("--junit-xml=report.xml", "-o", "junit_family=xunit1")
    slowest.main(["report.xml"])
    assert capsys.readouterr().out.endswith(" s  test_marked.py\n")


def tiers_that_run(script):
    """Return the tiers that the make targets of a script select."""
    recipes = dict(re.findall(r"^([a-z-]+):.*\n((?:\t.*\n)+)", (ROOT / "Makefile").read_text(), re.MULTILINE))
    targets = re.findall(r"make ([a-z-]+)$", script, re.MULTILINE)
    return [tier for target in targets for tier in re.findall(r'(?:--tier |-m ")(\w+)', recipes.get(target, ""))]


def test_release_waits_for_the_tiers_of_a_submission_and_for_the_searches():
    jobs = yaml.safe_load((ROOT / ".github/workflows/release.yml").read_text())["jobs"]
    assert jobs["release"]["needs"] == ["test", "search"]
    assert not any("if" in job for job in jobs.values())
    submission = tiers_that_run((ROOT / ".ci/run").read_text())
    release = tiers_that_run("\n".join(step.get("run", "") for step in jobs["search"]["steps"]))
    assert (tuple(submission), (*submission, *release)) == (tiers.EVERY_COMMIT, tiers.TIERS)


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
