"""Whichever remote call fails, an operation either has its effect or says that it has not."""

import pytest

from tests.sweep.judge import Baseline
from tests.sweep.table import OPERATIONS

ONE_IN = 50
every_operation = pytest.mark.parametrize("operation", OPERATIONS, ids=lambda operation: operation.name)


def find_problems(baseline, faults):
    return [f"{fault}: {problem}" for fault in faults for problem in baseline.judge(fault)]


@pytest.mark.slow
@every_operation
def test_sample_of_failed_calls_is_never_a_false_success(operation):
    """The sample has every fault of a call that changes a machine or etcd, and a fixed part of the other faults."""
    baseline = Baseline.of(operation)
    sample = [fault for fault in baseline.faults if fault.call.changes_machine or fault.is_in_sample(ONE_IN)]
    assert find_problems(baseline, sample) == []


@pytest.mark.exhaustive
@every_operation
def test_failed_call_is_never_a_false_success(operation):
    baseline = Baseline.of(operation)
    assert find_problems(baseline, baseline.faults) == []
