"""The step table for removing a node, checked against every observable state."""

import itertools

import pytest

from talos_stacks.lifecycle.node_removal.steps import RemovalObservation, RemovalState, RemovalStep, next_step

ALL_STATES = [
    RemovalObservation(state, member, node)
    for state, member, node in itertools.product(RemovalState, (False, True), (False, True))
]


@pytest.mark.parametrize(
    ("observed", "step"),
    [
        (RemovalObservation(RemovalState.RUNNING, member=True, node=True), RemovalStep.LEAVE),
        (RemovalObservation(RemovalState.RUNNING, member=False, node=True), RemovalStep.RESET),
        (RemovalObservation(RemovalState.RUNNING, member=False, node=False), RemovalStep.RESET),
        (RemovalObservation(RemovalState.SHUTTING_DOWN, member=False, node=True), RemovalStep.WAIT),
        (RemovalObservation(RemovalState.SHUTTING_DOWN, member=True, node=True), RemovalStep.WAIT),
        (RemovalObservation(RemovalState.MAINTENANCE, member=True, node=True), RemovalStep.REMOVE),
        (RemovalObservation(RemovalState.MAINTENANCE, member=False, node=True), RemovalStep.DELETE_NODE),
        (RemovalObservation(RemovalState.MAINTENANCE, member=False, node=False), RemovalStep.NOTHING),
        (RemovalObservation(RemovalState.UNREACHABLE, member=True, node=True), RemovalStep.REMOVE),
        (RemovalObservation(RemovalState.UNREACHABLE, member=False, node=True), RemovalStep.DELETE_NODE),
        (RemovalObservation(RemovalState.UNREACHABLE, member=False, node=False), RemovalStep.NOTHING),
    ],
)
def test_next_step_follows_from_observed_state(observed: RemovalObservation, step: RemovalStep) -> None:
    assert next_step(observed) is step


@pytest.mark.parametrize("observed", ALL_STATES, ids=str)
def test_etcd_member_is_never_just_reset_or_forgotten(observed: RemovalObservation) -> None:
    if observed.member:
        assert next_step(observed) in {RemovalStep.LEAVE, RemovalStep.REMOVE, RemovalStep.WAIT}


@pytest.mark.parametrize("observed", ALL_STATES, ids=str)
def test_node_is_deleted_only_after_the_machine_is_gone(observed: RemovalObservation) -> None:
    if next_step(observed) in {RemovalStep.DELETE_NODE, RemovalStep.NOTHING}:
        assert observed.state in {RemovalState.MAINTENANCE, RemovalState.UNREACHABLE} and not observed.member


@pytest.mark.parametrize("observed", ALL_STATES, ids=str)
def test_steps_terminate_without_member_or_node(observed: RemovalObservation) -> None:
    effects = {
        RemovalStep.LEAVE: lambda now: RemovalObservation(RemovalState.SHUTTING_DOWN, member=False, node=now.node),
        RemovalStep.RESET: lambda now: RemovalObservation(RemovalState.SHUTTING_DOWN, now.member, now.node),
        RemovalStep.WAIT: lambda now: RemovalObservation(RemovalState.MAINTENANCE, now.member, now.node),
        RemovalStep.REMOVE: lambda now: RemovalObservation(now.state, member=False, node=now.node),
        RemovalStep.DELETE_NODE: lambda now: RemovalObservation(now.state, now.member, node=False),
    }
    for _ in range(len(RemovalStep)):
        if (step := next_step(observed)) is RemovalStep.NOTHING:
            break
        observed = effects[step](observed)
    assert next_step(observed) is RemovalStep.NOTHING and not observed.member and not observed.node
