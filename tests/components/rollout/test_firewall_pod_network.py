"""A firewall change is kept only if the pod network still works, although every Node and pod stays ready."""

import asyncio
from functools import partial

import pulumi
import pytest

from talos_stacks.clients.talos import NotReady
from talos_stacks.lifecycle.node.annotations import UNVERIFIED
from talos_stacks.lifecycle.node.pod_network import PodNetworkWatch
from talos_stacks.lifecycle.workload.spec import SKIP
from tests.memory_cluster.calls import ALWAYS
from tests.memory_cluster.errors import HttpError, LostConnectionError

pytestmark = pytest.mark.slow

BLOCK = "{apiVersion: v1alpha1, kind: NetworkDefaultActionConfig, ingress: block}"
ROUTE = "{apiVersion: v1alpha1, kind: BlackholeRouteConfig, name: 10.9.0.0/16}"


class ClosedPorts:
    """Cuts the pod network of the named machines while they run the firewall."""

    def __init__(self, memory, *names):
        self._machines = [memory[name] for name in names]

    def __contains__(self, pair):
        closed = {each.name for each in self._machines if "NetworkDefaultActionConfig" in each.active_config}
        return len(pair) == 2 and bool(closed & pair)


def probed_nodes(memory):
    return [request["spec"]["nodeName"] for request in memory.requests("create pods/*")]


def has_firewall(memory, name):
    return "NetworkDefaultActionConfig" in memory[name].active_config


@pytest.fixture
def memory(stack):
    memory = stack.deploy(control_planes=1, workers=3)
    memory.workloads.label("cp1", **{"node-role.kubernetes.io/control-plane": ""})
    yield memory
    assert not [name for name in memory.kubernetes.pods if "probe" in name]


@pytest.mark.parametrize(("name", "target"), [("cp1", "w1"), ("w2", "w2")])
async def test_firewall_that_closes_the_ports_of_the_cni_is_reverted(stack, memory, name, target):
    memory.workloads.cut = ClosedPorts(memory, name)
    stack.start_update(BLOCK)
    with pytest.raises(pulumi.RunError, match=f"cp1 cannot reach a pod on {target}: .*cniPorts.*Talos has reverted"):
        await stack.apply_config(name)
    assert not has_firewall(memory, name) and UNVERIFIED not in memory.kubernetes.annotations(name)


async def test_node_stays_on_the_list_after_its_trial_until_it_has_passed_its_health_gate(stack, memory):
    annotations, is_listed = partial(memory.kubernetes.annotations, "w1"), []
    memory.after("ApplyConfiguration w1", lambda: is_listed.append(UNVERIFIED in annotations()), times=ALWAYS)
    stack.start_update(BLOCK)
    await stack.apply_config("w1")
    assert len(is_listed) > 1 and all(is_listed)
    assert UNVERIFIED not in annotations()


async def test_one_node_of_each_role_is_probed(stack, memory):
    stack.start_update(BLOCK, rollout={"workersAtOnce": 3})
    await stack.apply_config("cp1")
    await asyncio.gather(*map(stack.apply_config, ("w1", "w2", "w3")))
    assert all(has_firewall(memory, name) for name in memory.machines)
    assert len(probed_nodes(memory)) == 4
    assert not stack.has_warned("pod network")


async def test_node_that_is_not_ready_proves_nothing_for_its_role(stack, memory):
    memory.kubernetes.set_ready("w1", False)
    memory.workloads.cut = ClosedPorts(memory, "w1", "w2")
    stack.start_update(BLOCK)
    await stack.apply_config("w1")
    memory.kubernetes.set_ready("w1", True)
    with pytest.raises(pulumi.RunError, match="cannot reach a pod on w2"):
        await stack.apply_config("w2")


async def test_connection_that_failed_before_does_not_block_the_change(stack, memory):
    memory.workloads.cut = [{"cp1", "w2"}]
    stack.start_update(BLOCK)
    await stack.apply_config("w2")
    assert has_firewall(memory, "w2")


async def test_change_is_not_kept_if_the_connections_cannot_be_repeated(stack, memory):
    def stop_api_server():
        if has_firewall(memory, "w1"):
            raise LostConnectionError

    memory.before("connect", stop_api_server, times=ALWAYS)
    stack.start_update(BLOCK)
    with pytest.raises(pulumi.RunError, match="Talos has reverted"):
        await stack.apply_config("w1")


