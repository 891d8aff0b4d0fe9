"""Whole updates leave a held node alone, even a dead one, and it catches up once its hold ends."""

from dataclasses import replace

from talos_stacks.engine.status.collect import ClusterObservation
from talos_stacks.engine.status.desired import DesiredState
from talos_stacks.engine.status.evaluate import _held_notes
from talos_stacks.lifecycle.health.cluster import NodeReport
from tests.components.rollout.memory_updates import Commit
from tests.memory_cluster.machine import VERSION

NEWER = Commit(talos="v1.13.9", site="south")


def outages(memory):
    """Return the drains and the reboots of each node."""
    return {name: (memory.changes.count(f"cordon {name}"), memory[name].boots - 1) for name in memory.machines}


async def test_held_worker_misses_an_upgrade_and_a_config_and_then_takes_both_in_one_outage(deploy, plan):
    stack = deploy(Commit())
    memory, held = stack.memory, plan(NEWER, held=("w1",))
    before = memory["w1"].config
    memory["w1"].power_off()
    assert (await stack.up(held)).is_success
    assert outages(memory) == {"cp1": (1, 1), "w1": (0, 0), "w2": (1, 1)}
    assert (memory["w1"].version, memory["w1"].config) == (VERSION, before)

    finals = {node.name: held.final_config(node).text for node in held.topology.nodes}
    observed = ClusterObservation({"w1": NodeReport("no connection")}, None, {})
    assert list(_held_notes(DesiredState(held.topology, stack.state, finals), observed)) == [
        "w1 is held; when the hold ends, `up` will install v1.13.9 and update its machine config"
    ]

    memory["w1"].boot()
    outcome = await stack.up(plan(NEWER))
    assert outcome.is_success and set(outcome.plan.steps) == {"w1"}
    assert outages(memory) == {"cp1": (1, 1), "w1": (1, 2), "w2": (1, 1)}
    assert memory["w1"].version == NEWER.talos and "south" in memory["w1"].config


async def test_dead_control_plane_can_be_held_and_still_counts_for_quorum(deploy, plan):
    start = Commit(nodes=("cp1", "cp2", "cp3", "w1"), timeout=5)
    stack = deploy(start)
    memory = stack.memory
    memory["cp1"].power_off()
    live = replace(start, held=("cp1",), patches=(("all", "machine: {sysctls: {vm.swappiness: '10'}}"),))
    assert (await stack.up(plan(live))).is_success
    assert [name for name, machine in memory.machines.items() if "swappiness" not in machine.config] == ["cp1"]

    outcome = await stack.up(plan(live, site="south"))
    assert not outcome.is_success and "cp1" in outcome.summary
    assert set(outages(memory).values()) == {(0, 0)}
