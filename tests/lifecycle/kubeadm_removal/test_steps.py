"""The step table for removing a kubeadm machine."""

import pytest

from talos_stacks.lifecycle.kubeadm_removal.steps import Seen, Step, next_step


@pytest.mark.parametrize(
    ("observed", "step"),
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
def test_power_off_precedes_leaving_etcd_unless_quorum_is_lost(observed: Seen, step: Step) -> None:
    assert next_step(observed) is step
