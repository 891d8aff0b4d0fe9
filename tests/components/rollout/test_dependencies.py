"""When late dependencies let Pulumi register the resources of a worker."""

import asyncio
from dataclasses import replace
from types import SimpleNamespace
from unittest.mock import AsyncMock

import pulumi
import pytest
from pulumi.runtime import rpc
from talos_stacks.components.nodes.base import ReplacementRejected
from talos_stacks.components.rollout import dependencies
from talos_stacks.components.rollout.context import NodeRegistry, Planner
from talos_stacks.components.rollout.dependencies import MachineOrder, NodeOrder, RebuildOrder

from talos_stacks.machineconfig.plan import unchecked_plan
from talos_stacks.state.deployed import AppliedConfig, DeployedState, InstalledTalos
from tests.components.mocked import requests
from tests.components.rollout.support import CONTROL_PLANES, lab_topology, settle, zoned_topology
from tests.e2e.support.rehearsal import CHECKOUT
from tests.e2e.support.small import small_cluster


def fake_rollout(probe, **registry):
    async def goes_first(node):
        return node.name in probe.unhealthy | probe.unconfigured

    return AsyncMock(
        probe=probe, etcd_exists=probe.etcd_exists, goes_first=goes_first, registry=NodeRegistry(**registry)
    )


def node_order(plan, rollout, state, replaced=()):
    state = replace(state, nodes=state.nodes or dict.fromkeys(state.releases, AppliedConfig("", "", "")))
    rollout.planner = Planner(plan.topology, state, rollout.registry, replaced)
    return NodeOrder(plan, rollout, state, replaced)


def resource(done: asyncio.Event):
    """Return a resource whose step ends when the event is set."""
    return SimpleNamespace(urn=SimpleNamespace(future=done.wait))


def resolve(depends_on) -> asyncio.Future:
    return asyncio.ensure_future(pulumi.Output.from_input(depends_on).future())


def with_workers(*names):
    """Return the lab's topology with additional workers, and those workers."""
    topology = lab_topology()
    workers = [topology.workers[0].model_copy(update={"name": name}) for name in names]
    return topology.model_copy(update={"nodes": (*topology.nodes, *workers)}), workers


def order_machines(probe, unhealthy_is_done: asyncio.Event) -> list[asyncio.Future]:
    """Return when the machines of a healthy, an unhealthy and a new worker can be registered."""
    topology, workers = with_workers("healthy", "unhealthy", "new")
    probe.unhealthy.add("unhealthy")
    rollout = fake_rollout(probe, machines={"unhealthy": SimpleNamespace(resources=[resource(unhealthy_is_done)])})
    order = MachineOrder(topology, rollout, {"healthy", "unhealthy"})
    return [resolve(order.machine_dependencies(node)) for node in workers]


async def test_only_an_existing_healthy_machine_waits_for_unhealthy_ones(probe, monkeypatch):
    monkeypatch.setattr(dependencies, "HEAD_START", None)
    done = asyncio.Event()
    healthy, unhealthy, new = order_machines(probe, done)
    await asyncio.wait_for(asyncio.gather(unhealthy, new), 60)
    await settle()
    assert not healthy.done()
    done.set()
    assert await asyncio.wait_for(healthy, 60) == []


async def test_unhealthy_machine_blocks_others_only_for_its_head_start(probe, monkeypatch):
    monkeypatch.setattr(dependencies, "HEAD_START", 0)
    assert await asyncio.wait_for(asyncio.gather(*order_machines(probe, asyncio.Event())), 60) == [[], [], []]


@pytest.mark.parametrize("is_healthy", [True, False])
async def test_machine_of_a_worker_follows_the_control_planes(probe, is_healthy):
    topology, resized, upgraded = lab_topology(), asyncio.Event(), asyncio.Event()
    worker = topology.workers[0]
    probe.unhealthy |= set() if is_healthy else {worker.name}
    machines = {node.name: SimpleNamespace(resources=[resource(resized)]) for node in topology.controlplanes}
    rollout = fake_rollout(probe, machines=machines)
    rebuilds = RebuildOrder(topology, rollout, DeployedState(), (), ())
    order = SimpleNamespace(wait_for_turn=lambda _: upgraded.wait(), rebuilds=rebuilds, begin_replacement=AsyncMock())
    registered = resolve(MachineOrder(topology, rollout, {*machines, worker.name}, order).machine_dependencies(worker))
    await settle()
    assert not registered.done()
    resized.set()
    await settle()
    assert registered.done() is not is_healthy
    upgraded.set()
    await asyncio.wait_for(registered, 60)


