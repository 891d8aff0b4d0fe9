"""A removal uses the control planes of the current update, not only those stored with the removed node."""

import asyncio
from dataclasses import replace
from typing import Any
from unittest.mock import AsyncMock

import pytest

from talos_stacks.core import tokens
from talos_stacks.core.errors import OperationError
from talos_stacks.core.internal_variables import CONFIRMED_ERASURES
from talos_stacks.core.machine_identity import Roster
from talos_stacks.engine.plugin.resources.base import Call, Values
from talos_stacks.engine.plugin.resources.nodes import DepartureResource, MembershipResource
from talos_stacks.lifecycle.inputs import UNKNOWN
from talos_stacks.lifecycle.node.spec import KubeadmMachine, NodeRef
from talos_stacks.lifecycle.node_removal.order import machine_turn
from talos_stacks.lifecycle.node_removal.spec import Membership
from talos_stacks.state.erasures import erasure_key

OLD = {"node": "cp-1", "address": "192.0.2.1"}
NEW = {"node": "cp-2", "address": "192.0.2.2"}
KUBEADM = {"node": "master-1", "address": "192.0.2.9", "kubeadm": True}


def properties(node: dict[str, Any], *control_planes: dict[str, Any]) -> Values:
    settings = {"timeout": 20, "drainTimeout": 5, "goOnUndrained": False, "systemLabelsToWipe": [], "reboot": True}
    return {**node, "machineType": "controlplane", "controlPlanes": list(control_planes), **settings}


@pytest.fixture
def used(monkeypatch: pytest.MonkeyPatch) -> list[Any]:
    """Record the control planes that each removal is given."""
    recorded: list[Any] = []

    async def end(membership: Membership, *_: object) -> None:
        recorded.extend(membership.control_planes)

    monkeypatch.setattr("talos_stacks.engine.plugin.resources.nodes.remove_node", end)
    return recorded


def call() -> Call:
    return Call(lambda: None, lambda _: None)  # type: ignore[arg-type,return-value]  # no node is contacted


async def test_replaced_control_plane_is_removed_through_its_successor(used: list[Any]) -> None:
    resource = MembershipResource()
    await resource.create(properties(NEW, NEW), call())
    await resource.delete(properties(OLD, OLD), call())
    assert used == [NodeRef("cp-1", "192.0.2.1"), NodeRef("cp-2", "192.0.2.2")]


async def test_kubeadm_control_planes_are_used_only_while_in_the_stack(used: list[Any]) -> None:
    resource = MembershipResource()
    resource.diff(properties(NEW, NEW), properties(NEW, NEW))
    await resource.delete(properties(OLD, OLD, NEW, KUBEADM), call())
    assert used == [NodeRef("cp-1", "192.0.2.1"), NodeRef("cp-2", "192.0.2.2")]
    used.clear()
    resource.diff(properties(NEW, NEW), properties(NEW, NEW, KUBEADM))
    await resource.delete(properties(OLD, OLD, NEW, KUBEADM), call())
    assert KubeadmMachine("master-1", "192.0.2.9") in used


async def test_destroy_uses_the_stored_control_planes(used: list[Any]) -> None:
    await MembershipResource().delete(properties(OLD, OLD, NEW), call())
    assert used == [NodeRef("cp-1", "192.0.2.1"), NodeRef("cp-2", "192.0.2.2")]


async def test_machine_that_an_import_never_configured_is_left_alone(used: list[Any]) -> None:
    await MembershipResource().delete(properties(OLD, OLD), replace(call(), roster=Roster({}, frozenset({"cp-1"}))))
    assert used == []
    # The update that stored this went on to configure the node.
    stale = {**properties(OLD, OLD), "roster": Roster({}, frozenset({"cp-1"})).text}
    await MembershipResource().delete(stale, call())
    assert used == [NodeRef("cp-1", "192.0.2.1")]


@pytest.mark.parametrize("listed", [[], [NEW], [{**OLD, "address": NEW["address"]}]])
async def test_machine_that_the_plan_did_not_list_is_not_reset(
    listed: list[dict[str, str]], used: list[Any], monkeypatch: pytest.MonkeyPatch
) -> None:
    keys = [erasure_key(tokens.MEMBERSHIP, node["node"], node["address"]) for node in listed]
    monkeypatch.setenv(CONFIRMED_ERASURES, " ".join(keys))
    with pytest.raises(OperationError, match=r"cp-1 \(192.0.2.1\) was not reset, because the plan"):
        await MembershipResource().delete(properties(OLD, OLD), call())
    assert used == []
    monkeypatch.setenv(CONFIRMED_ERASURES, " ".join([*keys, erasure_key(tokens.MEMBERSHIP, "cp-1", "192.0.2.1")]))
    await MembershipResource().delete(properties(OLD, OLD), call())
    assert used == [NodeRef("cp-1", "192.0.2.1")]


