"""Whom a machine that leaves is told to leave: the control planes of this run, not those of the last one."""

from typing import Any

import pytest

from talos_stacks.lifecycle.node.spec import KubeadmMachine, Machine
from talos_stacks.lifecycle.node_removal import run as ending
from talos_stacks.lifecycle.node_removal.spec import Membership
from talos_stacks.lifecycle.provider.resources.base import Call, Values
from talos_stacks.lifecycle.provider.resources.membership import MembershipResource

OLD = {"node": "cp-1", "address": "192.0.2.1"}
NEW = {"node": "cp-2", "address": "192.0.2.2"}
KUBEADM = {"node": "master-1", "address": "192.0.2.9", "kubeadm": True}


def record(plane: dict[str, Any], *planes: dict[str, Any]) -> Values:
    settings = {"timeout": 20, "drainTimeout": 5, "goOnUndrained": False, "systemLabelsToWipe": [], "reboot": True}
    return {**plane, "machineType": "controlplane", "controlPlanes": list(planes), **settings}


@pytest.fixture
def told(monkeypatch: pytest.MonkeyPatch) -> list[Any]:
    """The control planes that an end begins with."""
    found: list[Any] = []

    async def end(membership: Membership, *_: object) -> None:
        found.extend(membership.control_planes)

    monkeypatch.setattr(ending, "end", end)
    return found


def call() -> Call:
    return Call(lambda: None, lambda _: None)  # type: ignore[arg-type,return-value]  # nobody is asked


async def test_the_only_control_plane_leaves_those_that_replace_it(told: list[Any]) -> None:
    resource = MembershipResource()
    await resource.create(record(NEW, NEW), call())
    await resource.delete(record(OLD, OLD), call())
    assert told == [Machine("cp-1", "192.0.2.1"), Machine("cp-2", "192.0.2.2")]


async def test_control_planes_of_kubeadm_are_asked_only_while_the_stack_has_them(told: list[Any]) -> None:
    resource = MembershipResource()
    resource.diff(record(NEW, NEW), record(NEW, NEW))
    await resource.delete(record(OLD, OLD, NEW, KUBEADM), call())
    assert told == [Machine("cp-1", "192.0.2.1"), Machine("cp-2", "192.0.2.2")]
    told.clear()
    resource.diff(record(NEW, NEW), record(NEW, NEW, KUBEADM))
    await resource.delete(record(OLD, OLD, NEW, KUBEADM), call())
    assert KubeadmMachine("master-1", "192.0.2.9") in told


async def test_where_everything_goes_the_record_says_who_was_there(told: list[Any]) -> None:
    await MembershipResource().delete(record(OLD, OLD, NEW), call())
    assert told == [Machine("cp-1", "192.0.2.1"), Machine("cp-2", "192.0.2.2")]
