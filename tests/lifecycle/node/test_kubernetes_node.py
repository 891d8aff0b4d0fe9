"""Finding a ready API server, and the requests about one machine's Node."""

import asyncio
import time

import pytest

from talos_stacks.clients.kubernetes import KubernetesError
from talos_stacks.clients.talos import NotReady
from talos_stacks.core.errors import OperationError
from talos_stacks.lifecycle.health.unmet import Unknown
from talos_stacks.lifecycle.node.kubernetes_node import has_ready_node
from tests.clients.kubernetes.server import node
from tests.lifecycle.node.outages import outage_of
from tests.memory_cluster.errors import HttpError, LostConnectionError


async def test_requests_avoid_an_unready_api_server_and_the_node_that_goes_down(memory):
    memory["cp2"].is_api_ready = False
    async with outage_of(memory, "cp1") as outage:
        await outage.node.drain()
    assert {call.server for call in memory.calls if call.is_change} == {"cp3"}


async def test_failed_connection_renews_the_credentials_for_that_api_server(empty_memory):
    memory = empty_memory.populate(control_planes=1)
    memory.fail("readyz", LostConnectionError(), times=1)
    async with outage_of(memory, "w1") as outage:
        assert await outage.node.read()
    assert len(memory.requests("Kubeconfig")) == 2


async def test_readiness_expires_a_second_after_its_check_however_often_it_is_used(memory):
    checks = []
    async with outage_of(memory, "w1") as outage:
        for _ in range(4):
            await outage.node.read()
            checks.append(len(memory.requests("readyz")))
            memory.clock.advance(0.5)
    assert checks == [1, 1, 1, 2]


@pytest.mark.parametrize(("status", "error"), [(403, KubernetesError), (503, NotReady)])
async def test_write_that_keeps_failing_is_an_error(memory, status, error):
    memory.fail("annotate", HttpError(status))
    async with outage_of(memory, "w1", timeout=0.2) as outage:
        with pytest.raises(error):
            await outage.node.annotate({"key": "value"})


async def test_canceled_operation_writes_nothing_later(memory):
    async with outage_of(memory, "w1") as outage:
        writing = asyncio.create_task(outage.node.annotate({"key": "value"}))
        memory.before("get", writing.cancel)
        memory.before("get", lambda: asyncio.sleep(1))
        await asyncio.sleep(2)
    assert writing.cancelled()
    assert memory.changes == []


async def test_heartbeat_is_that_of_the_lease_or_unknown(memory):
    async with outage_of(memory, "w1") as outage:
        assert await outage.node.last_heartbeat() == time.time()
        memory.fail("get leases/w1", HttpError(403))
        assert isinstance(await outage.node.last_heartbeat(), Unknown)


async def test_machine_without_a_node_has_nothing_to_change(memory):
    del memory.kubernetes.nodes["w1"]
    async with outage_of(memory, "w1") as outage:
        await outage.node.delete()
        await outage.node.release_cordon()
        await outage.node.replace_daemon_pods("192.0.2.99")
        assert await outage.node.last_heartbeat() == 0
    assert memory.changes == []


async def test_node_without_marker_and_cordon_is_not_written(memory):
    async with outage_of(memory, "w1") as outage:
        await outage.node.finish()
    assert memory.changes == []


async def test_daemon_pod_with_the_old_address_is_deleted(memory):
    memory.kubernetes.add_pod("proxy", "w1", "DaemonSet")["status"]["podIP"] = "192.0.2.99"
    async with outage_of(memory, "w1") as outage:
        await outage.node.replace_daemon_pods("192.0.2.99")
    assert memory.changes == ["delete pods/proxy"]


@pytest.mark.parametrize(
    ("at_its_address", "changes"), [(["w1", "new"], ["delete nodes/w1"]), (["w1"], []), (["new", "newer"], [])]
)
async def test_old_name_is_deleted_only_beside_a_new_node_of_the_same_machine(memory, at_its_address, changes):
    memory.kubernetes.add("nodes", node("w1", "192.0.2.99"))
    memory.kubernetes.add("nodes", *(node(name, memory["w1"].address) for name in at_its_address))
    async with outage_of(memory, "w1") as outage:
        await outage.node.delete_old_name()
    assert memory.changes == changes


async def test_wait_for_an_api_server_names_each_that_is_not_ready(memory):
    memory.fail("readyz", HttpError(500))
    async with outage_of(memory, "w1", timeout=0.2) as outage:
        with pytest.raises(NotReady, match=r"cp1.*cp2.*cp3"):
            await outage.node.delete()
    assert memory.changes == []


async def test_readiness_of_a_node_is_unknown_without_kubernetes(memory):
    memory.fail("get nodes/w1", HttpError(403))
    assert isinstance(await has_ready_node(memory["w1"].ref, memory.control_planes, memory.credentials), Unknown)


async def test_node_that_is_deleted_during_a_tolerated_drain_needs_no_wait_for_load_balancers(memory):
    memory.kubernetes.nodes["w1"]["spec"]["providerID"] = "openstack:///1"
    memory.kubernetes.protected.add("app-w1")
    memory.before("evict", lambda: memory.kubernetes.nodes.pop("w1"))
    async with outage_of(memory, "w1", drain_timeout=1, go_on_undrained=True, load_balancer_delay=30) as outage:
        await outage.node.drain()
    assert memory.changes == ["cordon w1"] and memory.clock.now < 30


@pytest.mark.parametrize("step", ["heartbeat", "uncordon after an error"])
async def test_silent_kubernetes_delays_only_briefly_what_can_do_without_it(memory, step):
    memory.hang("readyz")
    async with outage_of(memory, "w1", timeout=120) as outage:
        if step == "heartbeat":
            assert isinstance(await outage.node.last_heartbeat(), Unknown)
        else:
            with pytest.raises(OperationError, match="the cause"):
                async with outage.node.uncordon_on_error():
                    raise OperationError("the cause")
    assert memory.clock.now < 30
