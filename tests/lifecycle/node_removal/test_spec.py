"""The inputs that the Membership resource accepts, and those that replace it, which resets the machine."""

import pytest

from talos_stacks.engine.plugin.resources.nodes import MembershipResource
from talos_stacks.lifecycle.inputs import UNKNOWN
from talos_stacks.lifecycle.node_removal.spec import Membership

SETTINGS = {"timeout": 20, "drainTimeout": 5, "goOnUndrained": False, "systemLabelsToWipe": [], "reboot": True}
STATE = {"node": "w1", "address": "192.0.2.1", "machineType": "worker", "controlPlanes": [], **SETTINGS}
MOVE = {"address": "192.0.2.2", "movedFrom": "192.0.2.1"}


@pytest.mark.parametrize(("labels", "is_valid"), [([], True), (["STATE"], True), (UNKNOWN, True), (["META"], False)])
def test_reset_must_wipe_the_machine_config(labels, is_valid):
    failures = MembershipResource().failures(STATE | {"systemLabelsToWipe": labels})
    assert [name for name, _ in failures] == ([] if is_valid else ["systemLabelsToWipe"])


@pytest.mark.parametrize(
    ("refreshed", "changed", "reasons"),
    [
        ({"stage": "maintenance"}, {}, ["stage"]),
        ({"etcd": "removed"}, {}, ["etcd"]),
        ({}, {"newMachine": True}, ["newMachine"]),
        ({}, {"address": "192.0.2.2"}, ["address"]),
        ({}, {"machineType": "controlplane", **MOVE}, ["machineType"]),
    ],
)
def test_ended_membership_or_other_machine_is_removed_before_it_joins(refreshed, changed, reasons):
    diff = MembershipResource().diff(STATE | refreshed, STATE | changed)
    assert diff.replaces == reasons
    assert diff.delete_before_replace


@pytest.mark.parametrize("changed", [{}, {"timeout": 60}, {"address": UNKNOWN}, {"movedFrom": "192.0.2.9"}])
def test_same_machine_has_no_change(changed):
    assert not MembershipResource().diff(STATE, STATE | changed).changes


def test_settings_that_override_the_state_name_no_machine():
    assert Membership.of(STATE).removal_settings == SETTINGS
