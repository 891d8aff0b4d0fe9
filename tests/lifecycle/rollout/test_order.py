"""The groups and batches of a rollout, and that the scheduler keeps to them."""

import asyncio
from unittest.mock import AsyncMock

import pytest

from talos_stacks.core.errors import OperationError
from talos_stacks.lifecycle.health.polling import WaitOptions
from talos_stacks.lifecycle.rollout import scheduler as scheduler_module
from talos_stacks.lifecycle.rollout.health import HealthSurvey
from talos_stacks.lifecycle.rollout.operation import NodeOperation
from talos_stacks.lifecycle.rollout.order import RolloutOrder, by_zone
from talos_stacks.lifecycle.rollout.runner import NodeRunner
from talos_stacks.lifecycle.rollout.scheduler import NodeChange, RolloutScheduler, RolloutStopped
from tests.components.rollout.support import FakeProbe, lab_topology, settle, zoned_topology

WORKERS = ("b1", "a1", "b2", "db1", "a2", "b3", "db2")
UPGRADE = NodeChange("upgrade")


def batches(topology, names=WORKERS):
    return [" ".join(batch.nodes) + "*" * batch.soak for batch in RolloutOrder.of(topology).batches(names)]


@pytest.mark.parametrize(
    ("rollout", "role", "expected"),
    [
        ({}, {}, "b1|b2|db1|b3|db2|a1|a2"),
        ({"workersAtOnce": 3}, {}, "b1 b2 db1|b3 db2|a1 a2"),
        ({"workersAtOnce": "100%"}, {}, "b1 b2 db1 b3 db2|a1 a2"),
        ({"workersAtOnce": "42%"}, {}, "b1 b2|db1 b3|db2|a1 a2"),
        ({"workersAtOnce": "1%"}, {}, "b1|b2|db1|b3|db2|a1|a2"),
        ({"workersAtOnce": 3}, {"workersAtOnce": 1}, "b1 b2 b3|db1|db2|a1 a2"),
        ({"workersAtOnce": "50%"}, {"workersAtOnce": "100%"}, "b1 b2|b3|db1 db2|a1 a2"),
        ({"workersAtOnce": 3, "soak": 1}, {}, "b1*|b2|db1*|b3 db2|a1 a2"),
    ],
)
def test_batches_stay_in_one_zone_and_within_their_limit(rollout, role, expected):
    assert batches(zoned_topology(WORKERS, role, **rollout)) == expected.split("|")


def test_batches_have_only_the_nodes_that_change_and_start_with_control_planes():
    names = ("a2", "b3", "b1", "lab-controlplane-03", "lab-controlplane-02")
    expected = ["lab-controlplane-02", "lab-controlplane-03", "b1 b3", "a2"]
    assert batches(zoned_topology(WORKERS, workersAtOnce=2), names) == expected


def test_built_in_role_overrides_the_limit():
    topology = lab_topology(roles={"worker": {"workersAtOnce": "100%"}})
    assert batches(topology, [node.name for node in topology.workers]) == ["lab-worker-01 lab-worker-02"]
    assert [role.name for role in topology.known_roles] == ["controlplane", "system", "worker"]


def test_retirements_and_rotations_go_zone_by_zone():
    topology = zoned_topology(("b1", "a1", "b2", "a2"))
    nodes = map(topology.node, ("a1", "b1", "lab-controlplane-03", "a2", "b2"))
    assert by_zone(topology, nodes) == ["lab-controlplane-03", "b1", "b2", "a1", "a2"]


class FakeSoak:
    """Records each soak, and fails those of the nodes in ``failing``."""

    def __init__(self, log, unfinished=(), failing=()):
        self._log, self.unfinished, self._failing = log, set(unfinished), failing

    async def find_unfinished(self, _):
        return set(self.unfinished)

    async def begin(self, node):
        self.unfinished.add(node.name)

    async def watch(self, node):
        self._log.append(f"{node.name}*")
        if node.name in self._failing:
            raise OperationError(f"{node.name} failed its soak")
        self.unfinished.discard(node.name)


