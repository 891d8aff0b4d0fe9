"""The gates of a control plane whose real etcd has reached its quota, so that Kubernetes cannot write."""

import time

import pytest
import pytest_asyncio

from talos_stacks.clients.talos import Client, address_map
from talos_stacks.clients.talos.address_map import Proxies
from talos_stacks.lifecycle.health.conditions import KUBERNETES, READY, control_plane
from talos_stacks.lifecycle.health.polling import WaitOptions, wait
from talos_stacks.lifecycle.node.annotations import CORDON
from talos_stacks.lifecycle.node.kubernetes_node import operation_context
from talos_stacks.lifecycle.node.lease_gate import LeaseGate
from talos_stacks.lifecycle.node.outage import NodeOutage
from talos_stacks.lifecycle.node.spec import NodeRef, NodeTask, PriorState
from talos_stacks.simulator.machine.etcd_client import EtcdError
from tests.cli.machines import member
from tests.simulator.machine.etcd_load import MIB, fill_database, quota_patch
from tests.simulator.machine.lab import Mode, etcd, running, until

pytestmark = [pytest.mark.slow, pytest.mark.asyncio(loop_scope="module")]
WAIT_OPTIONS = WaitOptions(timeout=30)


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def single(tmp_path_factory):
    async for lab in running(tmp_path_factory.mktemp("full"), etcd()):
        machine = await lab.in_maintenance("cp1", 11)
        await lab.apply(machine, lab.configuration("cp1", "controlplane", quota_patch(2 * MIB)))
        await lab.bootstrap(machine)
        yield lab


@pytest_asyncio.fixture(loop_scope="module")
async def lab(single):
    await passes_gates(single)
    yield single
    await member(single, "cp1").alarms(disarm=True)
    await until(lambda: not single.named("cp1").session.frozen, "the end of the alarm")


def node_of(lab):
    return NodeRef("cp1", f"{lab.network}.11")


async def passes_gates(lab):
    await wait([(node_of(lab), [*control_plane(), READY])], lab.credentials(), wait_options=WAIT_OPTIONS)


async def raise_alarm(lab):
    alarm = {"action": "ACTIVATE", "alarm": "NOSPACE", "memberID": str(lab.named("cp1").member)}
    await member(lab, "cp1").call("/v3/maintenance/alarm", alarm)
    await until(lambda: lab.named("cp1").session.frozen, "the alarm")


async def test_reboot_into_a_higher_quota_passes_the_gates_with_the_old_mirror_pods(lab):
    machine = lab.named("cp1")
    await fill_database(member(lab, "cp1"))
    await until(lambda: machine.session.frozen, "the alarm")
    started = max(container.started for container in machine.session.containers)
    await until(lambda: time.time() > started + 1, "a later start time, which is in whole seconds")
    await lab.apply(machine, lab.configuration("cp1", "controlplane", quota_patch(64 * MIB)), Mode.STAGED)
    async with Client(node_of(lab).address, lab.credentials()) as client:
        boots = len(lab.events("boot"))
        await client.reboot()
    await until(lambda: len(lab.events("boot")) > boots, "the reboot")
    await passes_gates(lab)
    with pytest.raises(EtcdError, match="database space exceeded"):
        await member(lab, "cp1").put("written", b"too early")
    await member(lab, "cp1").alarms(disarm=True)
    await member(lab, "cp1").put("written", bytes(MIB))


async def test_api_server_that_cannot_add_itself_to_the_service_counts_as_ready(lab, monkeypatch):
    with monkeypatch.context() as stopped:
        stopped.setattr(lab.named("cp1").session.kubeapi, "running", False)
        await raise_alarm(lab)
    assert not lab.named("cp1").session.frozen.api_servers
    address_map.use({}, Proxies(kubernetes=f"{node_of(lab).address}:6443"))
    async with WAIT_OPTIONS.client_pool(lab.credentials()) as client_pool:
        assert await KUBERNETES.unmet(client_pool, node_of(lab)) is None


async def test_alarm_during_a_change_neither_fails_its_lease_check_nor_blocks_the_next_update(lab, monkeypatch):
    monkeypatch.setattr("talos_stacks.lifecycle.node.lease_gate._ALARM_INTERVAL", 0.05)
    node, messages = node_of(lab), []
    wait_options = WaitOptions(timeout=30, report=messages.append)
    gate = LeaseGate([node], lab.credentials(), wait_options)
    await gate.record(node)
    assert gate.is_required(node)
    await raise_alarm(lab)
    await gate.wait(node)
    assert "skipping the Lease check after its change, because etcd has a NOSPACE alarm" in messages[-1]
    next_update = LeaseGate([node], lab.credentials(), wait_options)
    await next_update.wait_for_unverified([node])
    assert not await next_update.find_cut_off([node])


async def test_alarm_after_the_drain_leaves_the_cordon_with_a_warning(lab):
    node, messages = node_of(lab), []
    nodes = lab.named("cp1").session.kubeapi.nodes
    await nodes.patch("cp1", {"metadata": {"annotations": {CORDON: "true"}}, "spec": {"unschedulable": True}})
    await raise_alarm(lab)
    async with operation_context(30, lab.credentials(), messages.append) as context:
        await NodeOutage(NodeTask(node, True, (node,), 30, 0, False), *context).restore(PriorState(True, True))
    assert "may still be cordoned" in messages[-1] and "etcd has an alarm" in messages[-1]
