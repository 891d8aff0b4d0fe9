"""A search plays many cases within one test, and each needs its own cluster and clock."""

import contextlib
import tempfile
from pathlib import Path

import pytest

from talos_stacks.clients.talos import address_map
from tests.memory_cluster.clock import VirtualClock


@contextlib.contextmanager
def empty_cluster(kind):
    """Yield a cluster in memory of this class, with the monkeypatch and the folder that last as long as it does."""
    with (
        tempfile.TemporaryDirectory() as folder,
        pytest.MonkeyPatch.context() as monkeypatch,
        VirtualClock().installed(monkeypatch) as clock,
    ):
        memory = kind(clock)
        memory.install(monkeypatch, Path(folder))
        try:
            yield memory, monkeypatch, Path(folder)
        finally:
            address_map.use({})
