"""Fixtures for the lifecycle tests."""

import pytest_asyncio

from tests.lifecycle.talos_upgrade.support import configure
from tests.simulator.machine.patches import install_field


@pytest_asyncio.fixture(loop_scope="module")
async def keep_install_field(cluster):
    """A function that gives a node ``machine.install`` for one test. Talos cannot stage an upgrade without it."""
    names = []

    async def keep(name, **settings):
        names.append(name)
        await configure(cluster, name, *install_field(**settings))

    yield keep
    for name in names:
        await configure(cluster, name)
