"""Whichever remote call fails, an operation and its repetition either have their effect or say that they have not."""

import pytest

from talos_stacks.engine.plugin.resources import RESOURCES
from tests.cli.parsers import leaf_commands
from tests.search.memory.faults import Fault, Kind
from tests.search.memory.judge import Baseline
from tests.search.memory.source import NOT_REACHED, NOT_SWEPT, changing_functions
from tests.search.memory.table import BAD_CHANGES, OPERATIONS
from tests.search.seeds import scaled
from tests.search.stacks.commands import LEFT_OUT

pytestmark = pytest.mark.slow


def each_of(operations):
    return pytest.mark.parametrize("operation", operations, ids=lambda operation: operation.name)


@each_of(OPERATIONS)
def test_failed_change_is_never_a_false_success(operation):
    """The first call from each place that changes a machine or etcd is not sent, and then loses its answer."""
    baseline = Baseline.of(operation)
    calls = {call.site: call for call in reversed(baseline.calls) if call.changes_machine}
    faults = [Fault(call, kind) for call in calls.values() for kind in (Kind.NOT_SENT, Kind.ANSWER_LOST)]
    assert list(baseline.find_problems(faults)) == []


@each_of(BAD_CHANGES)
def test_bad_change_fails_again_and_its_remedy_finishes(operation):
    assert list(Baseline.of(operation).find_problems([])) == []


def test_command_that_continues_a_reboot_leaves_no_node_cordoned():
    baseline = Baseline.of(next(operation for operation in OPERATIONS if operation.name == "reboot workers"))
    faults = [fault for fault in baseline.faults if fault.call.text == "uncordon w1"]
    assert faults and list(baseline.find_problems(faults)) == []


def problems_with_drawn_faults(operation, dice, count):
    baseline = Baseline.of(operation)
    faults = baseline.faults
    return list(baseline.find_problems(dice.sample(faults, min(scaled(count), len(faults)))))


@pytest.mark.search
@each_of(OPERATIONS)
def test_failed_call_is_never_a_false_success(operation, dice):
    assert problems_with_drawn_faults(operation, dice, 35) == []


@pytest.mark.search
@each_of(BAD_CHANGES)
def test_failed_call_neither_hides_a_bad_change_nor_blocks_its_remedy(operation, dice):
    assert problems_with_drawn_faults(operation, dice, 4) == []


def test_every_command_and_resource_is_in_the_table_or_has_a_reason():
    names = leaf_commands().keys() | RESOURCES.keys()
    covered = {operation.covers for operation in OPERATIONS if operation.covers}
    excused = {name for group in (*NOT_SWEPT.values(), *LEFT_OUT.values()) for name in group}
    assert (names - covered - excused, (covered | excused) - names) == (set(), set())


def test_every_function_with_a_changing_call_is_reached_by_an_operation():
    calls = (call for operation in OPERATIONS for call in Baseline.of(operation).calls if call.is_change)
    reached = {f"{path}::{function.partition('.<locals>')[0]}" for call in calls for path, function, _ in call.site}
    assert set(changing_functions()) - reached == {name for group in NOT_REACHED.values() for name in group}
