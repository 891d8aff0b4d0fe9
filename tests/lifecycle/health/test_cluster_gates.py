"""The gates for several nodes, and what a node reports for `status`."""

import asyncio
import ssl
from dataclasses import replace

import pytest
from cryptography import x509

from talos_stacks.clients.talos import Code, NotReady
from talos_stacks.clients.talos.gen.resources_pb2 import TimeStatusSpec
from talos_stacks.clients.talos.models import Stage
from talos_stacks.lifecycle.health import cluster
from talos_stacks.lifecycle.health.polling import NO_RETRY, ONE_TRY
from tests.clients.talos.pki import Authority
from tests.lifecycle.health.queries import controller_line, set_log
from tests.memory_cluster.connection import MemoryConnection
from tests.memory_cluster.errors import RpcError

NO_API = NotReady("cp1", "an API server", "refused", "see its log")


async def join_error(memory, control_planes=None):
    with pytest.raises(NotReady) as failure:
        nodes = control_planes or memory.control_planes
        await cluster.wait_to_join(memory["w1"].ref, nodes, memory.credentials, wait_options=ONE_TRY)
    return failure.value


async def test_unknown_talos_member_that_is_dead_blocks_a_join_until_it_is_removed(memory):
    memory["cp3"].power_off()
    error = await join_error(memory, memory.control_planes[:2])
    assert error.seen.startswith("cp3 at 192.0.2.3 is not up: no connection")
    assert "before another joins" in error.waiting_for
    assert error.hint.endswith("`talosctl -n 192.0.2.1 etcd remove-member 00000000000000a3`")


@pytest.mark.parametrize(
    ("has_talos_member", "command"), [(True, "talosctl -n 192.0.2.4 "), (False, "etcdctl member remove")]
)
async def test_dead_kubeadm_member_is_removed_with_the_tool_of_a_member_that_is_up(
    empty_memory, has_talos_member, command
):
    memory = empty_memory
    for name in ("old1", "old2", "old3"):
        memory.add(name, "controlplane", has_talos=False)
    if has_talos_member:
        memory.add("cp1", "controlplane")
    memory.add("w1", "worker")
    memory["old1"].power_off()
    error = await join_error(memory)
    assert error.seen.startswith("old1 is not up") and command in error.hint


async def test_member_that_answers_with_an_unknown_error_is_to_be_brought_back(memory):
    memory.fail("ServiceList cp3", RpcError(Code.INTERNAL))
    assert (await join_error(memory)).hint == "bring the node back"


async def test_member_that_its_peers_still_list_as_a_learner_blocks_a_join(memory):
    list_members = memory.handlers["EtcdMemberList"]

    async def with_learner(*call):
        *voters, last = (await list_members(*call))["members"]
        return {"members": [*voters, last | {"is_learner": True}]}

    memory.handlers["EtcdMemberList"] = with_learner
    assert (await join_error(memory)).seen == "cp3 is still a learner"


async def test_own_member_does_not_block_the_join_of_a_node(memory):
    memory["cp3"].stop_etcd()
    await cluster.wait_to_join(memory["cp3"].ref, memory.control_planes, memory.credentials, wait_options=ONE_TRY)
    assert (await join_error(memory)).seen.startswith("cp3 is not up")


async def test_healthy_peers_with_the_same_member_list_are_not_asked_about_each_other(memory):
    nodes = memory.control_planes
    await cluster.wait_for_other_control_planes(nodes[0], nodes, memory.credentials, wait_options=ONE_TRY)
    assert [len(memory.requests(f"EtcdMemberList {node.name}")) for node in nodes] == [1, 2, 2]


async def test_unready_peer_is_asked_again_with_the_same_kubeconfig(memory):
    memory["cp2"].stage = Stage.BOOTING
    nodes = memory.control_planes
    with pytest.raises(NotReady, match=r"^cp2 .*booting"):
        await cluster.wait_for_other_control_planes(nodes[0], nodes, memory.credentials, wait_options=ONE_TRY)
    assert len(memory.requests("Kubeconfig cp3")) == 1


async def test_member_that_the_stack_lacks_fails_the_cluster_unless_it_is_leaving(memory):
    *staying, last = memory.control_planes
    await cluster.wait_for_healthy_cluster(staying, [], memory.credentials, wait_options=ONE_TRY, leaving=[last])
    with pytest.raises(NotReady, match=r"^cp1 .*unknown member cp3"):
        await cluster.wait_for_healthy_cluster(staying, [], memory.credentials, wait_options=ONE_TRY)


async def test_new_member_is_awaited_until_each_other_member_lists_it(memory):
    memory.fail("EtcdMemberList cp3", RpcError(Code.INTERNAL))
    nodes = memory.control_planes
    with pytest.raises(NotReady, match="cannot list the etcd members on cp3"):
        await cluster.wait_for_member(nodes[0], nodes, memory.credentials, wait_options=ONE_TRY)


