"""What a whole Talos upgrade asks of the cluster, and what it does while it waits."""

import asyncio
from dataclasses import replace

import pytest

from talos_stacks.lifecycle.node.lease_gate import LeaseGate
from tests.components.rollout.memory_updates import Commit, Stack
from tests.memory_cluster.calls import ALWAYS

pytestmark = pytest.mark.usefixtures("probe")  # It turns off the gates that inspect the hardware and the network.
CONTROL_PLANES = ("cp1", "cp2", "cp3")


@pytest.fixture
def deploy(stack, tmp_path_factory):
    """Deploy a cluster, and return the function that upgrades it."""

    def run(workers):
        stack.memory.max_calls = 50_000
        commit = Commit(nodes=(*CONTROL_PLANES, *(f"w{number + 1}" for number in range(workers))), at_once=5)
        deployed = Stack(stack.memory, commit.plan(tmp_path_factory.mktemp("patches")))
        return lambda: deployed.up(replace(commit, talos="v1.13.9").plan(tmp_path_factory.mktemp("patches")))

    return run


@pytest.mark.parametrize("workers", [3, pytest.param(18, marks=pytest.mark.slow)])
async def test_all_nodes_are_listed_a_fixed_number_of_times(stack, deploy, workers):
    memory, upgrade = stack.memory, deploy(workers)
    for number in range(workers):  # The drain of a single replica looks for another Node.
        memory.workloads.add(f"single{number}", replicas=1)
    assert (await upgrade()).is_success
    lists = [call for call in memory.calls if call.matches("list nodes")]
    limits = [call.query.get("limit") for call in lists]
    assert limits.count(None) == 6
    assert limits.count("20") <= workers and set(limits) == {None, "20"}


async def test_control_planes_are_put_in_order_during_the_pull_and_checked_after_it(stack, deploy):
    memory, upgrade = stack.memory, deploy(1)
    pulled = []
    memory.before("Pull", lambda: asyncio.sleep(30), times=4)
    memory.after("Pull", lambda: pulled.append(len(memory.calls)), times=ALWAYS)
    assert (await upgrade()).is_success
    cordon = next(number for number, call in enumerate(memory.calls) if call.name == "cordon")

    def checked(calls):
        return {call.server for call in calls if call.name == "Containers"}

    assert checked(memory.calls[: pulled[0]]) == set(CONTROL_PLANES)
    assert checked(memory.calls[pulled[3] : cordon]) == set(CONTROL_PLANES) - {memory.calls[cordon].target}


async def test_lease_renewals_count_from_the_start_of_the_update(stack, deploy, monkeypatch):
    memory, upgrade = stack.memory, deploy(1)
    starts, start = [], LeaseGate.__init__
    monkeypatch.setattr(LeaseGate, "__init__", lambda *args: starts.append(memory.clock.now) or start(*args))
    memory.before("list pods", lambda: asyncio.sleep(3))  # The first check of the drains is slow.
    assert (await upgrade()).is_success
    assert starts[0] < 3
