"""The next step at the end of a membership, against everything that can be seen."""

import itertools

import pytest

from talos_stacks.lifecycle.node_removal.steps import Seen, State, Step, next_step

EVERYTHING = [
    Seen(state, member, node) for state, member, node in itertools.product(State, (False, True), (False, True))
]


@pytest.mark.parametrize(
    ("seen", "step"),
    [
        (Seen(State.RUNS, member=True, node=True), Step.LEAVE),
        (Seen(State.RUNS, member=False, node=True), Step.RESET),
        (Seen(State.RUNS, member=False, node=False), Step.RESET),
        (Seen(State.GOES_DOWN, member=False, node=True), Step.WAIT),
        (Seen(State.GOES_DOWN, member=True, node=True), Step.WAIT),
        (Seen(State.WAITS, member=True, node=True), Step.REMOVE),
        (Seen(State.WAITS, member=False, node=True), Step.DELETE_NODE),
        (Seen(State.WAITS, member=False, node=False), Step.NOTHING),
        (Seen(State.IS_SILENT, member=True, node=True), Step.REMOVE),
        (Seen(State.IS_SILENT, member=False, node=True), Step.DELETE_NODE),
        (Seen(State.IS_SILENT, member=False, node=False), Step.NOTHING),
    ],
)
def test_the_next_step_follows_from_what_is_seen(seen: Seen, step: Step) -> None:
    assert next_step(seen) is step


@pytest.mark.parametrize("seen", EVERYTHING, ids=str)
def test_a_member_of_etcd_is_neither_wiped_nor_forgotten(seen: Seen) -> None:
    if seen.member:
        assert next_step(seen) in {Step.LEAVE, Step.REMOVE, Step.WAIT}


@pytest.mark.parametrize("seen", EVERYTHING, ids=str)
def test_only_a_machine_that_is_gone_loses_its_node(seen: Seen) -> None:
    if next_step(seen) in {Step.DELETE_NODE, Step.NOTHING}:
        assert seen.state in {State.WAITS, State.IS_SILENT} and not seen.member


@pytest.mark.parametrize("seen", EVERYTHING, ids=str)
def test_the_steps_come_to_an_end_in_which_nothing_is_left(seen: Seen) -> None:
    done = {
        Step.LEAVE: lambda now: Seen(State.GOES_DOWN, member=False, node=now.node),
        Step.RESET: lambda now: Seen(State.GOES_DOWN, now.member, now.node),
        Step.WAIT: lambda now: Seen(State.WAITS, now.member, now.node),
        Step.REMOVE: lambda now: Seen(now.state, member=False, node=now.node),
        Step.DELETE_NODE: lambda now: Seen(now.state, now.member, node=False),
    }
    for _ in range(len(Step)):
        if (step := next_step(seen)) is Step.NOTHING:
            break
        seen = done[step](seen)
    assert next_step(seen) is Step.NOTHING and not seen.member and not seen.node
