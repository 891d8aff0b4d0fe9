"""A pytest plugin: in CI, a test that proves a guarantee fails instead of skipping, for example for a missing tool."""

import re

import pytest

from tests.ci import IS_CI
from tests.guarantees import EVERY_RUN


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport(item):
    report = yield
    if report.skipped and IS_CI and re.split(r"[\[@]", item.nodeid)[0] in EVERY_RUN:
        report.outcome = "failed"
        report.longrepr = f"tests/guarantees.yaml cites this test, so CI must not skip it: {report.longrepr}"
    return report
