"""Which upgrades of workers the engine is given, without an engine."""

import asyncio
from types import SimpleNamespace
from typing import Any
from unittest.mock import AsyncMock

import pulumi
import pytest
from pulumi.runtime import rpc

from components.rollout.dependencies import Order
from components.state.deployed import Record, Running
from talos_stacks.machineconfig.plan import unchecked_plan
from tests.components.mocked import requests
from tests.components.rollout.test_hooks import settle, stack
from tests.e2e.support.rehearsal import CHECKOUT
from tests.e2e.support.small import small


async def test_two_batches_are_let_in_and_a_machine_that_was_replaced_does_not_queue() -> None:
    names = ["first", "second", "third", "replaced"]
    topology = stack()
    workers = [topology.workers[0].model_copy(update={"name": name}) for name in names]
    plan, _ = unchecked_plan(topology.model_copy(update={"nodes": (*topology.nodes, *workers)}), CHECKOUT / "patches")
    rollout = AsyncMock(is_configured=AsyncMock(side_effect=lambda node: node.name != "replaced"))
    order = Order(plan, rollout, Record(releases=dict.fromkeys(names, Running("v1.13.0", ""))), {})
    made = {name: asyncio.Event() for name in names}
    applied: Any = {name: SimpleNamespace(urn=SimpleNamespace(future=made[name].wait)) for name in names}
    order.resources_are(releases={}, applied=applied)
    first, second, third, replaced = (
        asyncio.ensure_future(pulumi.Output.from_input(order.release(node)).future()) for node in workers
    )
    await asyncio.wait_for(asyncio.gather(first, second, replaced), 60)
    await settle()
    assert not third.done()
    made["second"].set()
    await asyncio.wait_for(third, 60)


@pytest.mark.parametrize(
    ("said", "on_record", "waits"),
    [(True, False, True), (None, True, True), (None, False, False), (False, True, False)],
)
async def test_a_worker_waits_for_control_planes_that_were_too_slow_to_say_that_the_cluster_on_record_lives(
    said: bool | None, on_record: bool, waits: bool
) -> None:
    plan, _ = unchecked_plan(stack(), CHECKOUT / "patches")
    order = Order(plan, AsyncMock(living=AsyncMock(return_value=said)), Record(lives=on_record), {})
    made = asyncio.Event()
    plane: Any = SimpleNamespace(urn=SimpleNamespace(future=made.wait))
    order.resources_are(releases={}, applied={node.name: plane for node in plan.topology.nodes})
    worker = asyncio.ensure_future(pulumi.Output.from_input(order.release(plan.topology.workers[0])).future())
    await settle()
    assert worker.done() is not waits
    made.set()
    await asyncio.wait_for(worker, 60)


@pytest.mark.parametrize("is_known", [True, False])
@pytest.mark.parametrize("upgrades", [True, False])
async def test_preview_has_the_dependency_on_kubernetes_that_the_update_has(upgrades, is_known, monkeypatch):
    plan, _ = unchecked_plan(stack(), CHECKOUT / "patches")
    node, wanted = plan.topology.controlplanes[0], f"kubelet:{plan.topology.versions.kubernetes}"
    record = Record(
        nodes={node.name: None}, kubernetes={node.name: {"kubelet": "kubelet:v1.1.1" if upgrades else wanted}}
    )
    text = f"machine:\n    kubelet:\n        image: {wanted}\n"
    for is_preview in (True, False):
        monkeypatch.setattr(pulumi.runtime, "is_dry_run", lambda is_preview=is_preview: is_preview)
        configuration = pulumi.Output.from_input(pulumi.UNKNOWN if is_preview and not is_known else text)
        order = Order(plan, AsyncMock(), record, {node.name: configuration})
        order.kubernetes_is("kubernetes")
        dependencies = await pulumi.Output.from_input(order.configuration(node)).future()
        assert dependencies == (["kubernetes"] if upgrades else [])


def test_preview_leaves_the_endpoint_of_the_bootstrap_open_for_an_update_plan():
    assert requests(small("bare-metal"), preview=True)["Bootstrap", "bootstrap"].object["endpoint"] == rpc.UNKNOWN
