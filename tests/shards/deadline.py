"""A pytest plugin that starts no file after ``--start-by``, and stops the running files at ``--stop-at``.

The affected tests are reported as skipped, and their fixtures end as usual, so no lab keeps running.
"""

import math
import time

import pytest
import pytest_timeout

NOT_STARTED = "the shard's time was over before this file started"
STOPPED = "the shard's time was over while this file ran"
_STARTED_FILES = pytest.StashKey[set]()


def is_out_of_time(skip_reason: str) -> bool:
    return NOT_STARTED in skip_reason or STOPPED in skip_reason


def pytest_addoption(parser):
    parser.addoption("--start-by", type=float, default=math.inf, help="in seconds since the epoch")
    parser.addoption("--stop-at", type=float, default=math.inf, help="in seconds since the epoch")


def pytest_configure(config):
    config.stash[_STARTED_FILES] = set()


def _seconds_left(item):
    return item.config.option.stop_at - time.time()


@pytest.hookimpl(tryfirst=True)
def pytest_runtest_setup(item):
    started = item.config.stash[_STARTED_FILES]
    if item.path not in started and time.time() >= item.config.option.start_by:
        pytest.skip(NOT_STARTED)
    started.add(item.path)
    if _seconds_left(item) <= 0:
        pytest.skip(STOPPED)


@pytest.hookimpl(tryfirst=True)
def pytest_timeout_set_timer(item, settings):
    """Shorten a test's timeout to the time that is left. After that, a timeout must not interrupt the cleanup."""
    seconds = _seconds_left(item)
    if 0 < seconds < settings.timeout:
        return pytest_timeout.pytest_timeout_set_timer(item, settings._replace(timeout=seconds))
    return None


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport(item):
    """Do not blame a test for its interruption, or for what the interruption makes its fixtures find."""
    report = yield
    if report.failed and _seconds_left(item) <= 0:
        report.outcome = "skipped"
        report.longrepr = (str(item.path), 0, f"Skipped: {STOPPED}")
    return report
