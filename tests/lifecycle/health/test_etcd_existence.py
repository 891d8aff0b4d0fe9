"""Whether etcd has been bootstrapped, and the control planes that have given up joining it."""

import asyncio

import pytest

from talos_stacks.clients.talos import Code
from talos_stacks.clients.talos.gen.resources_pb2 import TimeStatusSpec, UnattendedInstallStatusSpec
from talos_stacks.lifecycle.health import etcd
from tests.memory_cluster.errors import LostConnectionError, RpcError

JOIN_ERROR = "Failed to run pre stage: failed to build initial etcd cluster: timeout"
GAVE_UP = ("Failed", False, JOIN_ERROR)
BAD_SNAPSHOT = ("Failed", False, "Failed to run pre stage: error verifying snapshot: invalid database")


@pytest.fixture
def new(memory):
    """A cluster that waits to be bootstrapped."""
    memory.etcd.members.clear()
    for machine in memory.machines.values():
        machine.member = None
    return memory


def call(function, memory, **options):
    return function(memory.control_planes, memory.credentials, wait_options=memory.wait_options(), **options)


@pytest.mark.parametrize(
    ("service", "exists"),
    [
        (("Running", False, ""), True),
        (("Preparing", False, ""), False),
        (GAVE_UP, False),
        (BAD_SNAPSHOT, False),
        (("Failed", False, "Condition failed"), None),
        (("Waiting", False, JOIN_ERROR), None),
        (None, None),
    ],
)
async def test_missing_data_proves_nothing_until_the_service_has_its_volume(new, service, exists):
    new["cp2"].services["etcd"] = service
    assert (await call(etcd.existence, new)).exists is exists


async def test_data_of_a_stopped_member_is_found_without_waiting_for_the_others(new):
    new["cp1"].power_off()
    new["cp3"].join_etcd()
    new["cp3"].stop_etcd()
    tasks = asyncio.all_tasks()
    assert (await call(etcd.existence, new)).where == new["cp3"].ref
    assert new.clock.now < 1
    assert asyncio.all_tasks() == tasks


async def test_machine_in_maintenance_mode_has_no_etcd(new):
    new["cp2"].enter_maintenance()
    assert (await call(etcd.existence, new)).exists is False


@pytest.mark.parametrize(("service", "exists"), [(None, False), (("Waiting", False, ""), None)])
async def test_machine_that_is_not_installed_has_no_etcd(new, service, exists):
    new["cp2"].services["etcd"] = service
    new["cp2"].resources["UnattendedInstallStatuses"] = {"install": UnattendedInstallStatusSpec(phase="INSTALLING")}
    assert (await call(etcd.existence, new)).exists is exists


@pytest.mark.parametrize(("without_etcd", "exists"), [(["cp1"], None), (["cp2"], False)])
async def test_silent_node_may_have_etcd_unless_it_is_known_to_have_none(new, without_etcd, exists):
    new["cp2"].power_off()
    assert (await call(etcd.existence, new, without_etcd=without_etcd)).exists is exists


async def test_unknown_state_comes_with_the_message_of_the_service(new):
    new["cp2"].services["etcd"] = ("Waiting", False, "Waiting for time sync")
    (error,) = (await call(etcd.existence, new)).unknown
    assert "time sync" in str(error)


@pytest.mark.parametrize("is_synchronized", [True, False])
async def test_etcd_that_waits_for_the_clock_has_the_ports_and_the_key_in_its_hint(new, is_synchronized):
    new["cp2"].services["etcd"] = ("Waiting", False, 'Waiting for service "cri" to be "up", time sync')
    new["cp2"].resources["TimeStatuses"] = {"node": TimeStatusSpec(synced=is_synchronized)}
    (error,) = (await call(etcd.existence, new)).unknown
    async with new.wait_options().client_pool(new.credentials) as client_pool:
        (view,) = await etcd.views(client_pool, [new["cp2"].ref])
    for text in (str(error), view.hint):
        for fix in ("UDP port 123", "NTS on TCP port 4460", "network.timeServers"):
            assert (fix in text) is not is_synchronized
        assert ("service etcd" in text) is is_synchronized


@pytest.mark.parametrize(
    ("is_new_cluster", "is_synchronized", "cri", "has_data", "exists"),
    [
        (True, False, "Running", False, False),
        (False, False, "Running", False, None),
        (True, True, "Running", False, None),
        (True, False, "Waiting", False, None),
        (True, False, "Running", True, True),
    ],
)
async def test_node_that_waits_for_its_clock_has_no_etcd_only_in_a_new_cluster_with_an_empty_var(
    new, is_new_cluster, is_synchronized, cri, has_data, exists
):
    if has_data:
        new["cp2"].join_etcd()
    new["cp2"].services |= {"etcd": ("Waiting", False, ""), "cri": (cri, cri == "Running", "")}
    new["cp2"].resources["TimeStatuses"] = {"node": TimeStatusSpec(synced=is_synchronized)}
    assert (await call(etcd.existence, new, is_new_cluster=is_new_cluster)).exists is exists


async def test_booting_node_is_waited_for(new):
    new["cp2"].services["etcd"] = None
    new.clock.later(1, new["cp2"].services.clear)
    assert (await call(etcd.existence, new)).exists is False


@pytest.mark.parametrize("service", [None, BAD_SNAPSHOT, ("Preparing", False, JOIN_ERROR)])
async def test_only_a_node_that_gave_up_joining_is_rebooted(memory, service):
    memory["cp2"].services["etcd"] = GAVE_UP
    memory["cp3"].services["etcd"] = service
    memory.fail("Reboot", LostConnectionError(), takes_effect=True)
    assert await call(etcd.retry_failed_joins, memory) == [memory["cp3"].ref]
    assert memory.changes == ["Reboot cp2"]


async def test_node_that_gives_up_during_the_wait_is_rebooted_once(new):
    new.fail("ServiceList cp2", RpcError(Code.INTERNAL), times=1)
    async with call(etcd.retrying_failed_joins, new):
        for _ in range(3):
            await asyncio.sleep(3)
            new["cp2"].services["etcd"] = GAVE_UP
        new.clock.limit = new.clock.now + 10
    new["cp3"].services["etcd"] = GAVE_UP
    await asyncio.sleep(3)
    assert new.changes == ["Reboot cp2"]


async def test_unexpected_error_of_the_watch_is_not_lost(empty_memory):
    memory = empty_memory.populate(1, 0)
    memory.fail("ServiceList", ZeroDivisionError())
    with pytest.raises(ZeroDivisionError):
        async with call(etcd.retrying_failed_joins, memory):
            await asyncio.sleep(1)


@pytest.mark.parametrize(("talos_has_etcd", "exists"), [(True, True), (False, None)])
async def test_kubeadm_control_plane_is_unknown_without_its_cas(empty_memory, talos_has_etcd, exists):
    memory = empty_memory.populate(control_planes=1)
    credentials = memory.credentials
    memory.add("old1", "controlplane", has_talos=False)
    memory.before("ServiceList", lambda: asyncio.sleep(1))  # A closed port answers sooner than Talos.
    if not talos_has_etcd:
        memory["cp1"].member = None
    existence = await etcd.existence(memory.control_planes, credentials, wait_options=memory.wait_options())
    assert existence.exists is exists
