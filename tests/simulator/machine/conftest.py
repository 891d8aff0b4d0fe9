"""Fixtures for the tests of simulated machines."""

from collections.abc import AsyncIterator
from pathlib import Path

import pytest_asyncio

from tests.simulator.machine.lab import Lab, running


@pytest_asyncio.fixture
async def lab(tmp_path: Path) -> AsyncIterator[Lab]:
    """A fresh lab without etcd."""
    async for lab in running(tmp_path):
        yield lab
