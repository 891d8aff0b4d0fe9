"""A pytest plugin that turns asyncio's "exception was never retrieved" into a warning, which fails the run.

asyncio only logs such an exception, and pytest discards the log of a passing test. Integration tests cut power
and connections at any moment, so there it depends on timing: it is counted in the summary and kept in the JUnit report.
"""

import gc
import logging
import warnings
from collections import deque

import pytest

from tests.tiers import tier_of

_PROPERTY = "unretrieved"


class UnretrievedExceptionWarning(UserWarning):
    """A task or future ended with an exception that nobody read."""


class _Collector(logging.Handler):
    """Keeps the records for later, because the garbage collector emits them in the middle of unrelated code."""

    def __init__(self):
        super().__init__()
        self.records = deque()

    def emit(self, record):
        if "exception was never retrieved" in str(record.msg):
            self.records.append(record)


_COLLECTOR = _Collector()


def pytest_configure():
    logging.getLogger("asyncio").addHandler(_COLLECTOR)


@pytest.hookimpl(wrapper=True)
def pytest_runtest_teardown(item):
    try:
        return (yield)
    finally:
        while _COLLECTOR.records:
            _report(item, _COLLECTOR.format(_COLLECTOR.records.popleft()))


def _report(item, message):
    if tier_of(item) == "fast":
        warnings.warn(f"in this test or an earlier one: {message}", UnretrievedExceptionWarning, stacklevel=1)
    else:
        item.user_properties.append((_PROPERTY, message))


def pytest_terminal_summary(terminalreporter):
    teardowns = [report for report in terminalreporter.getreports("") if report.when == "teardown"]
    names = [name for report in teardowns for name, _ in report.user_properties]
    if count := names.count(_PROPERTY):
        message = f'==> WARNING: {count} exceptions were never retrieved; see "{_PROPERTY}" in the JUnit report'
        terminalreporter.write_line(message, yellow=True)


@pytest.fixture(scope="session", autouse=True)
def collect_garbage():
    """Finalize what the tests left in reference cycles, while a warning about it still counts."""
    yield
    gc.collect()
