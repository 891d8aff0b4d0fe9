"""A pytest plugin that fails a test of ``make test`` if it asks for a tool other than Pulumi and etcd.

The test fails even if this machine already has the tool, because a fresh machine would build it for minutes.
"""

from functools import wraps

import pytest

from talos_stacks.engine import tools
from talos_stacks.simulator.tools import ETCD, ETCDUTL, kubernetes
from tests.oracle import library
from tests.tiers import tier_of

_ALLOWED = (tools.PULUMI, ETCD, ETCDUTL)
_USERS_CACHE = tools.cache_folder()
_running = []
"""The test that this process is running, if any."""


def _reject_in_fast_test(name):
    # The tests of downloads and builds have a cache of their own, and a fake Go.
    if _running and tier_of(_running[0]) == "fast" and tools.cache_folder() == _USERS_CACHE:
        pytest.fail(f'`make test` does not build {name}; mark this test with `pytest.mark.needs("{name}")`')


def _guard_tools(ensure_tool):
    @wraps(ensure_tool)
    def guarded(tool, *arguments, **keywords):
        if tool not in _ALLOWED:
            _reject_in_fast_test(tool.name)
        return ensure_tool(tool, *arguments, **keywords)

    return guarded


def _guard(function, name):
    @wraps(function)
    def guarded(*arguments, **keywords):
        _reject_in_fast_test(name)
        return function(*arguments, **keywords)

    return guarded


def pytest_configure():
    """Replace the functions before collection, because modules import them by name."""
    tools.ensure_tool = _guard_tools(tools.ensure_tool)
    kubernetes.ensure_programs = _guard(kubernetes.ensure_programs, "kubernetes")
    library.skip_reason = _guard(library.skip_reason, "talos-library")


@pytest.hookimpl(wrapper=True)
def pytest_runtest_protocol(item):
    _running.append(item)
    try:
        return (yield)
    finally:
        _running.clear()