class Run:
    """Changes nodes through a scheduler. ``log`` has the nodes that were down together, and the soaks."""

    def __init__(self, role=None, *, unfinished=(), failing=(), **rollout):
        self.log, self.probe, self.topology = [], FakeProbe(), zoned_topology(WORKERS, role, **rollout)
        self.probe.recovered.set()
        self.soak = FakeSoak(self.log, unfinished, failing) if rollout.get("soak") else None
        survey = HealthSurvey(self.probe, self.topology.nodes)
        scheduler = RolloutScheduler(self.topology, self.probe, survey, self.soak)
        self.runner = NodeRunner(
            self.topology, (), AsyncMock(), WaitOptions(), probe=self.probe, scheduler=scheduler, effects=AsyncMock()
        )

    async def change(self, names, change=UPGRADE):
        down, is_back = [], {name: asyncio.Event() for name in names}

        async def change_node(node):
            operation = NodeOperation(node, change=change)
            await self.runner.begin(operation)
            down.append(node.name)
            await is_back[node.name].wait()
            await self.runner.finish(operation)

        results = asyncio.gather(*(change_node(self.topology.node(name)) for name in names), return_exceptions=True)
        async with asyncio.timeout(60):
            while not results.done():
                await settle()
                if down:
                    self.log.append(" ".join(sorted(down)))
                while down:
                    is_back[down.pop()].set()
        return [type(result) for result in results.result() if result]


@pytest.mark.parametrize("role", [{}, {"workersAtOnce": 1}])
@pytest.mark.parametrize("rollout", [{}, {"workersAtOnce": 2}, {"workersAtOnce": "100%", "soak": 1}])
async def test_scheduler_follows_the_batches(role, rollout):
    run = Run(role, **rollout)
    assert await run.change(WORKERS) == []
    expected = [
        line
        for batch in RolloutOrder.of(run.topology).batches(WORKERS)
        for line in (" ".join(sorted(batch.nodes)), *[f"{batch.nodes[0]}*"] * batch.soak)
    ]
    assert run.log == expected


async def test_node_that_arrives_early_lets_the_earlier_ones_of_its_zone_pass():
    async def wait_until_done(name):
        if name != "b2":  # which has no change
            await asyncio.Event().wait()

    run = Run()
    await run.change(["db1", "b1"], NodeChange("upgrade", wait_until_done))
    assert run.log == ["b1", "db1"]


async def test_unhealthy_worker_goes_first_but_not_along_with_another_zone():
    run = Run(workersAtOnce=2)
    run.probe.unhealthy.add("a2")
    await run.change(["b1", "b2", "a1", "a2"])
    assert run.log == ["a2", "b1 b2", "a1"]


async def test_failed_soak_stops_the_rollout_and_stays_unfinished():
    run = Run(workersAtOnce=2, soak=1, failing=["b1"])
    assert await run.change(["b1", "b2", "a1"]) == [OperationError, RolloutStopped, RolloutStopped]
    assert run.log == ["b1", "b1*"] and run.soak.unfinished == {"b1"}


@pytest.mark.parametrize(
    ("failing", "log"), [([], ["b1*", "b2", "b2*", "b3"]), (["b1"], ["b1*"])], ids=["passes", "fails"]
)
async def test_unfinished_soak_is_repeated_before_another_node_changes(failing, log, monkeypatch):
    monkeypatch.setattr(scheduler_module, "HEAD_START", 0)
    run = Run(soak=1, unfinished=["b1"], failing=failing)
    await run.change(["b2", "b3"])
    assert run.log == log


async def test_node_with_an_unfinished_soak_gets_its_fix_first():
    run = Run(soak=1, unfinished=["a1"])
    await run.change(["lab-controlplane-01"])
    await run.change(["b1", "a1"])
    assert run.log == ["lab-controlplane-01", "lab-controlplane-01*", "a1", "a1*", "b1"]


async def test_each_kind_of_change_is_soaked_unless_it_is_harmless():
    run = Run(soak=1)
    for kind in ("", "upgrade", "upgrade", "config"):
        await run.change(["b1"], NodeChange(kind))
    assert run.log == ["b1", "b1", "b1*", "b1", "b1", "b1*"]


@pytest.mark.parametrize("workers", [("a1", "b1", "a2", "b2"), ("db1", "b1", "db2"), ("a1", "b1", "b2")])
def test_holding_the_first_worker_of_a_group_keeps_the_order(workers) -> None:
    topology = zoned_topology(workers, {"workersAtOnce": 2}, soak=60)
    held = topology.with_each_node(lambda node: node.model_copy(update={"hold": node.name == workers[0]}))
    expected = list(RolloutOrder.of(topology).batches(workers[1:]))
    assert list(RolloutOrder.of(held).batches(workers[1:])) == expected
    assert list(RolloutOrder.of(held.without_held_nodes()).batches(workers[1:])) == expected


async def test_change_that_can_cut_a_node_off_takes_one_worker_at_a_time():
    run = Run(workersAtOnce=3)
    await run.change(("b1", "b2", "b3"), NodeChange("machine", is_exclusive=True))
    assert run.log == ["b1", "b2", "b3"]
