"""What the answers of a node prove about its etcd member. The quorum check decides from these views."""

from dataclasses import replace
from unittest.mock import AsyncMock

import pytest

from talos_stacks.clients.kubernetes import Client, KubernetesError
from talos_stacks.clients.talos import Code, NotReady
from talos_stacks.clients.talos.errors import EndpointError, ProxiedError
from talos_stacks.clients.talos.models import Stage
from talos_stacks.core.ports import TALOS_API_PORT
from talos_stacks.lifecycle.health import etcd
from talos_stacks.lifecycle.health.cluster import wait_for_other_control_planes, wait_to_join
from talos_stacks.lifecycle.health.members import EtcdCluster
from talos_stacks.lifecycle.health.polling import WaitOptions
from talos_stacks.lifecycle.node.spec import NodeRef
from tests.memory_cluster.calls import hang
from tests.memory_cluster.errors import RpcError

UNHEALTHY = ("Running", False, "")


async def views(memory, control_planes=None):
    async with memory.client_pool() as client_pool:
        return {view.name: view for view in await etcd.views(client_pool, control_planes or memory.control_planes)}


async def test_healthy_members_are_up_and_one_leads(memory):
    found = (await views(memory)).values()
    assert [view.status.leader == view.status.member_id for view in found] == [True, False, False]
    assert all(view.up and len(view.members) == 3 and not view.leaderless for view in found)


async def test_next_machine_of_a_member_is_no_missing_vote(memory):
    known = [*memory.control_planes, NodeRef("cp3", "192.0.2.99")]
    assert (await views(memory, known))["cp3"].up
    await wait_for_other_control_planes(
        known[0],
        [*known[:2], known[3]],
        memory.credentials,
        wait_options=WaitOptions(timeout=30),
        leaving=[known[2]],
    )


@pytest.mark.parametrize(
    ("service", "up", "cause"),
    [(None, False, ""), (("Failed", False, "disk full"), False, "disk full"), (UNHEALTHY, None, "")],
)
async def test_member_is_known_to_be_down_only_if_its_service_does_not_run(memory, service, up, cause):
    memory["cp3"].services["etcd"] = service
    view = (await views(memory))["cp3"]
    assert (view.up, view.responds, view.is_reached) == (up, True, True)
    assert cause in view.problem


@pytest.mark.parametrize("evidence", ["Node", "etcd port"])
async def test_running_kubeadm_member_that_the_stack_lacks_is_not_called_lost(memory, monkeypatch, evidence):
    known = list(memory.control_planes)
    memory.add("master", "controlplane", has_talos=False)
    if evidence == "etcd port":
        monkeypatch.setattr(Client, "get", AsyncMock(side_effect=KubernetesError("cp1", None, "down")))
        monkeypatch.setattr(etcd.https, "certificate", AsyncMock(return_value=b"certificate"))
    (doubt,) = EtcdCluster.of([*(await views(memory, known)).values()]).doubts()
    with pytest.raises(NotReady) as blocked:
        await wait_to_join(known[0], known, memory.credentials, wait_options=WaitOptions(timeout=30))
    for text in (str(doubt), str(blocked.value)):
        assert "`kubeadm` section" in text
        assert not any(words in text for words in ("not respond", "not up", "remove", "reset"))
    assert [view.problem for view in (await views(memory, known)).values() if view.problem] == [
        "it runs without a Talos API"
    ]


async def test_healthy_member_of_a_node_that_is_going_down_is_not_up(memory):
    memory["cp3"].stage = Stage.REBOOTING
    assert (await views(memory))["cp3"].up is None


@pytest.mark.parametrize("is_learner", [False, True])
async def test_learner_or_member_without_leader_is_not_up_and_is_not_asked_for_the_members(memory, is_learner):
    memory["cp3"].services["etcd"] = ("Running", True, "")
    memory["cp3"].member.is_learner = is_learner
    memory["cp3"].is_partitioned = not is_learner
    view = (await views(memory))["cp3"]
    assert (view.up, view.leaderless) == (None, not is_learner)
    assert not memory.requests("EtcdMemberList cp3")


