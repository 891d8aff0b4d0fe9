"""Every file gets its turn, and no retry escapes a failure."""

import subprocess

import pytest

from tests.durations import Duration, Part
from tests.junit import Case
from tests.shards import cutting
from tests.shards.__main__ import main
from tests.shards.base_commit import starting_point
from tests.shards.cutting import cut
from tests.shards.deadline import STOPPED
from tests.shards.record import Outcome, Record
from tests.suites import KUBEADM, parts_in_shards

A, B, C, D, E = (Part(f"tests/test_{name}.py") for name in "abcde")
SHARDS = [[A, B], [C, D], [E]]


@pytest.fixture(autouse=True)
def empty_cache(tmp_path, monkeypatch):
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path))


def cut_with(seconds, monkeypatch):
    monkeypatch.setattr(cutting, "duration_of", lambda part: Duration(seconds[part], 1))
    return cut(seconds)


def save(now, outcomes, *cases):
    Record().save(outcomes, cases, now)


def passed(*parts):
    return dict.fromkeys(parts, Outcome.PASSED)


def next_shard(start=0):
    return Record().next_shard(SHARDS, start)


def test_every_part_is_in_one_shard_with_its_own_kind():
    shards = cut(parts_in_shards())
    assert sorted(part for shard in shards for part in shard) == sorted(parts_in_shards())
    assert all(len({part.is_exhaustive for part in shard}) == 1 for shard in shards)


def test_shard_ends_when_three_workers_need_ten_minutes(monkeypatch):
    assert cut_with(dict.fromkeys([E, D, C, B, A], 450), monkeypatch) == [[A, B, C, D], [E]]


def test_files_that_are_too_long_lengthen_only_their_own_shard(monkeypatch):
    assert cut_with({A: 100, B: 1000, C: 100, D: 700, E: 100}, monkeypatch) == [[A, C, E], [B, D]]


def test_files_that_share_a_worker_are_cut_by_their_sum(monkeypatch):
    first, second = sorted(map(Part, KUBEADM[:2]))
    assert cut_with({first: 400, second: 400}, monkeypatch) == [[first], [second]]


def test_rotation_begins_at_the_starting_point_and_then_takes_the_oldest_pass():
    order = []
    for now in range(1, 8):
        order.append(next_shard(start=4))
        save(now, passed(*SHARDS[order[-1]]))
    assert order == [1, 2, 0, 1, 2, 0, 1]


def test_new_file_makes_its_shard_next():
    save(1, passed(A, B))
    save(2, passed(C, E))
    assert next_shard() == 1


def test_failed_shard_stays_next_until_the_failed_file_passes():
    save(1, passed(A, B))
    save(2, passed(C, D))
    save(3, {C: Outcome.PASSED, D: Outcome.FAILED})
    save(4, {D: Outcome.LEFT})
    assert [next_shard(start) for start in range(3)] == [1, 1, 1]
    assert Record().in_order([C, D]) == [D, C]
    save(5, passed(D))
    assert next_shard() == 2


def test_next_run_continues_with_the_files_that_were_left():
    save(1, {C: Outcome.PASSED, D: Outcome.LEFT})
    assert (next_shard(), Record().in_order([C, D])) == (1, [D, C])
    save(2, {D: Outcome.PASSED, C: Outcome.LEFT})
    assert next_shard() == 0


def test_stopped_file_has_not_passed_but_lets_the_rotation_continue():
    save(1, {A: Outcome.STOPPED, B: Outcome.PASSED})
    assert (Record()[A].last_pass, next_shard()) == (0, 1)


@pytest.mark.parametrize(("skip_reason", "has_failed"), [(STOPPED, True), (None, False)])
def test_failure_of_a_stopped_file_ends_only_if_the_failed_test_passed(skip_reason, has_failed):
    save(1, {A: Outcome.FAILED}, Case(A.file, "first", 1, True, None, {}))
    save(2, {A: Outcome.STOPPED}, Case(A.file, "first", 1, False, skip_reason, {}))
    assert Record()[A].has_failed == has_failed


@pytest.mark.parametrize("text", ["", "[]", '{"a": {"b": 1}}'])
def test_damaged_record_counts_as_none(text, tmp_path):
    save(1, passed(A, B))
    (tmp_path / "talos-stacks/shards/record.json").write_text(text)
    assert next_shard() == 0


def test_starting_point_is_the_base_commit_and_never_the_submitted_one(tmp_path, monkeypatch):
    def git(*arguments):
        options = ["-c", "user.name=a", "-c", "user.email=a@example.net", "-c", "commit.gpgsign=false"]
        return subprocess.check_output(["git", *options, *arguments], cwd=tmp_path, text=True).strip()

    monkeypatch.delenv("BASE_COMMIT", raising=False)
    git("init", "-q", "--initial-branch=main")
    git("commit", "-q", "--allow-empty", "-m", "base")
    base = git("rev-parse", "HEAD")
    assert starting_point(tmp_path) == 0
    git("switch", "-q", "-c", "change")
    for message in ("change", "retry"):
        git("commit", "-q", "--allow-empty", "-m", message)
        assert starting_point(tmp_path) == int(base, 16)
    monkeypatch.setenv("BASE_COMMIT", "ff")
    assert starting_point(tmp_path) == 255


def test_list_shows_the_last_pass_and_the_next_shard(capsys):
    first, *others = cut(parts_in_shards())
    save(86400, passed(*first))
    save(86400, {others[0][0]: Outcome.FAILED})
    assert main(["list"]) == 0
    lines = capsys.readouterr().out.splitlines()
    assert len(lines) == 1 + len(others)
    assert lines[0].endswith("last passed 1970-01-02 00:00 UTC")
    assert lines[1].startswith("next  2: ") and lines[1].endswith("last passed never, and failed since")


@pytest.mark.parametrize("number", ["0", "999", "x"])
def test_unknown_shard_is_rejected(number, capsys):
    with pytest.raises(SystemExit):
        main(["list", "--shard", number])
    assert f'there is no shard "{number}"; choose from 1 to ' in capsys.readouterr().err
