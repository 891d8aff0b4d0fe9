"""The KubeVirt VMs that a drain would turn off permanently."""

import pytest

from talos_stacks.lifecycle.node.losses import describe_losses
from talos_stacks.lifecycle.workload.spec import SKIP, WorkloadCheck
from tests.lifecycle.node.outages import refusal, run, steps
from tests.memory_cluster.operators import run_vm

MANUAL = {"runStrategy": "Manual"}


@pytest.fixture(autouse=True)
def _without_skip(monkeypatch):
    monkeypatch.delenv(SKIP, raising=False)


@pytest.mark.parametrize(
    ("spec", "instance"),
    [
        (MANUAL, {}),
        ({"runStrategy": "RerunOnFailure"}, {}),
        ({"runStrategy": "Once"}, {}),
        (MANUAL, {"eviction": "LiveMigrateIfPossible", "can_migrate": False}),
        (MANUAL, {"eviction": "LiveMigrate", "can_migrate": False}),
        ({}, {"owner": ""}),
    ],
)
async def test_vm_that_would_stay_off_stops_the_outage_before_the_cordon(memory, spec, instance):
    run_vm(memory, "w1", spec, **instance)
    message = await refusal(memory, "reboot", "w1")
    assert "neither migrate nor restart: default/vm; stop the VMs" in message
    assert steps(memory) == []


@pytest.mark.parametrize(
    ("spec", "instance"),
    [
        ({"runStrategy": "Always"}, {}),
        ({"running": True}, {}),
        (MANUAL, {"eviction": "LiveMigrate"}),
        (MANUAL, {"eviction": "LiveMigrateIfPossible"}),
        (MANUAL, {"eviction": "External", "can_migrate": False}),
        ({}, {"owner": "VirtualMachineInstanceReplicaSet"}),
    ],
)
async def test_vm_that_migrates_or_restarts_is_evicted(memory, spec, instance):
    run_vm(memory, "w1", spec, **instance)
    await run(memory, "reboot", "w1")
    assert "evict virt-launcher-vm" in steps(memory)


async def test_plan_calls_lost_only_what_the_drain_lets_go(memory):
    run_vm(memory, "w1", MANUAL)
    memory.kubernetes.add_pod("debug", "w1", owner="")
    memory.kubernetes.add_pod("build", "w1", owner="", namespace="ci")
    memory.kubernetes.add_pod("stuck", "w2", owner="")
    memory.kubernetes.set_ready("w2", False)
    guard = WorkloadCheck(excluded_namespaces=("ci",))
    lines = await describe_losses(memory.workers, (), memory.control_planes, memory.credentials, guard=guard)
    assert lines[:-1] == [
        "warning: this will be lost:",
        "  w1: pods that no controller recreates: ci/build",
        "  w2: pods that no controller recreates: default/stuck",
        "warning: no drain will begin on a node with these, because they would not come back:",
        "  w1: pods that no controller recreates: default/debug",
        "  w1: KubeVirt VMs that neither migrate nor restart: default/vm",
    ]
