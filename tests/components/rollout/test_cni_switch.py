"""The waiver `cni-change` covers the outage from the switch until the last reboot, and nothing else."""

from unittest.mock import AsyncMock

import pulumi
import pytest

from talos_stacks.clients.talos import NotReady
from talos_stacks.lifecycle.node.annotations import CNI_BOOT, CNI_SWITCH
from talos_stacks.lifecycle.rollout.cni_switch import CniSwitch
from talos_stacks.lifecycle.rollout.reboot import RollingReboot
from talos_stacks.topology import load
from tests.components.rollout import memory_stack
from tests.memory_cluster.errors import HttpError

pytestmark = pytest.mark.slow

NODES = ("cp1", "w1", "w2")
NEW_CNI = "machine: {sysctls: {net.ipv4.ip_forward: '1'}}"
LATER = "machine: {sysctls: {vm.swappiness: '1'}}"


class Cluster:
    """Its application is down from the first new config until all nodes have rebooted, or while ``is_broken``."""

    def __init__(self, stack, monkeypatch):
        self.stack = stack
        self.memory = memory = stack.deploy(workers=2)
        self.is_broken = False
        self._monkeypatch = monkeypatch
        self._old_boots = set()
        self.web = memory.workloads.add("web")
        memory.max_calls = 50_000
        memory.workloads.crashes = lambda *_: self.is_broken or not self._old_boots.isdisjoint(self._boots())
        memory.after("ApplyConfiguration w1", lambda: self._old_boots.update(self._boots()))
        waivers = [{"check": "cni-change", "reason": "planned"}]
        monkeypatch.setattr(memory_stack, "load", lambda raw: load(raw | {"waivers": waivers}))

    async def up(self, patch, *, switches=False, nodes=NODES):
        switch = self._switch()
        topology = await switch.begin_update(switches=switches)
        with self._monkeypatch.context() as patches:
            patches.setattr(self.stack, "_topology", lambda *_: topology)
            self.stack.start_update(patch)
        for name in nodes:
            await self.stack.apply_config(name)
        await switch.finish_update()
        await self.stack.rollout.workload.finish()

    async def reboot(self, *names):
        memory, switch = self.memory, self._switch()
        command = RollingReboot(await switch.begin_reboots(), NODES, memory.credentials, memory.wait_options())
        await command.run(names, AsyncMock())
        await switch.finish_reboots()

    def annotated(self, key):
        return [name for name in NODES if key in self.memory.kubernetes.annotations(name)]

    def _switch(self):
        self.stack.start_update()
        return CniSwitch(self.stack.topology, self.memory.credentials, self.memory.wait_options())

    def _boots(self):
        return {machine.boot_id for machine in self.memory.machines.values()}


@pytest.fixture
def cluster(stack, monkeypatch):
    return Cluster(stack, monkeypatch)


async def test_switch_its_repetition_and_reboots_in_parts_pass_while_the_application_is_down(cluster):
    await cluster.up(NEW_CNI, switches=True)
    await cluster.up(NEW_CNI, nodes=())
    await cluster.reboot("cp1", "w1")
    assert cluster.memory.workloads.ready_on(cluster.web) == []
    assert cluster.memory.warnings[-1].endswith("until these nodes have rebooted for the new CNI: w2")

    await cluster.reboot("w2")

    assert cluster.memory.workloads.ready_on(cluster.web) == ["w1", "w2"]
    assert cluster.annotated(CNI_SWITCH) == cluster.annotated(CNI_BOOT) == []
    assert cluster.memory.kubernetes.workload_records == {}


async def test_interrupted_switch_continues_although_the_control_planes_have_it(cluster):
    cluster.memory.hang("ApplyConfiguration w1", times=1)
    with pytest.raises(NotReady):
        await cluster.up(NEW_CNI, switches=True)

    await cluster.up(NEW_CNI, nodes=("w1", "w2"))

    assert cluster.memory.warnings[-1].endswith("cp1, w1 and w2")


@pytest.mark.parametrize("is_reverted", [False, True])
async def test_last_reboot_and_the_next_update_fail_if_the_application_stays_down(cluster, is_reverted):
    await cluster.up(NEW_CNI, switches=True)
    if is_reverted:
        await cluster.up(LATER, switches=True)
    cluster.is_broken = True

    with pytest.raises(NotReady, match="Deployment default/web to have 2 ready pods"):
        await cluster.reboot(*NODES)
    with pytest.raises(pulumi.RunError, match="Deployment default/web to have 2 ready pods"):
        await cluster.up(NEW_CNI, nodes=())


async def test_update_after_reboots_by_hand_fails_if_the_application_stays_down(cluster):
    await cluster.up(NEW_CNI, switches=True)
    cluster.is_broken = True
    for machine in cluster.memory.machines.values():
        machine.boot()

    with pytest.raises(pulumi.RunError, match="Deployment default/web to have 2 ready pods"):
        await cluster.up(NEW_CNI, nodes=())


@pytest.mark.parametrize("command", ["up", "reboot"])
async def test_leftover_waiver_turns_no_check_off(cluster, command):
    memory = cluster.memory
    await cluster.up(NEW_CNI, switches=True)
    await cluster.reboot(*NODES)
    memory.changes.clear()
    for call in ("ApplyConfiguration w1", "Reboot w1"):
        memory.after(call, lambda: setattr(cluster, "is_broken", True))

    with pytest.raises((NotReady, pulumi.RunError), match="Deployment default/web"):
        await (cluster.up(LATER) if command == "up" else cluster.reboot(*NODES))

    assert not {"ApplyConfiguration w2", "Reboot w2"}.intersection(memory.changes)


async def test_checks_stay_on_if_the_workloads_cannot_be_noted(cluster):
    cluster.memory.fail("annotate", HttpError(403, "forbidden"))
    cluster.stack.start_update()
    topology = cluster.stack.topology

    switch = CniSwitch(topology, cluster.memory.credentials, cluster.memory.wait_options())

    assert await switch.begin_update(switches=True) is topology
    assert "although cni-change is waived" in cluster.memory.warnings[-1]
