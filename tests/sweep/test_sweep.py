"""Whichever remote call fails, an operation and its repetition either have their effect or say that they have not."""

import pytest

from tests.sweep.judge import Baseline
from tests.sweep.table import BAD_CHANGES, OPERATIONS

ONE_IN = 400
ONE_IN_BAD_CHANGE = 10


def each_of(operations):
    return pytest.mark.parametrize("operation", operations, ids=lambda operation: operation.name)


@pytest.mark.slow
@each_of(OPERATIONS)
def test_sample_of_failed_calls_is_never_a_false_success(operation):
    """The sample has every fault of a call that changes a machine or etcd, and a fixed part of the other faults."""
    baseline = Baseline.of(operation)
    sample = [fault for fault in baseline.faults if fault.call.changes_machine or fault.is_in_sample(ONE_IN)]
    assert list(baseline.find_problems(sample)) == []


@pytest.mark.exhaustive
@each_of(OPERATIONS)
def test_failed_call_is_never_a_false_success(operation):
    baseline = Baseline.of(operation)
    assert list(baseline.find_problems(baseline.faults)) == []


@pytest.mark.slow
@each_of(BAD_CHANGES)
def test_bad_change_fails_again_and_its_remedy_finishes(operation):
    assert list(Baseline.of(operation).find_problems([])) == []


@pytest.mark.exhaustive
@each_of(BAD_CHANGES)
def test_failed_call_neither_hides_a_bad_change_nor_blocks_its_remedy(operation):
    baseline = Baseline.of(operation)
    sample = [fault for fault in baseline.faults if fault.is_in_sample(ONE_IN_BAD_CHANGE)]
    assert list(baseline.find_problems(sample)) == []


@pytest.mark.slow
def test_command_that_continues_a_reboot_leaves_no_node_cordoned():
    baseline = Baseline.of(next(operation for operation in OPERATIONS if operation.name == "reboot workers"))
    faults = [fault for fault in baseline.faults if fault.call.text == "uncordon w1"]
    assert faults and list(baseline.find_problems(faults)) == []
