"""A shard counts as passed only what has run to its end."""

import sys
import time
from pathlib import Path

import pytest
from pytest import ExitCode

from tests.checkout import ROOT
from tests.durations import Part
from tests.junit import Case
from tests.shards.deadline import NOT_STARTED, STOPPED
from tests.shards.record import Outcome, Record
from tests.shards.running import outcomes_of, run_shard

A, B, C, D = (Part(f"tests/test_{name}.py") for name in "abcd")
PYTEST = [sys.executable, "-m", "pytest", "-q", "-p", "pytest_timeout", "-p", "xdist.plugin", "--timeout=60", "-n1"]
CONFTEST = """
def pytest_addoption(parser):
    parser.addoption("--keep-order", action="store_true")
"""
OUTLASTS_THE_SHARD = """
import signal, threading, time
from pathlib import Path
import pytest

@pytest.fixture(scope="module")
def lab():
    yield
    Path("lab-stopped").touch()

def test_during_which_the_deadline_passes(lab, pytestconfig):
    pytestconfig.option.start_by = time.time()

def test_after_the_deadline(lab, pytestconfig):
    Path("continued").touch()
    pytestconfig.option.stop_at = time.time() + 50

def test_that_never_ends(lab, pytestconfig):
    assert 0 < signal.getitimer(signal.ITIMER_REAL)[0] <= 50, "the timeout is the time that the shard has left"
    # Skip to the end of that time. A timer that is short from the start could expire before this test begins.
    pytestconfig.option.stop_at = time.time()
    signal.setitimer(signal.ITIMER_REAL, 0.001)
    threading.Event().wait()

def test_after_the_stop(lab):
    raise AssertionError
"""


@pytest.fixture(autouse=True)
def checkout(tmp_path, monkeypatch):
    """An empty folder for tests, and an empty cache."""
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "cache"))
    monkeypatch.setenv("PYTHONPATH", str(ROOT))
    monkeypatch.setenv("PYTEST_DISABLE_PLUGIN_AUTOLOAD", "1")
    monkeypatch.delenv("PYTEST_ADDOPTS", raising=False)
    Path("tests").mkdir()
    Path("pytest.ini").touch()
    Path("conftest.py").write_text(CONFTEST)


def test_deadline_stops_a_file_and_leaves_the_next_but_hides_no_failure(capsys):
    Path(A.file).write_text("def test_passes(): pass")
    Path(B.file).write_text("class TestGroup:\n    def test_fails(self): assert False")
    Path(C.file).write_text(OUTLASTS_THE_SHARD)
    Path(D.file).write_text("def test_passes(): pass")
    assert not run_shard([A, B, C, D], PYTEST, Path("report.xml"), deadline=time.time() + 3600)
    assert Path("continued").exists() and Path("lab-stopped").exists()
    assert capsys.readouterr().out.splitlines() == [
        "==> These files failed, so this shard stays next:",
        f"    {B}",
        "==> These files were stopped when the time was over, and do not count as passed:",
        f"    {C}",
        "==> These files did not start, so the next run continues with them:",
        f"    {D}",
    ]
    assert [part for part in (A, B, C, D) if Record()[part].last_pass] == [A]
    assert Record().in_order([A, B, C, D]) == [B, D, C, A]


def test_shard_without_time_starts_nothing_and_passes_unless_it_failed_before(capsys):
    assert run_shard([A], ["false"], Path("report.xml"), deadline=time.time())
    assert f"did not start, so the next run continues with them:\n    {A}" in capsys.readouterr().out
    assert not run_shard([A], ["false"], Path("report.xml"))
    assert not run_shard([A], ["true"], Path("report.xml"), deadline=time.time())
    assert "failed in an earlier run" in capsys.readouterr().out
    assert Record()[A].last_pass == 0


def case(part, skip_reason=None, has_failed=False):
    return Case(part.file, "test", 1, has_failed, skip_reason, {})


@pytest.mark.parametrize(
    ("cases", "exit_code", "expected"),
    [
        ([case(A), case(B, "no sops")], ExitCode.OK, "PASSED PASSED"),
        ([], ExitCode.NO_TESTS_COLLECTED, "PASSED PASSED"),
        ([case(A, has_failed=True)], ExitCode.TESTS_FAILED, "FAILED LEFT"),
        ([case(A, has_failed=True), case(A, STOPPED), case(B)], ExitCode.TESTS_FAILED, "FAILED PASSED"),
        ([case(A), case(B, NOT_STARTED)], ExitCode.MAX_WARNINGS_ERROR, "FAILED LEFT"),
        ([case(A), case(B, STOPPED)], ExitCode.MAX_WARNINGS_ERROR, "PASSED STOPPED"),
        ([case(A)], ExitCode.INTERRUPTED, "FAILED LEFT"),
        ([], ExitCode.USAGE_ERROR, "FAILED FAILED"),
    ],
)
def test_outcome_follows_from_the_report_and_the_exit_code(cases, exit_code, expected):
    assert list(outcomes_of([A, B], cases, exit_code).values()) == [Outcome[name] for name in expected.split()]
