"""A node that has lost its machine rejoins first. All late dependencies of an update run here, as Pulumi runs them."""

import asyncio
from types import SimpleNamespace
from unittest.mock import AsyncMock

import pulumi
import pytest
from talos_stacks.components.rollout.context import NodeRegistry, Planner
from talos_stacks.components.rollout.dependencies import MachineOrder, NodeOrder

from tests.components.changes.support import change_of, lab_plan, unchanged, versions, without
from tests.components.rollout.support import CONTROL_PLANES, WORKERS, settle
from tests.versions import NEXT_KUBERNETES_PATCH, NEXT_TALOS_PATCH, PREVIOUS_KUBERNETES

pytestmark = pytest.mark.slow

PATCH_RELEASES = versions(talos=NEXT_TALOS_PATCH, kubernetes=NEXT_KUBERNETES_PATCH)
KUBERNETES = ("kubernetes", "")
CONTROL_PLANE, WORKER = CONTROL_PLANES[2], WORKERS[1]


class Resource:
    """A resource whose step ends when its event is set."""

    def __init__(self):
        self.done = asyncio.Event()
        self.urn = self.id = SimpleNamespace(future=self.done.wait)


async def run_update(probe, change, rebuilt=(), replaced=(), slow=None):
    """Return the steps in their order. Like its gate, a control plane's reboot waits until etcd can do without it."""
    topology, replaced = change.topology, {*rebuilt, *replaced}
    names = [node.name for node in topology.nodes]
    machines, memberships, releases, applies = ({name: Resource() for name in names} for _ in range(4))
    registry = NodeRegistry(
        {name: SimpleNamespace(resources=[machine]) for name, machine in machines.items()},
        {node.name: pulumi.Output.from_input(change.render_text(node)) for node in topology.nodes},
        memberships,
        releases,
        applies,
        Resource(),
    )
    probe.unconfigured |= set(rebuilt)
    probe.wait_until_ready = AsyncMock()
    rollout = AsyncMock(probe=probe, etcd_exists=probe.etcd_exists, registry=registry, growing={})
    rollout.goes_first.side_effect = lambda node: node.name in probe.unhealthy | probe.unconfigured
    rollout.planner = Planner(topology, change.state, registry, replaced)
    order = NodeOrder(change.plan, rollout, change.state, replaced, rebuilt)
    machine_order = MachineOrder(topology, rollout, change.state.nodes, order)
    steps = []
    new = set(CONTROL_PLANES) - change.state.nodes.keys()

    async def take(step, resource, depends_on):
        for dependency in await pulumi.Output.from_input(depends_on).future():
            await dependency.done.wait()
        kind, name = step
        if kind in ("machine", "release") and name in set(CONTROL_PLANES) - new - replaced - probe.unhealthy:
            for other in new:  # The quorum check needs three voters.
                await applies[other].done.wait()
            for other in replaced.intersection(CONTROL_PLANES):
                if other in rebuilt or machines[other].done.is_set():
                    await applies[other].done.wait()
        for _ in range(20 if name == slow else 1):
            await settle()
        steps.append(step)
        resource.done.set()

    tasks = [take(KUBERNETES, registry.kubernetes, order.kubernetes_dependencies())]
    for node in topology.nodes:
        name = node.name
        tasks += [
            take(("machine", name), machines[name], machine_order.machine_dependencies(node)),
            take(("membership", name), memberships[name], order.membership_dependencies(node, machines[name])),
            take(("release", name), releases[name], order.release_dependencies(node, memberships[name])),
            take(("config", name), applies[name], order.apply_dependencies(node, releases[name])),
        ]
    await asyncio.wait_for(asyncio.gather(*tasks), 60)
    return steps


@pytest.mark.parametrize("edit", [unchanged, PATCH_RELEASES], ids=["machines only", "upgrades"])
@pytest.mark.parametrize("rebuilt", [[CONTROL_PLANE], [WORKER], [CONTROL_PLANE, WORKER]])
async def test_rebuilt_nodes_join_before_any_other_node_takes_a_step(probe, edit, rebuilt):
    steps = await run_update(probe, change_of(edit), rebuilt, slow=rebuilt[0])
    first = steps[: 4 * len(rebuilt)]
    assert {name for _, name in first} == set(rebuilt)
    assert [name for kind, name in first if kind == "config"] == rebuilt


async def test_kubernetes_upgrade_waits_until_the_rebuilt_node_is_ready(probe):
    change = change_of(PATCH_RELEASES)
    await run_update(probe, change, [CONTROL_PLANE])
    probe.wait_until_ready.assert_awaited_once_with(change.topology.node(CONTROL_PLANE))


async def test_new_node_joins_after_the_rebuilt_one(probe):
    change = change_of(deployed=lab_plan(lambda cluster: cluster["nodes"].pop(1)))
    steps = await run_update(probe, change, [CONTROL_PLANE], slow=CONTROL_PLANE)
    assert steps.index(("config", CONTROL_PLANE)) < steps.index(("membership", CONTROL_PLANES[1]))


async def test_control_plane_joins_once_every_dead_member_has_left(probe):
    steps = await run_update(probe, change_of(), CONTROL_PLANES[1:], slow=CONTROL_PLANE)
    assert steps.index(("membership", CONTROL_PLANE)) < steps.index(("config", CONTROL_PLANES[1]))


async def test_healthy_control_plane_rejoins_before_the_upgrades_that_need_its_vote(probe):
    steps = await run_update(probe, change_of(PATCH_RELEASES), replaced=[CONTROL_PLANE], slow=CONTROL_PLANES[0])
    assert steps.index(("config", CONTROL_PLANE)) < steps.index(KUBERNETES)


async def test_unhealthy_control_plane_does_not_wait_for_a_rebuild_that_needs_it(probe):
    probe.unhealthy.add(CONTROL_PLANES[0])
    steps = await run_update(probe, change_of(), [WORKER])
    assert steps.index(("config", CONTROL_PLANES[0])) < steps.index(("config", WORKER))


@pytest.mark.parametrize("needs_upgrade", [True, False])
async def test_worker_joins_after_the_control_planes_have_its_minor_version_and_endpoint(probe, needs_upgrade):
    change = change_of(lambda cluster: cluster.update(endpoint="https://api.example.net:6443"))
    if needs_upgrade:
        change = change_of(deployed=lab_plan(versions(kubernetes=PREVIOUS_KUBERNETES)))
    steps = await run_update(probe, change, [WORKER])
    assert max(steps.index(("config", name)) for name in CONTROL_PLANES) < steps.index(("config", WORKER))


@pytest.mark.parametrize("new", [CONTROL_PLANES[1:], CONTROL_PLANES[2:]], ids=["from one", "from two"])
async def test_new_control_planes_join_before_the_reboots_that_need_their_votes(probe, new):
    steps = await run_update(probe, change_of(PATCH_RELEASES, deployed=lab_plan(without(*new))))
    last_join = max(steps.index(("config", name)) for name in new)
    assert last_join < steps.index(("machine", CONTROL_PLANES[0])) < steps.index(KUBERNETES)