async def test_upgrades_are_limited_to_two_batches_except_replaced_machines(probe):
    names = ["first", "second", "third", "replaced"]
    topology, workers = with_workers(*names)
    plan, _ = unchecked_plan(topology, CHECKOUT / "patches")
    probe.unconfigured.add("replaced")
    done = {name: asyncio.Event() for name in names}
    rollout = fake_rollout(probe, applies={name: resource(done[name]) for name in names})
    order = node_order(plan, rollout, DeployedState(releases=dict.fromkeys(names, InstalledTalos("v1.13.0", ""))))
    first, second, third, replaced = (resolve(order.release_dependencies(node)) for node in workers)
    await asyncio.wait_for(asyncio.gather(first, second, replaced), 60)
    await settle()
    assert not third.done()
    done["second"].set()
    await asyncio.wait_for(third, 60)


@pytest.mark.parametrize(("at_once", "parallel", "registered"), [(3, 4, 3), (4, 4, 4), (9, 4, 4), (2, 8, 4), (1, 1, 1)])
async def test_waiting_upgrades_do_not_occupy_all_of_pulumis_steps(probe, monkeypatch, at_once, parallel, registered):
    monkeypatch.setattr(dependencies, "parallel_steps", lambda: parallel)
    names = [f"w{number}" for number in range(7)]
    topology, workers = with_workers(*names)
    settings = topology.rollout.model_copy(update={"workers_at_once": at_once})
    plan, _ = unchecked_plan(topology.model_copy(update={"rollout": settings}), CHECKOUT / "patches")
    done = {name: asyncio.Event() for name in names}
    steps = {name: resource(event) for name, event in done.items()}
    state = DeployedState(releases=dict.fromkeys(names, InstalledTalos("v1.13.0", "")))
    order = node_order(plan, fake_rollout(probe, releases=steps, applies=steps), state)
    releases = [resolve(order.release_dependencies(node)) for node in workers]
    await asyncio.wait_for(asyncio.gather(*releases[:registered]), 60)
    await settle()
    assert sum(release.done() for release in releases) == registered
    done["w0"].set()
    await asyncio.wait_for(releases[registered], 60)
    for event in done.values():
        event.set()
    await asyncio.wait_for(asyncio.gather(*releases), 60)


@pytest.mark.parametrize(
    ("has_etcd", "is_bootstrapped", "waits"),
    [(True, False, True), (None, True, True), (None, False, False), (False, True, False)],
)
async def test_state_decides_whether_workers_wait_if_etcd_is_unknown(probe, has_etcd, is_bootstrapped, waits):
    plan, _ = unchecked_plan(lab_topology(), CHECKOUT / "patches")
    probe.has_etcd, done = has_etcd, asyncio.Event()
    rollout = fake_rollout(probe, applies={node.name: resource(done) for node in plan.topology.nodes})
    order = node_order(plan, rollout, DeployedState(is_bootstrapped=is_bootstrapped))
    worker = resolve(order.release_dependencies(plan.topology.workers[0]))
    await settle()
    assert worker.done() is not waits
    done.set()
    await asyncio.wait_for(worker, 60)


@pytest.mark.parametrize("is_known", [True, False])
@pytest.mark.parametrize("upgrades", [True, False])
async def test_preview_and_update_agree_on_the_kubernetes_dependency(probe, upgrades, is_known, monkeypatch):
    plan, _ = unchecked_plan(lab_topology(), CHECKOUT / "patches")
    node, image = plan.topology.controlplanes[0], f"kubelet:{plan.topology.versions.kubernetes}"
    running = {"kubelet": "kubelet:v1.1.1" if upgrades else image}
    state = DeployedState(nodes={node.name: AppliedConfig("", "", "")}, kubernetes={node.name: running})
    text = f"machine:\n    kubelet:\n        image: {image}\n"
    for is_preview in (True, False):
        monkeypatch.setattr(pulumi.runtime, "is_dry_run", lambda is_preview=is_preview: is_preview)
        config = pulumi.Output.from_input(pulumi.UNKNOWN if is_preview and not is_known else text)
        order = node_order(plan, fake_rollout(probe, configs={node.name: config}, kubernetes="kubernetes"), state)
        assert await resolve(order.apply_dependencies(node)) == (["kubernetes"] if upgrades else [])


