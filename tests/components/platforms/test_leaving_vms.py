"""The program names the VMs that it will delete, and the lifecycle provider checks each after its node's removal."""

import asyncio
from unittest.mock import AsyncMock, Mock

import pulumi
import pytest
from pulumi.provider.experimental.property_value import PropertyValue
from pulumi.provider.experimental.provider import DeleteRequest, InvokeRequest

from talos_stacks.clients.proxmox import NO_ROUTE, Client, ProxmoxError
from talos_stacks.core import tokens
from talos_stacks.core.errors import OperationError
from talos_stacks.engine.plugin.process import EngineLog
from talos_stacks.engine.plugin.resources.nodes import MembershipResource
from talos_stacks.engine.plugin.server import Plugin
from talos_stacks.platforms.proxmox.guests import GUARD_VMS, LeavingVms
from talos_stacks.simulator.fake_providers.proxmoxve.store import Store
from tests.components.mocked import Mocks
from tests.components.platforms.proxmox import WORKER, cluster, deployed, stack, worker_vm
from tests.simulator.proxmox_api import OTHER_UUID, proxmox_api

__all__ = ["deployed", "stack"]


def guarded_by(run, topology):
    """Run the program until it calls the provider's function, and return the argument. It is None without a call."""
    arguments, call = [None], Mocks.call

    def record(mocks, args):
        if args.token != GUARD_VMS:
            return call(mocks, args)
        assert "pulumi:providers:talos-lifecycle::machines" in args.provider
        arguments.append(args.args["vms"])
        raise pulumi.RunError("stopped before the first step")

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(Mocks, "call", record)
        try:
            run(topology)
        except pulumi.RunError as error:
            assert "stopped before the first step" in str(error)
    return arguments[-1]


@pytest.fixture
def remove(stack, monkeypatch):
    """Delete a Membership in a provider that knows the worker's replacement. ``during`` stands for the removal."""
    text = guarded_by(stack.up, cluster(vmId=221))

    async def run(during, name):
        async def delete(*_):
            during()

        monkeypatch.setattr(MembershipResource, "delete", delete)
        plugin = Plugin(EngineLog(""))
        await plugin.invoke(InvokeRequest(GUARD_VMS, {"vms": PropertyValue(text)}))
        urn = f"urn:pulumi:small::talos-stacks::{tokens.MEMBERSHIP}::{name}"
        await plugin.delete(Mock(DeleteRequest, urn=urn, properties={}))

    with proxmox_api(stack.site.path, cluster()):
        yield lambda during, name=WORKER: asyncio.run(run(during, name))


@pytest.mark.parametrize(
    ("worker", "state"),
    [
        ({"vmId": 221}, {}),
        ({"retire": True}, {}),
        ({}, {"taint": True}),
        ({}, {"initErrors": ["creating urn:pulumi:a: timeout"]}),
    ],
    ids=["stack file", "retirement", "taint", "failed creation"],
)
def test_update_names_the_vm_that_it_will_delete(stack, worker, state):
    stack.resource("VmLegacy", WORKER).update(state)
    (identity,) = LeavingVms.parse(guarded_by(stack.up, cluster(**worker))).identities
    uuid = Store(stack.site.path).read()["vms"]["121"]["uuid"]
    assert (identity.node, identity.vm_id, identity.uuid) == (WORKER, 121, uuid)


def test_token_is_passed_on_only_for_a_deletion(stack):
    assert guarded_by(stack.preview, cluster(vmId=221)) is None
    assert guarded_by(stack.up, cluster(cores=4)) is None


def test_guest_that_gets_the_id_during_the_drain_stops_the_deletion(stack, remove):
    def reuse_id():
        with worker_vm(stack) as vm:
            vm["uuid"] = OTHER_UUID

    remove(lambda: None)
    with pytest.raises(OperationError, match=f"guest 121 was not deleted: .* has the UUID {OTHER_UUID} .*--forget-vm"):
        remove(reuse_id)
    remove(reuse_id, "small-controlplane")  # Its VM stays.


def test_guest_that_cannot_be_read_after_the_drain_stops_the_deletion(remove, monkeypatch):
    def lose_host():
        monkeypatch.setattr(Client, "find_guest", Mock(side_effect=ProxmoxError(NO_ROUTE, "no route to host")))

    with pytest.raises(OperationError, match=r"guest 121 was not deleted, because it could not be read .*no route"):
        remove(lose_host)


def test_vm_that_is_gone_after_the_drain_stops_nothing(remove, monkeypatch):
    find = AsyncMock(return_value=None)
    remove(lambda: monkeypatch.setattr(Client, "find_guest", find))
    find.assert_awaited_once_with(121)


def test_container_that_gets_the_id_during_the_drain_stops_the_deletion(remove, monkeypatch):
    container = {"type": "lxc", "node": "pve", "vmid": 121, "name": WORKER, "pool": "small"}
    with pytest.raises(OperationError, match=r"guest 121 was not deleted: .* is a container"):
        remove(lambda: monkeypatch.setattr(Client, "find_guest", AsyncMock(return_value=container)))
