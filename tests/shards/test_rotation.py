"""Every slow test is in one shard, every shard gets its turn, and a release needs them all."""

import subprocess
import sys
from pathlib import Path
from unittest.mock import Mock

import pytest
import yaml

from tests.checkout import ROOT
from tests.durations import Duration, Part
from tests.junit import read_cases
from tests.shards import __main__ as command
from tests.shards import cutting
from tests.shards.cutting import SECONDS, Slice, cut, expected_seconds
from tests.suites import KUBEADM, parts_in_shards

A, B, C, D = (Part(f"tests/test_{name}.py") for name in "abcd")
LONG_FILE = """
import pytest

@pytest.fixture(scope="module")
def cluster(): pass

@pytest.fixture
def node(cluster): pass

def test_first(cluster): pass
def test_alone(tmp_path): assert False
def test_second(node): pass

@pytest.mark.independent
def test_independent(cluster): pass
"""


def cut_with(seconds, monkeypatch):
    monkeypatch.setattr(cutting, "duration_of", lambda part: Duration(seconds[part], 10))
    return cut(seconds)


def test_every_slice_is_in_one_shard_that_a_ci_run_can_finish():
    shards = cut(parts_in_shards())
    for part in parts_in_shards():
        slices = [piece for shard in shards for piece in shard if piece.part == part]
        assert sorted(piece.number for piece in slices) == list(range(1, slices[0].count + 1))
    assert all(len({piece.part.is_exhaustive for piece in shard}) == 1 for shard in shards)
    assert max(map(expected_seconds, shards)) < 2 * SECONDS, "divide the longest test"


def test_shard_has_work_for_three_workers(monkeypatch):
    shards = cut_with(dict.fromkeys([D, C, B, A], SECONDS), monkeypatch)
    assert shards == [[Slice(A), Slice(B), Slice(C)], [Slice(D)]]


def test_long_file_is_spread_over_several_shards(monkeypatch):
    assert cut_with({A: SECONDS + 1, B: 1}, monkeypatch) == [[Slice(A, 1, 2), Slice(B)], [Slice(A, 2, 2)]]


def test_files_that_share_a_worker_are_cut_by_their_sum(monkeypatch):
    first, second = sorted(map(Part, KUBEADM[:2]))
    assert cut_with({first: SECONDS, second: 1}, monkeypatch) == [[Slice(first)], [Slice(second)]]


def test_all_shards_run_each_test_once_and_keep_those_of_one_cluster_together(tmp_path, monkeypatch, capsys):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("PYTHONPATH", str(ROOT))
    monkeypatch.setenv("PYTEST_DISABLE_PLUGIN_AUTOLOAD", "1")
    monkeypatch.delenv("PYTEST_ADDOPTS", raising=False)
    monkeypatch.setattr(command, "cut", lambda _: [[Slice(A, number, 3)] for number in (1, 2, 3)])
    Path("pytest.ini").touch()
    Path("tests").mkdir()
    Path(A.file).write_text(LONG_FILE)
    assert command.main(["run", "--all", "--pytest", f"{sys.executable} -m pytest", "--report", "report"]) == 1
    reports = [read_cases(report) for report in sorted(tmp_path.glob("report-*.xml"))]
    names = [[case.name.rpartition("_")[2] for case in cases] for cases in reports]
    assert names == [["first", "second"], ["alone"], ["independent"]]
    assert "SHARD=2" in capsys.readouterr().out


@pytest.mark.parametrize(
    ("name", "is_built"), [("rehearse_change", True), ("kubeadm_migration", True), ("real_kubernetes", False)]
)
def test_kubernetes_is_built_first_for_the_files_that_rehearse_the_migration_example(name, is_built, monkeypatch):
    run = Mock(return_value=Mock(returncode=0))
    monkeypatch.setattr(subprocess, "run", run)
    assert command.run_shard([Slice(Part(f"tests/e2e/test_{name}.py", is_exhaustive=True))], ["pytest"])
    assert ("talos_stacks.simulator.tools.kubernetes" in str(run.call_args_list)) == is_built


def test_each_commit_takes_the_next_shard_and_amending_it_escapes_no_failure(tmp_path, monkeypatch):
    def shard_after_commit(*options):
        git = ["git", "-c", "user.name=a", "-c", "user.email=a@example.net", "-c", "commit.gpgsign=false"]
        subprocess.run([*git, "commit", "-q", "--allow-empty", "-m", "change", *options], check=True)
        return command.next_shard(3)

    monkeypatch.chdir(tmp_path)
    monkeypatch.delenv("GITHUB_RUN_NUMBER", raising=False)
    subprocess.run(["git", "init", "-q"], check=True)
    assert [shard_after_commit() for _ in range(4)] == [2, 3, 1, 2]
    assert shard_after_commit("--amend") == 2


@pytest.mark.parametrize("run", [6, 7])
def test_each_run_on_github_takes_the_next_shard(run, monkeypatch, capsys):
    monkeypatch.setenv("GITHUB_RUN_NUMBER", str(run))
    assert command.main(["list"]) == 0
    assert f"next  {run + 1}: " in capsys.readouterr().out


@pytest.mark.parametrize("number", ["0", "999", "x"])
def test_unknown_shard_is_rejected(number, capsys):
    with pytest.raises(SystemExit):
        command.main(["list", "--shard", number])
    assert f'there is no shard "{number}"; choose from 1 to ' in capsys.readouterr().err


def test_release_waits_for_the_tests_of_every_ci_run_and_for_all_shards():
    jobs = yaml.safe_load((ROOT / ".github/workflows/release.yml").read_text())["jobs"]
    assert {Path(jobs[name]["uses"]).name for name in jobs["release"]["needs"]} == {"test.yml", "nightly.yml"}
    assert not any("if" in job for job in jobs.values())
