"""Neither a command nor an import begins while a machine or etcd says that an address is another node's."""

from pathlib import Path
from types import SimpleNamespace

import pulumi
import pytest
from talos_stacks.components.rollout.import_gate import CHANGE_IMPORTED, ImportGate

from talos_stacks.core.errors import CliError
from talos_stacks.engine.cluster.context import ClusterContext, Requirements
from talos_stacks.engine.stack_file import StackFile
from talos_stacks.lifecycle.health.identity import find_proven
from talos_stacks.state.deployed import DeployedState
from talos_stacks.topology import load
from tests.e2e.support.small import small_cluster


def topology_of(memory):
    nodes = [
        {"name": name, "role": machine.role, "address": machine.address, "installDisk": {"serial": name}}
        for name, machine in memory.machines.items()
    ]
    network = {"nodes": "192.0.2.0/24", "gateway": "192.0.2.254"}
    return load(small_cluster("bare-metal") | {"nodes": nodes, "network": network, "endpoint": "https://k8s.test:6443"})


def begin_command(memory, **requirements):
    stack = StackFile("own", Path("Pulumi.own.yaml"), {})
    context = ClusterContext(stack, topology_of(memory), memory.credentials, None, Requirements(**requirements))
    context.require_identities()


def assert_rejected(memory, name, **requirements):
    with pytest.raises(CliError, match=rf"{name} \({memory[name].address}\)"):
        begin_command(memory, **requirements)
    assert memory.changes == []


@pytest.mark.parametrize("name", ["cp2", "w1"])
def test_command_rejects_another_machine_as_its_target_or_as_a_control_plane_unless_it_is_declared_lost(memory, name):
    memory[name].cluster_name = "other"
    assert_rejected(memory, name, targets=["w1"])
    begin_command(memory, targets=["w1"], besides=[name])
    begin_command(memory, targets=["w1"], identity=False)


def test_command_passes_machines_that_are_down_blank_or_not_involved(memory):
    memory["cp1"].power_off()
    memory["w1"].enter_maintenance()
    memory["w2"].cluster_name = "other"
    begin_command(memory, targets=["w1"])
    assert {call.server for call in memory.calls} == {"cp2", "cp3"}


def test_dead_node_is_rejected_if_etcd_has_another_node_at_its_address(memory):
    memory["cp1"].power_off()
    memory["cp1"].member.name = "cp3"
    assert_rejected(memory, "cp1")


def test_dead_worker_is_rejected_if_it_is_an_etcd_member(memory):
    memory["w1"].power_off()
    memory.etcd.add("w1", "192.0.2.99")
    assert_rejected(memory, "w1", targets=["w1"])


async def test_import_that_may_change_its_nodes_takes_over_no_other_machine(memory, monkeypatch):
    monkeypatch.setenv(CHANGE_IMPORTED, "1")
    monkeypatch.setattr(pulumi, "ResourceHook", lambda _, callback: callback)

    async def create_first_node():
        gate = ImportGate(topology_of(memory), DeployedState(), None, pulumi.Output.from_input(memory.credentials))
        await gate.hooks.before_create[0](SimpleNamespace(name="cp1"))

    await create_first_node()
    memory["w2"].cluster_name = "other"
    with pytest.raises(pulumi.RunError, match="w2"):
        await create_first_node()
    assert memory.changes == []


async def test_only_a_talos_machine_that_answers_as_its_node_is_proven(memory):
    memory.add("old", "controlplane", has_talos=False)
    memory["cp2"].power_off()
    memory["cp3"].cluster_name = "other"
    assert await find_proven(memory.control_planes, memory.credentials) == {"cp1"}
