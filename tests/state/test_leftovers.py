"""What an interrupted replacement leaves in the state."""

import pytest

from talos_stacks.core import tokens
from talos_stacks.state import StateIndex
from talos_stacks.state.deployed import DeployedState
from talos_stacks.state.leftovers import Leftovers
from tests.state.replacement import UNFINISHED, apply, entry, membership, release, vm

DELETED = {"pendingReplacement": True}
OWN_APPLY = entry(tokens.CONFIGURATION_APPLY)


@pytest.mark.parametrize(
    ("before", "after", "is_invalid"),
    [
        pytest.param(
            [UNFINISHED, vm(10), membership(11), release(3), apply(4)],
            [UNFINISHED, vm(10), membership(11), release(3, **DELETED), apply(4, **DELETED)],
            False,
            id="before the Release is registered",
        ),
        pytest.param(
            [vm(10), membership(11), release(12), release(3, delete=True), apply(4)],
            [vm(10), membership(11), release(12), apply(4, **DELETED)],
            False,
            id="old Release beside the new one",
        ),
        pytest.param(
            [membership(11), release(12), apply(13), release(3, delete=True), apply(4, delete=True)],
            [membership(11), release(12), apply(13)],
            False,
            id="after the config",
        ),
        pytest.param(
            [membership(21), release(22), release(12), apply(4, **DELETED)],
            [membership(21), release(22), apply(4, **DELETED)],
            True,
            id="two current Releases",
        ),
        pytest.param(
            [membership(11), membership(2), release(3), apply(4)],
            [membership(11), release(3, **DELETED), apply(4, **DELETED)],
            True,
            id="two current Memberships",
        ),
    ],
)
def test_repair_drops_duplicates_and_marks_the_entries_of_the_old_machine(before, after, is_invalid):
    leftovers = Leftovers({"resources": before})
    assert (leftovers.nodes, leftovers.is_state_invalid) == (["w-1"], is_invalid)
    assert leftovers.repaired()["resources"] == after
    assert not Leftovers(leftovers.repaired())


@pytest.mark.parametrize(
    "resources",
    [
        pytest.param([UNFINISHED, vm(1), membership(2), release(3), apply(4)], id="no replacement"),
        pytest.param([UNFINISHED, vm(1), apply(4), membership(30), release(31)], id="Membership of a later release"),
        pytest.param([UNFINISHED, vm(10), membership(2), release(3), apply(4)], id="adopted VM"),
        pytest.param([UNFINISHED, vm(10), membership(2, **DELETED), release(3), apply(4)], id="Pulumi resumes it"),
        pytest.param([vm(10), membership(11), release(3), apply(4)], id="finished update"),
        pytest.param([UNFINISHED, vm(None), membership(None), apply(None)], id="no times"),
        pytest.param([membership(11), membership(2, delete=True), vm(10), vm(1, delete=True)], id="still to delete"),
        pytest.param([OWN_APPLY, OWN_APPLY | {"delete": True}], id="resource of a user's program"),
    ],
)
def test_other_states_are_left_alone(resources):
    assert not Leftovers({"resources": resources})


@pytest.mark.parametrize(("minute", "has_left"), [(2, False), (11, True)])
def test_node_with_a_new_membership_is_still_being_replaced_until_it_has_its_config(minute, has_left):
    cluster = DeployedState.of(StateIndex([membership(minute), apply(4, **DELETED)]))
    assert cluster.replaced_nodes == cluster.rejoining_nodes == ({"w-1"} if has_left else set())


def test_duplicate_of_one_node_outdates_nothing_of_another():
    other = [membership(30, name="w-2"), apply(4, name="w-2")]
    leftovers = Leftovers({"resources": [membership(11), release(12), release(3, delete=True), *other]})
    assert leftovers.nodes == ["w-1"] and leftovers.repaired()["resources"][-2:] == other