@pytest.mark.parametrize(
    ("code", "is_healthy", "stops_responding", "leaderless"),
    [
        (Code.DEADLINE_EXCEEDED, False, False, True),
        (Code.DEADLINE_EXCEEDED, False, True, False),
        (Code.DEADLINE_EXCEEDED, True, False, False),
        (Code.INTERNAL, False, False, False),
    ],
)
async def test_status_that_hangs_on_a_working_node_means_a_start_without_quorum(
    memory, code, is_healthy, stops_responding, leaderless
):
    memory["cp3"].services["etcd"] = ("Running", is_healthy, "")
    memory.fail("EtcdStatus cp3", RpcError(code))
    if stops_responding:
        memory.hang("ServiceList cp3", skip=1)
    view = (await views(memory))["cp3"]
    assert (view.up, view.leaderless) == (None, leaderless)


@pytest.mark.parametrize(
    ("error", "responds"),
    [
        (RpcError(Code.UNAVAILABLE), False),
        (ProxiedError("cp3", Code.UNAUTHENTICATED, "cannot verify"), False),
        (EndpointError("cp3", "no route"), True),
        (RpcError(Code.PERMISSION_DENIED), True),
    ],
)
async def test_failed_call_leaves_the_state_unknown(memory, error, responds):
    memory.fail("ServiceList cp3", error)
    view = (await views(memory))["cp3"]
    assert (view.up, view.responds, view.is_reached) == (None, responds, False)


async def test_machine_in_maintenance_mode_has_lost_its_member(memory):
    memory["cp3"].enter_maintenance()
    view = (await views(memory))["cp3"]
    assert (view.up, view.responds, view.is_reached) == (False, False, True)


@pytest.mark.parametrize(("has_talos", "up"), [(True, None), (False, False)])
async def test_timeout_ends_the_query_unless_talos_may_have_replaced_a_kubeadm_machine(memory, has_talos, up):
    machine = memory.add("slow", "controlplane", has_talos=has_talos)
    connect = memory.connect

    async def time_out_while_talos_is_installed(address, port):
        if address == machine.address:
            machine.has_talos = True
            machine.enter_maintenance()
            if port != TALOS_API_PORT or not attempts:
                attempts.append(port)
                await hang()
        return await connect(address, port)

    attempts = []
    memory.connect = time_out_while_talos_is_installed
    async with memory.wait_options(attempts=1).client_pool(memory.credentials) as client_pool:
        (view,) = await etcd.views(client_pool, [machine.ref])
    assert view.up is up


async def test_member_that_the_stack_file_lacks_is_queried_too(memory):
    *_, unknown = (await views(memory, memory.control_planes[:2])).values()
    assert (unknown.address, unknown.up, unknown.in_file) == (memory["cp3"].address, True, False)


@pytest.mark.parametrize(
    ("retire", "has_left", "has_quorum", "counts"),
    [(True, True, True, False), (False, True, True, True), (True, False, True, True), (True, True, False, True)],
)
async def test_retiring_node_counts_until_it_is_known_to_have_left(memory, retire, has_left, has_quorum, counts):
    *staying, last = memory.control_planes
    memory["cp1"].is_partitioned = not has_quorum
    if has_left:
        memory.etcd.remove(memory["cp3"].member.id)
    assert ("cp3" in await views(memory, [*staying, replace(last, retire=retire)])) is counts


async def test_kubeadm_member_is_queried_directly_as_long_as_there_are_credentials(empty_memory):
    memory = empty_memory
    old = memory.add("old", "controlplane", has_talos=False)
    assert (await views(memory))["old"].up
    old.is_partitioned = True
    assert len((await views(memory))["old"].members) == 1
    memory.credentials = replace(memory.credentials, kubeadm=None)
    assert await views(memory) == {}


async def is_unreachable(memory, machines):
    async with memory.client_pool() as client_pool:
        return await etcd.is_unreachable(client_pool, machines)


@pytest.mark.parametrize(
    ("code", "expected"), [(Code.UNAVAILABLE, True), (Code.UNAUTHENTICATED, True), (Code.PERMISSION_DENIED, False)]
)
async def test_cluster_is_unreachable_if_no_node_accepts_a_connection(memory, code, expected):
    memory.fail("ServiceList", RpcError(code))
    assert await is_unreachable(memory, memory.control_planes) is expected
    memory["cp3"].enter_maintenance()
    assert not await is_unreachable(memory, memory.control_planes)
    assert not await is_unreachable(memory, [])
