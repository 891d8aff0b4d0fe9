"""A pytest plugin with the fixtures. It imports the clients only for a test that uses one."""

import pytest


@pytest.fixture
def virtual_clock(monkeypatch):
    from tests.memory_cluster.clock import VirtualClock

    with VirtualClock().installed(monkeypatch) as clock:
        yield clock


@pytest.fixture
def empty_memory(virtual_clock, monkeypatch, tmp_path_factory):
    """A cluster in memory, without machines."""
    from tests.memory_cluster.cluster import MemoryCluster

    cluster = MemoryCluster(virtual_clock)
    cluster.install(monkeypatch, tmp_path_factory.mktemp("locks"))
    yield cluster
    assert cluster.problems == []


@pytest.fixture
def memory(empty_memory):
    """A healthy cluster in memory: cp1, cp2, cp3, w1 and w2."""
    return empty_memory.populate()