@pytest.mark.parametrize("obstacle", ["network policy", "admission policy"])
async def test_cluster_that_forbids_the_check_gets_the_change_with_a_warning(stack, memory, obstacle):
    if obstacle == "network policy":
        memory.workloads.cut = [{"cp1", name} for name in ("w1", "w2", "w3")]
    else:
        memory.fail("create pods/*", HttpError(403))
    stack.start_update(BLOCK)
    await stack.apply_config("w1")
    assert has_firewall(memory, "w1")
    assert stack.has_warned("cannot check the pod network")


@pytest.mark.parametrize("case", ["route", "disabled", "skipped"])
async def test_no_pod_is_created_without_a_need(stack, memory, case, monkeypatch):
    if case == "skipped":
        monkeypatch.setenv(SKIP, "1")
    patch = ROUTE if case == "route" else BLOCK
    stack.start_update(patch, rollout={"workloadCheck": {"enabled": case != "disabled"}})
    await stack.apply_config("w1")
    assert any("the network change works" in line for line in stack.log["info"])
    assert probed_nodes(memory) == []


async def test_only_node_gets_the_change_without_a_warning(stack):
    memory = stack.deploy(workers=0)
    stack.start_update(BLOCK)
    await stack.apply_config("cp1")
    assert has_firewall(memory, "cp1")
    assert not stack.has_warned("pod network")


@pytest.mark.parametrize("obstacle", ["first connection fails", "first pod is rejected", "other node is slow"])
async def test_brief_obstacle_does_not_let_the_change_pass_unchecked(stack, memory, obstacle):
    if obstacle == "first connection fails":
        memory.fail("connect *-w1", HttpError(503, "connect: no route to host"), times=1)
    elif obstacle == "first pod is rejected":
        memory.fail("create pods/*", HttpError(503), times=1)
    else:
        memory.workloads.silent.add("w2")
    memory.workloads.cut = ClosedPorts(memory, "w1")
    stack.start_update(BLOCK)
    with pytest.raises(pulumi.RunError, match="cannot reach a pod on w1"):
        await stack.apply_config("w1")


async def test_check_that_proves_nothing_is_repeated_on_the_next_node(stack, memory):
    memory.fail("create pods/*", HttpError(403), times=1)
    memory.workloads.cut = ClosedPorts(memory, "w2")
    stack.start_update(BLOCK)
    await stack.apply_config("w1")
    with pytest.raises(pulumi.RunError, match="cannot reach a pod on w2"):
        await stack.apply_config("w2")


async def test_fault_of_another_node_does_not_revert_the_change(stack, memory):
    memory.before(
        "connect", lambda: has_firewall(memory, "w1") and memory.workloads.cut.append({"cp1", "w2"}), times=ALWAYS
    )
    stack.start_update(BLOCK)
    await stack.apply_config("w1")
    assert has_firewall(memory, "w1")


async def test_other_workers_of_the_batch_do_not_repeat_a_reverted_change(stack, memory):
    memory.workloads.cut = ClosedPorts(memory, "w1", "w2", "w3")
    stack.start_update(BLOCK, rollout={"workersAtOnce": 3})
    results = await asyncio.gather(*map(stack.apply_config, ("w1", "w2", "w3")), return_exceptions=True)
    assert all(isinstance(result, pulumi.RunError) for result in results)
    assert sum("trying its network change" in line for line in stack.log["info"]) == 1


async def test_node_must_still_pass_its_health_gate(stack, memory):
    memory.before("connect", lambda: memory["w1"].services.update(kubelet=("Failed", False, "it has stopped")))
    stack.start_update(BLOCK, ROUTE)
    with pytest.raises(pulumi.RunError, match=r"the node failed its health gate: .*kubelet"):
        await stack.apply_config("w1")
    assert "w1" in probed_nodes(memory)


async def test_connections_do_not_pass_while_no_api_server_is_ready(memory):
    async with memory.client_pool() as client_pool:
        watch = PodNetworkWatch(memory["w1"].ref, memory.control_planes, client_pool, memory.wait_options())
        await watch.note()
        memory.fail("readyz", HttpError(500))
        with pytest.raises(NotReady, match="no API server answers"):
            await watch.wait(10)
        memory.clear_hooks()
        await watch.aclose()