async def test_kubeadm_machine_that_the_plan_did_not_list_is_not_removed(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv(CONFIRMED_ERASURES, "")
    with pytest.raises(OperationError, match=r"cp-1 \(192.0.2.1\) was not removed, because the plan"):
        await DepartureResource().create({**properties(OLD), "successor": NEW, "server": ""}, call())


async def retire(monkeypatch: pytest.MonkeyPatch, *, down: str = "", failing: str = "") -> tuple[list[str], list[Any]]:
    """Delete three retiring nodes in reverse order. Return the order of their removals, and the results."""
    removed, order = [], ["b1", "b2", "a1"]

    async def remove(membership: Membership, *_: object) -> None:
        assert membership.retiring == tuple(order)
        removed.append(membership.machine.name)
        await asyncio.sleep(0)
        assert removed[-1] == membership.machine.name
        if membership.machine.name == failing:
            raise OperationError("blocked")

    async def is_up(membership: Membership, _: object) -> bool:
        return membership.machine.name != down

    monkeypatch.setattr("talos_stacks.engine.plugin.resources.nodes.remove_node", remove)
    monkeypatch.setattr("talos_stacks.engine.plugin.resources.nodes.is_up", is_up)
    resource = MembershipResource()
    assert not resource.diff(properties(NEW, NEW), {**properties(NEW, NEW), "retiring": order}).changes
    deletions = (resource.delete(properties({"node": name, "address": name}, NEW), call()) for name in reversed(order))
    return removed, await asyncio.gather(*deletions, return_exceptions=True)


@pytest.mark.parametrize(("down", "order"), [("", ["b1", "b2", "a1"]), ("a1", ["a1", "b1", "b2"])])
async def test_nodes_retire_in_order_after_those_that_are_down(
    monkeypatch: pytest.MonkeyPatch, down: str, order: list[str]
) -> None:
    assert await retire(monkeypatch, down=down) == (order, [None] * 3)


async def test_failed_retirement_stops_the_others(monkeypatch: pytest.MonkeyPatch) -> None:
    removed, results = await retire(monkeypatch, failing="b2")
    assert removed == ["b1", "b2"] and str(results[0]) == "stopped: a1 was not removed because b2 failed"


OWN = {"machine": "server-1", "machineUrn": "urn:server"}


def test_machine_is_deleted_first_only_in_its_turn() -> None:
    state = {**properties(OLD, OLD), **OWN}
    before_deletion = {**state, "machine": UNKNOWN, "machineUrn": UNKNOWN}
    with machine_turn(state):
        assert MembershipResource().diff(state, before_deletion).replaces == ["machine"]
    with machine_turn({**state, "machine": "server-2"}), pytest.raises(OperationError, match="delete_before_replace"):
        MembershipResource().diff(state, before_deletion)


@pytest.mark.parametrize(
    ("stored", "machine", "diffs", "replaces"),
    [(OWN, "server-1", [], []), ({}, "server-1", ["machine"], []), (OWN, "server-2", ["machine"], ["machine"])],
)
def test_only_another_machine_replaces_a_membership(stored, machine, diffs, replaces) -> None:
    result = MembershipResource().diff(
        {**properties(OLD, OLD), **stored}, {**properties(OLD, OLD), **OWN, "machine": machine}
    )
    assert (result.diffs, result.replaces) == (diffs, replaces)


async def test_removal_knows_the_new_machines_without_a_diff(used: list[Any]) -> None:
    resource, successor = MembershipResource(), {**OLD, "address": "192.0.2.3"}
    assert not list(resource.failures(properties(successor, successor, {**OLD, "retire": True})))
    await resource.delete(properties(OLD, OLD), call())
    assert [(node.address, node.retire) for node in used] == [("192.0.2.3", False), ("192.0.2.1", True)]


async def test_renamed_machine_is_not_reset(used: list[Any], monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("talos_stacks.engine.plugin.resources.nodes.remove_old_name", remove_old_name := AsyncMock())
    resource = MembershipResource()
    await resource.create(properties(OLD | {"node": "renamed"}, NEW), call())
    await resource.delete(properties(OLD, NEW), call())
    assert used == [] and remove_old_name.await_args.args[0].machine.name == OLD["node"]
