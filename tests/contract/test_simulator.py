"""The simulator, in each recorded state and for each recorded role, answers as real Talos did."""

import asyncio
from contextlib import asynccontextmanager

import pytest
import pytest_asyncio

from tests.contract.differences import DIFFERENCES
from tests.contract.mismatches import assert_answers_as_recorded, assert_differences_occur
from tests.contract.phases import recorded_phases
from tests.contract.recordings import STATES, find
from tests.contract.walk import Walk
from tests.simulator.machine.lab import etcd, running

pytestmark = pytest.mark.slow


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def simulated(tmp_path_factory):
    """The simulator's counterpart of each recording, by name. One cluster serves all recordings of a version."""
    counterparts = {}

    async def simulate(folder):
        async with asynccontextmanager(running)(tmp_path_factory.mktemp(folder), etcd()) as lab:
            walk = Walk(lab, folder)
            await walk.run()
            counterparts.update(walk.recordings | walk.timelines)

    async with asyncio.TaskGroup() as walks:  # They mostly wait for etcd.
        for folder in {name.partition("/")[0] for name in STATES}:
            walks.create_task(simulate(folder))
    return counterparts


@pytest.mark.parametrize("name", STATES)
def test_simulator_answers_as_recorded(name, simulated):
    assert_answers_as_recorded([name], simulated, DIFFERENCES)


def test_every_listed_difference_still_occurs(simulated):
    assert_differences_occur(STATES, simulated, DIFFERENCES)


@pytest.mark.parametrize("name", [*find("timeline-reboot"), *find("timeline-reset-graceful")])
def test_simulator_goes_through_the_recorded_phases(name, simulated):
    assert simulated[name] == recorded_phases(name)