def test_preview_leaves_the_bootstrap_endpoint_unknown_for_update_plans():
    assert (
        requests(small_cluster("bare-metal"), preview=True)["Bootstrap", "bootstrap"].object["endpoint"] == rpc.UNKNOWN
    )


async def test_healthy_worker_waits_until_the_earlier_zones_have_finished(probe):
    topology = zoned_topology(("b1", "a1", "b2", "a2"))
    plan, _ = unchecked_plan(topology, CHECKOUT / "patches")
    probe.unhealthy.add("a2")
    done = {node.name: asyncio.Event() for node in topology.workers}
    rollout = fake_rollout(probe, applies={name: resource(event) for name, event in done.items()})
    order = node_order(plan, rollout, DeployedState())
    b1, a1, b2, a2 = (resolve(order.membership_dependencies(node)) for node in topology.workers)
    await asyncio.wait_for(asyncio.gather(b1, b2, a2), 60)
    done["b1"].set()
    await settle()
    assert not a1.done()
    done["b2"].set()
    await asyncio.wait_for(a1, 60)


def order_replacements(probe, replaced):
    """Return a topology, its order, and the events that end each machine step and apply."""
    topology = zoned_topology(("b1", "b2", "b3", "a1"))
    plan, _ = unchecked_plan(topology, CHECKOUT / "patches")
    changed, applied = ({node.name: asyncio.Event() for node in topology.nodes} for _ in range(2))
    for name in CONTROL_PLANES:
        applied[name].set()
    rollout = fake_rollout(
        probe,
        machines={name: SimpleNamespace(resources=[resource(event)]) for name, event in changed.items()},
        applies={name: resource(event) for name, event in applied.items()},
    )
    state = DeployedState(releases=dict.fromkeys(changed, InstalledTalos("v1.13.0", "")))
    order = node_order(plan, rollout, state, replaced)
    return topology, order, changed, applied


async def test_replacements_follow_the_resizes_of_their_zone_one_at_a_time_and_precede_its_upgrades(probe):
    topology, order, changed, applied = order_replacements(probe, {"b2", "b3"})
    upgrade = resolve(order.release_dependencies(topology.node("b1")))
    first, second = (resolve(order.membership_dependencies(topology.node(name))) for name in ("b2", "b3"))
    for event, released in ((changed["b1"], first), (applied["b2"], second), (applied["b3"], upgrade)):
        await settle()
        assert not released.done()
        event.set()
        await asyncio.wait_for(released, 60)


async def test_replaced_worker_that_is_down_rejoins_before_any_other_changes(probe):
    probe.unconfigured.add("a1")
    topology, order, _, applied = order_replacements(probe, {"a1"})
    resize = asyncio.ensure_future(order.wait_for_turn(topology.node("b1")))
    upgrade = resolve(order.release_dependencies(topology.node("b2")))
    await asyncio.wait_for(order.wait_for_turn(topology.node("a1")), 60)
    await settle()
    assert not resize.done() and not upgrade.done()
    applied["a1"].set()
    await asyncio.wait_for(asyncio.gather(resize, upgrade), 60)


@pytest.mark.parametrize("is_healthy", [True, False])
async def test_healthy_control_plane_is_replaced_after_the_others_are_resized(probe, is_healthy):
    replaced, *others = CONTROL_PLANES
    probe.unhealthy |= set() if is_healthy else {replaced}
    topology, order, changed, _ = order_replacements(probe, {replaced})
    registered = resolve(order.control_plane_dependencies(topology.node(replaced)))
    await settle()
    assert registered.done() is not is_healthy
    for name in others:
        changed[name].set()
    await asyncio.wait_for(registered, 60)


async def test_rejected_replacement_keeps_the_next_node_from_being_erased(probe):
    topology, (_, second) = with_workers("first", "second")
    plan, _ = unchecked_plan(topology, CHECKOUT / "patches")
    rejected = SimpleNamespace(urn=SimpleNamespace(future=AsyncMock(side_effect=ReplacementRejected("another UUID"))))
    order = node_order(plan, fake_rollout(probe, applies={"first": rejected}), DeployedState(), {"first", "second"})
    with pytest.raises(ReplacementRejected):
        await order.wait_for_turn(second)