async def test_member_that_etcd_has_removed_is_not_awaited(memory):
    memory.etcd.remove(memory["cp1"].member.id)
    nodes = memory.control_planes
    with pytest.raises(NotReady, match="etcd rejoin cp1"):
        await cluster.wait_for_member(nodes[0], nodes, memory.credentials, wait_options=ONE_TRY)


async def test_kubeadm_member_is_not_held_to_the_conditions_of_talos(memory):
    nodes = memory.control_planes
    old = memory.add("old", "controlplane", has_talos=False)
    await cluster.wait_for_other_control_planes(nodes[0], [*nodes, old.ref], memory.credentials, wait_options=ONE_TRY)
    assert not memory.requests("readyz old")


async def explain(memory, **options):
    async with memory.client_pool() as client_pool:
        return await cluster.explain_missing_api(
            NO_API, client_pool, memory.control_planes, replace(ONE_TRY, **options)
        )


async def test_missing_api_is_explained_by_the_control_plane_that_has_come_furthest(memory):
    memory["cp1"].is_reachable = False
    memory["cp2"].services["kubelet"] = None
    memory["cp3"].stop_etcd()
    assert (await explain(memory)).waiting_for == "an API server, which needs kubelet to be healthy on cp2"
    memory["cp3"].services.clear()
    assert (await explain(memory)).seen == "refused"


@pytest.mark.parametrize(("options", "seconds"), [({"timeout": 5}, 1), ({"call_timeout": 0.5}, 0.5)])
async def test_slow_control_plane_delays_the_explanation_briefly_and_explains_nothing(memory, options, seconds):
    memory["cp1"].power_off()
    memory.before("Version", lambda: asyncio.sleep(100), times=100)
    unmet = await explain(memory, **options)
    assert unmet.seen.startswith("no connection") and memory.clock.now == seconds


async def test_missing_api_of_kubeadm_machines_has_no_explanation(empty_memory):
    empty_memory.add("old", "controlplane", has_talos=False)
    unmet = await explain(empty_memory)
    assert (unmet.seen, unmet.waiting_for, unmet.final) == ("refused", "an API server", False)


@pytest.mark.parametrize("has_kubeadm_machine", [False, True])
async def test_missing_api_is_not_final_while_a_kubeadm_machine_may_serve_it(memory, dated, has_kubeadm_machine):
    if has_kubeadm_machine:
        memory.add("old", "controlplane", has_talos=False)
    dated("MachineConfigs", 5)
    set_log(memory, "controller-runtime", controller_line("k8s.RenderConfigsStaticPodController", 1, error="bad"))
    assert (await explain(memory, backoff=NO_RETRY)).final is not has_kubeadm_machine


async def status_of(memory):
    async with memory.client_pool() as client_pool:
        return await cluster.query_node(client_pool, memory["w1"].ref)


@pytest.mark.parametrize(
    ("stage", "unmet", "synced", "expected"),
    [
        (Stage.RUNNING, (), False, True),
        (Stage.RUNNING, ("time",), False, False),
        (Stage.RUNNING, ("network",), True, True),
        (Stage.BOOTING, (), False, False),
    ],
)
async def test_clock_and_services_are_queried_only_for_a_node_that_is_not_ready(memory, stage, unmet, synced, expected):
    memory["w1"].stage, memory["w1"].unmet = stage, unmet
    memory["w1"].resources["TimeStatuses"] = {"node": TimeStatusSpec(synced=synced)}
    report = await status_of(memory)
    assert (report.time, report.status.stage, report.version) == (expected, stage, memory["w1"].version)
    assert bool(memory.requests("ServiceList")) is bool(unmet)


async def test_status_has_both_configs_and_its_text_has_neither(memory):
    memory["w1"].config, memory["w1"].staged_config, memory["w1"].schematic = "a: hunter1", "a: hunter2", "abc"
    report = await status_of(memory)
    assert (report.active, report.persistent, report.schematic) == ("a: hunter1", "a: hunter2", "abc")
    assert "hunter" not in repr(report) and not report.maintenance


async def test_status_in_maintenance_mode_has_the_image(memory):
    memory["w1"].schematic = "abc"
    memory["w1"].enter_maintenance()
    report = await status_of(memory)
    assert (report.maintenance, report.version, report.schematic) == (True, memory["w1"].version, "abc")


async def test_status_of_a_dead_node_has_only_the_error(memory):
    memory["w1"].power_off()
    assert await status_of(memory) == cluster.NodeReport("no connection to 192.0.2.4")


async def test_status_has_the_expiry_of_the_certificate(memory, monkeypatch):
    der = ssl.PEM_cert_to_DER_cert(Authority().pem.decode())
    monkeypatch.setattr(MemoryConnection, "certificate", der)
    assert (await status_of(memory)).certificate_until == x509.load_der_x509_certificate(der).not_valid_after_utc
