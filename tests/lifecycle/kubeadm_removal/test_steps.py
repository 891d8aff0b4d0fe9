"""The next step of a machine of kubeadm's that goes."""

import pytest

from talos_stacks.lifecycle.kubeadm_removal.steps import Seen, Step, next_step


@pytest.mark.parametrize(
    ("seen", "step"),
    [
        (Seen(on=True, member=True, voters=4, node=True), Step.SWITCH_OFF),
        (Seen(on=True, member=True, voters=3, node=True), Step.SWITCH_OFF),
        (Seen(on=True, member=True, voters=2, node=True), Step.LEAVE),
        (Seen(on=True, member=False, voters=0, node=True), Step.SWITCH_OFF),
        (Seen(on=True, member=False, voters=0, node=False), Step.SWITCH_OFF),
        (Seen(on=False, member=True, voters=4, node=True), Step.REMOVE),
        (Seen(on=False, member=False, voters=0, node=True), Step.DELETE_NODE),
        (Seen(on=False, member=False, voters=0, node=False), Step.NOTHING),
    ],
)
def test_a_control_plane_is_switched_off_before_it_leaves_etcd_unless_that_would_stop_it(
    seen: Seen, step: Step
) -> None:
    assert next_step(seen) is step
