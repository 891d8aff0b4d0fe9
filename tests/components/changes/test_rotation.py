"""How often a CA was rotated, in the stack file against the record."""

from dataclasses import replace
from typing import Any

import pytest

from tests.components.changes.test_analysis import Edit, edits


def rotations(**counts: int) -> Edit:
    return lambda cluster: cluster.update(
        secrets={"generate": True, "rotations": counts} if counts else {"generate": True}
    )


def found(
    edit: Edit, had: dict[str, int], has: dict[str, int] | None = None, **options: Any
) -> tuple[list[str], list[str]]:
    """What is refused and what is said, where `had` were made and machines have `has`."""
    made = edits(edit, **options)
    made = replace(made, record=replace(made.record, rotations=had, rotated=had if has is None else has))
    return [str(each) for each in made.refused], made.notes


def test_a_rotation_is_said_with_what_is_left_to_a_person() -> None:
    refused, (note,) = found(rotations(kubernetes=1), {})
    assert refused == []
    assert note.startswith("the Kubernetes CA is rotated on 5 machines, before anything else: all accept the new one")
    assert "Nothing reboots" in note and "pods that read the old CA when they started need a restart" in note


def test_a_token_is_rotated_like_a_ca() -> None:
    refused, (note,) = found(rotations(token=1), {})
    assert refused == []
    assert note.startswith(
        "the bootstrap token is rotated on 5 machines, before anything else: it is made in Kubernetes"
    )
    assert "no machine joins with the old one any more" in note


def test_one_that_a_killed_run_left_is_said_again_and_one_that_has_ended_is_not() -> None:
    assert len(found(rotations(talos=1), {"talos": 1}, {})[1]) == 1
    assert found(rotations(talos=1), {"talos": 1}) == ([], [])


@pytest.mark.parametrize(
    ("edit", "said"),
    [
        (
            rotations(talos=1),
            "secrets.rotations.talos: 1 is less often than the Talos CA of this cluster was rotated (2)",
        ),
        (rotations(), "secrets.rotations.talos: is less often than the Talos CA of this cluster was rotated (2)"),
        (rotations(talos=4), "secrets.rotations.talos: 4 is more than one rotation"),
    ],
    ids=["lower", "taken out", "two at once"],
)
def test_what_cannot_be_is_refused(edit: Edit, said: str) -> None:
    (refused,), _ = found(edit, {"talos": 2})
    assert refused.startswith(said)


def test_a_cluster_that_is_not_up_yet_is_brought_up_first_and_turns_nothing_back_either() -> None:
    (refused,), _ = found(rotations(talos=1), {}, bootstrapped=False)
    assert "cannot be done yet: machines are configured, and their cluster is not up" in refused
    (refused,), _ = found(rotations(), {"talos": 1}, bootstrapped=False)
    assert "no rotation is turned back; write 1; 2 rotates it once more" in refused
