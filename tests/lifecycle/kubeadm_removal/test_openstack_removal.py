"""The whole removal of a kubeadm control plane that is an OpenStack server."""

import asyncio

import pytest

from talos_stacks.core.errors import OperationError
from talos_stacks.core.progress import EventKind
from tests.lifecycle.kubeadm_removal.fake_openstack import POOL, SUBNET, cloud, server_resources
from tests.lifecycle.kubeadm_removal.migration import Migration
from tests.lifecycle.kubeadm_removal.support import OldMachine


class OpenStackMigration(Migration):
    """old1 is the server `server`, which has the port `port` and is a member of the load balancer's pool."""

    def __init__(self, memory):
        super().__init__(memory)
        self.has_operator = False
        self.server = OldMachine()
        self.things = server_resources("server", "port", memory["old1"].address)
        self.kinds_at_stop = None

    @property
    def kinds(self):
        return {thing["kind"] for thing in self.things.values()} & {"member", "port", "server"}

    async def remove_server(self, server="server", successor="cp1", **options):
        options |= {"pool": POOL, "subnet": SUBNET}
        async with cloud({"server": self.server}, self._stop, self.things, **options) as (config, _):
            await self.remove("old1", config, server=server, successor=successor)

    async def _stop(self, name):
        self.kinds_at_stop = self.kinds
        self.power_off("old1")
        await asyncio.sleep(0.2)
        await self.server.stop(name)


@pytest.fixture
def migration(empty_memory):
    return OpenStackMigration(empty_memory)


@pytest.mark.parametrize(("successor", "left"), [("cp1", {"server", "port"}), ("", {"server"})])
async def test_server_leaves_the_pool_first_and_loses_its_port_only_to_its_successor(migration, successor, left):
    await migration.remove_server(successor=successor)
    assert migration.changes == ["cordon old1", "power off old1", "EtcdRemoveMemberByID cp1", "delete nodes/old1"]
    assert (migration.kinds_at_stop, migration.kinds) == ({"server", "port"}, left)
    assert migration.memory.reported(EventKind.NOTICE) == [], "the operator has nothing to do"


async def test_server_that_is_already_off_leaves_the_pool(migration):
    migration.power_off("old1")
    migration.server.stage = "off"
    await migration.remove_server()
    assert migration.kinds == {"server", "port"}


async def test_operator_powers_off_a_machine_without_a_server_id(migration):
    migration.has_operator = True
    await migration.remove_server(server="")
    assert "delete nodes/old1" in migration.changes and migration.kinds_at_stop is None


async def test_wrong_server_id_stops_the_removal_before_the_drain(migration):
    migration.things["port"]["address"] = "192.0.2.99"
    for server in ("server", "unknown"):
        with pytest.raises(OperationError, match=r"kubeadm\.nodes"):
            await migration.remove_server(server)
    assert (migration.changes, migration.kinds) == ([], {"server", "port", "member"})


async def test_rejected_login_stops_the_removal_before_the_drain(migration):
    with pytest.raises(OperationError, match=r"platform\.authUrl"):
        await migration.remove_server(fault=lambda _: 401)
    assert migration.changes == []


async def test_paused_server_does_not_count_as_off(migration):
    migration.memory["old1"].power_off()
    migration.things["server"]["vm_state"] = "paused"
    with pytest.raises(OperationError, match="PAUSED"):
        await migration.remove_server()
    assert migration.changes == []


async def test_member_stays_while_openstack_cannot_confirm_the_stop(migration):
    with pytest.raises(OperationError, match="503"):
        await migration.remove_server(fault=lambda _: 503 if migration.kinds_at_stop else None)
    assert migration.changes == ["cordon old1", "power off old1"]
