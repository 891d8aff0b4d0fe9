"""The estimate and the progress of a Go build."""

import sys
from types import SimpleNamespace

import pytest

from talos_stacks.engine.tools import build
from talos_stacks.engine.tools.build import BuildProgress

SIZES = {f"package{number}": 1_000_000 for number in range(100)}


@pytest.fixture(autouse=True)
def machine(monkeypatch):
    """A machine with a manual clock, whose cores each need 1,000 seconds for SIZES."""
    machine = SimpleNamespace(now=0, cores=2)
    monkeypatch.setattr(build, "time", SimpleNamespace(monotonic=lambda: machine.now))
    monkeypatch.setattr(build, "_count_cores", lambda: machine.cores)
    monkeypatch.setattr(build, "_BYTES_PER_SECOND", 100_000)
    monkeypatch.setattr(build, "_LINK_SHARE", 0.03)
    return machine


def compile_all(machine, seconds_each):
    lines = []
    progress = BuildProgress(SIZES, lines.append)
    for package in SIZES:
        machine.now += seconds_each
        progress.advance(package)
        progress.advance("a line that names no package")
    return lines


@pytest.mark.parametrize(
    ("cores", "estimate"), [(1, "17 min on 1 idle core"), (2, "9 min on 2 idle cores"), (64, "3 min on 64 idle cores")]
)
def test_estimate_depends_on_the_cores(machine, cores, estimate):
    machine.cores = cores
    assert BuildProgress(SIZES, print).estimate() == f"about {estimate}"


@pytest.mark.parametrize(("seconds_each", "left"), [(1, "60 s"), (5, "5 min")])
def test_log_gets_each_tenth_with_the_time_left_at_this_machines_pace(machine, seconds_each, left):
    lines = compile_all(machine, seconds_each)
    assert len(lines) == 10
    assert lines[4] == f"     50%  50 of 100 packages, about {left} left"
    assert lines[-1] == "    100%  100 of 100 packages, linking"


def test_slow_build_logs_more_often(machine):
    assert len(compile_all(machine, 61)) == 100


def test_terminal_gets_one_updating_line(machine, monkeypatch, capsys):
    monkeypatch.setattr(sys.stderr, "isatty", lambda: True)
    assert compile_all(machine, 5) == []
    output = capsys.readouterr().err
    assert "\n" not in output
    assert output.count("\r") == 100
