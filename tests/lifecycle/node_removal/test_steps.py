"""The step table for removing a node, checked against every observable state."""

import itertools

import pytest

from talos_stacks.lifecycle.node_removal.steps import Seen, State, Step, next_step

ALL_STATES = [
    Seen(state, member, node) for state, member, node in itertools.product(State, (False, True), (False, True))
]


@pytest.mark.parametrize(
    ("observed", "step"),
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
def test_next_step_follows_from_observed_state(observed: Seen, step: Step) -> None:
    assert next_step(observed) is step


@pytest.mark.parametrize("observed", ALL_STATES, ids=str)
def test_etcd_member_is_never_just_reset_or_forgotten(observed: Seen) -> None:
    if observed.member:
        assert next_step(observed) in {Step.LEAVE, Step.REMOVE, Step.WAIT}


@pytest.mark.parametrize("observed", ALL_STATES, ids=str)
def test_node_is_deleted_only_after_the_machine_is_gone(observed: Seen) -> None:
    if next_step(observed) in {Step.DELETE_NODE, Step.NOTHING}:
        assert observed.state in {State.WAITS, State.IS_SILENT} and not observed.member


@pytest.mark.parametrize("observed", ALL_STATES, ids=str)
def test_steps_terminate_without_member_or_node(observed: Seen) -> None:
    effects = {
        Step.LEAVE: lambda now: Seen(State.GOES_DOWN, member=False, node=now.node),
        Step.RESET: lambda now: Seen(State.GOES_DOWN, now.member, now.node),
        Step.WAIT: lambda now: Seen(State.WAITS, now.member, now.node),
        Step.REMOVE: lambda now: Seen(now.state, member=False, node=now.node),
        Step.DELETE_NODE: lambda now: Seen(now.state, now.member, node=False),
    }
    for _ in range(len(Step)):
        if (step := next_step(observed)) is Step.NOTHING:
            break
        observed = effects[step](observed)
    assert next_step(observed) is Step.NOTHING and not observed.member and not observed.node
