"""A rehearsal starts from its base revision, from the running lab, or from nothing."""

from pathlib import Path

import pytest

from talos_stacks.simulator.lab.history import Deployment
from talos_stacks.simulator.rehearsal.base import Base, NoBase, RunningLab, choose
from talos_stacks.simulator.rehearsal.narrative import Kind

HEAD = Base("HEAD (1a2b3c4)", "1a2b3c4d", Path("/nonexistent"), "committed")
NO_GIT = NoBase("the project is not in a Git repository")
AT_HEAD, ELSEWHERE = RunningLab(True, "committed"), RunningLab(True, "earlier edit")


def steps(base: Base | NoBase, lab: RunningLab | None, files: str = "edited", is_explicit: bool = False) -> list[str]:
    point = choose("trial", files, base, lab, is_explicit=is_explicit)
    last = f"change {point.outcome.base}" if point.outcome.kind is Kind.CHANGE else "create"
    return [*["replace"] * point.replaces_lab, *["deploy base"] * bool(point.base), last]


@pytest.mark.parametrize("lab", [None, RunningLab(False), RunningLab(False, attempt="committed")])
def test_base_is_deployed_in_a_new_empty_or_interrupted_lab(lab: RunningLab | None) -> None:
    assert steps(HEAD, lab) == ["deploy base", "change HEAD (1a2b3c4)"]


def test_creation_says_why_no_change_is_rehearsed() -> None:
    for base, reason in ((HEAD, "the stack's files do not differ from HEAD (1a2b3c4)"), (NO_GIT, NO_GIT.reason)):
        point = choose("trial", "committed", base, None, is_explicit=False)
        assert (point.base, point.outcome.kind, point.outcome.reason) == (None, Kind.CREATION, reason)


@pytest.mark.parametrize("is_explicit", [False, True])
def test_lab_at_the_base_revision_is_reused(is_explicit: bool) -> None:
    assert steps(HEAD, AT_HEAD, is_explicit=is_explicit) == ["change HEAD (1a2b3c4)"]


def test_lab_with_other_files_is_kept_with_a_warning() -> None:
    assert steps(HEAD, ELSEWHERE) == steps(NO_GIT, ELSEWHERE) == ["change the running lab"]
    (warning,) = choose("trial", "edited", HEAD, ELSEWHERE, is_explicit=False).outcome.warnings
    assert warning.endswith("`talos-stacks rehearse --stack trial --from-rev HEAD`")


def test_explicit_target_replaces_a_lab_with_other_files() -> None:
    assert steps(HEAD, ELSEWHERE, is_explicit=True) == ["replace", "deploy base", "change HEAD (1a2b3c4)"]
    assert steps(NoBase("--from-rev is none"), AT_HEAD, is_explicit=True) == ["replace", "create"]


def test_unfinished_cluster_of_other_files_is_no_base() -> None:
    unfinished = RunningLab(False, attempt="earlier edit")
    assert steps(HEAD, unfinished) == ["replace", "deploy base", "change HEAD (1a2b3c4)"]
    assert steps(NO_GIT, unfinished) == ["create"]


@pytest.mark.parametrize(
    ("attempt", "event", "expected"),
    [
        ("", "etcd-healthy", Deployment("committed", 2, "edited")),
        ("rejected edit", "call", Deployment("committed", 2, "edited")),
        ("edited", "install", Deployment("committed", 1, "edited")),
        ("failed edit", "install", Deployment("", 2, "edited")),
        ("", "configuration", Deployment("", 2, "edited")),
    ],
)
def test_origin_survives_only_rejected_and_resumed_updates(attempt: str, event: str, expected: Deployment) -> None:
    entries = [{"event": "configuration"}, {"event": event}]
    assert Deployment("committed", 1, attempt).begin("edited", entries) == expected


def test_lab_that_up_has_deployed_is_not_said_to_differ_from_the_base():
    (warning,) = choose("trial", "edited", HEAD, RunningLab(True), is_explicit=False).outcome.warnings
    assert "revision is unknown" in warning and "is not at" not in warning
