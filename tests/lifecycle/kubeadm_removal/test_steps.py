"""The step table for removing a kubeadm machine."""

import pytest

from talos_stacks.lifecycle.kubeadm_removal.run import KubeadmObservation, KubeadmRemovalStep, next_step


@pytest.mark.parametrize(
    ("observed", "step"),
    [
        (KubeadmObservation(on=True, member=True, voters=4, node=True), KubeadmRemovalStep.POWER_OFF),
        (KubeadmObservation(on=True, member=True, voters=3, node=True), KubeadmRemovalStep.POWER_OFF),
        (KubeadmObservation(on=True, member=True, voters=2, node=True), KubeadmRemovalStep.LEAVE),
        (KubeadmObservation(on=True, member=False, voters=0, node=True), KubeadmRemovalStep.POWER_OFF),
        (KubeadmObservation(on=True, member=False, voters=0, node=False), KubeadmRemovalStep.POWER_OFF),
        (KubeadmObservation(on=False, member=True, voters=2, node=True), KubeadmRemovalStep.REMOVE),
        (KubeadmObservation(on=False, member=True, voters=4, node=True), KubeadmRemovalStep.REMOVE),
        (KubeadmObservation(on=False, member=False, voters=0, node=True), KubeadmRemovalStep.DELETE_NODE),
        (KubeadmObservation(on=False, member=False, voters=0, node=False), KubeadmRemovalStep.NOTHING),
    ],
)
def test_power_off_precedes_leaving_etcd_unless_quorum_is_lost(
    observed: KubeadmObservation, step: KubeadmRemovalStep
) -> None:
    assert next_step(observed) is step
