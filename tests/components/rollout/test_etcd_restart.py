"""From Talos 1.15, an etcd setting restarts one member at a time, behind the quorum check and without a drain."""

import asyncio
from dataclasses import replace
from types import SimpleNamespace

import pulumi
import pytest

from talos_stacks.cli.commands.preview.text import headline
from talos_stacks.clients.talos import NotReady
from talos_stacks.core.errors import OperationError
from talos_stacks.lifecycle.health.etcd import views
from talos_stacks.lifecycle.node.etcd_member import quorum_lock
from talos_stacks.lifecycle.rollout.changes import NodeState, compare_cluster
from talos_stacks.lifecycle.rollout.plan import UpdateFacts, plan_rollout
from talos_stacks.state.deployed import InstalledTalos
from tests.components.rollout.memory_stack import NEEDS_REBOOT, config_of

pytestmark = pytest.mark.slow

OLD, NEW = "v1.14.9", "v1.15.0"
PLANES = ["cp1", "cp2", "cp3"]
QUOTA = "cluster: {etcd: {extraArgs: {quota-backend-bytes: '4294967296'}}}"
BAD = "cluster: {etcd: {extraArgs: {heartbeat-interval: '9999'}}}"
IMAGE = "cluster: {etcd: {image: 'registry.k8s.io/etcd:v3.7.6'}}"
SUBNETS = "cluster: {etcd: {listenSubnets: [192.0.2.0/24]}}"
NETWORK = "machine: {network: {kubespan: {mtu: 1400}}}"


def deploy(stack, *patches, control_planes=3, version=NEW):
    memory = stack.deploy(control_planes, 0, version)
    for name, machine in memory.machines.items():
        machine.config = config_of("controlplane", *patches)
        stack.state.nodes[name] = replace(stack.state.nodes[name], text=machine.config)
        machine.etcd_stop_seconds = 1.2
        memory.kubernetes.register(machine)
    return memory


def update(stack, *patches, version=NEW, **rollout):
    stack.start_update(*patches, version=version, rollout=rollout, timeout=8)


async def apply_all(stack):
    """Start all nodes together, as Pulumi does, and return the errors."""
    results = await asyncio.gather(*map(stack.apply_config, stack.memory.machines), return_exceptions=True)
    return [result for result in results if result]


def restarts(memory):
    return [machine.etcd_restarts for machine in memory.machines.values()]


def applied(memory):
    return [change.split()[1] for change in memory.changes if change.startswith("ApplyConfiguration")]


@pytest.mark.parametrize(
    ("before", "after"),
    [([], [QUOTA]), ([QUOTA], []), ([], [IMAGE]), ([], [SUBNETS])],
    ids=["new argument", "removed argument", "image", "listen subnets"],
)
async def test_next_member_restarts_only_once_the_previous_one_runs_with_the_setting(stack, before, after):
    memory, seen = deploy(stack, *before), []

    def observe():
        settled = [not machine.etcd_config and machine.etcd_state == "Running" for machine in memory.machines.values()]
        seen.append((restarts(memory), all(settled)))

    memory.after("EtcdForfeitLeadership", observe, times=3)
    update(stack, *after)
    assert await apply_all(stack) == []
    assert seen == [([0, 0, 0], True), ([1, 0, 0], True), ([1, 1, 0], True)]
    assert stack.steps == [f"ApplyConfiguration {name}" for name in PLANES] and restarts(memory) == [1, 1, 1]


async def test_subnets_that_select_the_same_address_wait_for_no_restart(stack):
    memory = deploy(stack, "cluster: {etcd: {advertisedSubnets: [192.0.2.0/24]}}")
    update(stack, "cluster: {etcd: {advertisedSubnets: [192.0.2.0/25]}}")
    assert await apply_all(stack) == []
    assert applied(memory) == PLANES and restarts(memory) == [0, 0, 0]


async def test_member_does_not_restart_while_etcd_needs_it_for_quorum(stack):
    memory = deploy(stack, control_planes=2)
    update(stack, QUOTA)
    with pytest.raises(NotReady, match="quorum would be lost"):
        await stack.apply_config("cp1")
    assert applied(memory) == []
    update(stack, QUOTA, acceptQuorumLoss=True)
    assert await apply_all(stack) == [] and restarts(memory) == [1, 1]


async def test_next_holder_of_the_quorum_lock_sees_the_member_stop(stack):
    memory = deploy(stack)
    memory["cp1"].etcd_stop_seconds, memory["cp1"].etcd_start_seconds = 0.2, 3
    others = []

    async def check_quorum():
        async with (
            quorum_lock(memory["cp2"].ref, memory.credentials, memory.wait_options()),
            memory.client_pool() as pool,
        ):
            return [view.name for view in await views(pool, memory.control_planes) if not view.up]

    memory.after("EtcdForfeitLeadership", lambda: others.append(asyncio.create_task(check_quorum())))
    update(stack, QUOTA)
    await stack.apply_config("cp1")
    assert await others[0] == ["cp1"]


@pytest.mark.parametrize("control_planes", [1, 3])
async def test_bad_setting_stops_at_the_first_member_and_is_reverted(stack, control_planes):
    memory = deploy(stack, control_planes=control_planes)
    memory.defects.etcd.add("9999")
    update(stack, BAD)
    errors = await apply_all(stack)
    assert "etcd is Waiting" in str(errors[0]) and applied(memory) == ["cp1"]
    update(stack)
    await stack.apply_config("cp1")
    assert memory["cp1"].etcd_leader and memory["cp1"].boots == 1


async def test_image_that_cannot_be_pulled_stops_no_member(stack):
    memory = deploy(stack)
    memory.missing_tags.add("v3.7.6")
    update(stack, IMAGE)
    with pytest.raises(OperationError, match=r"cp1 .* was not changed: cannot pull .*v3.7.6"):
        await stack.apply_config("cp1")
    assert applied(memory) == []


async def test_trial_of_a_network_change_with_an_etcd_setting_is_behind_the_quorum_check(stack):
    memory = deploy(stack, control_planes=2)
    update(stack, QUOTA, NETWORK)
    with pytest.raises(NotReady, match="quorum would be lost"):
        await stack.apply_config("cp1")
    assert applied(memory) == []


async def test_trial_with_a_bad_etcd_setting_is_not_kept(stack):
    memory = deploy(stack)
    memory.defects.etcd.add("9999")
    update(stack, BAD, NETWORK)
    with pytest.raises(pulumi.RunError, match="was not kept"):
        await stack.apply_config("cp1")
    assert "9999" not in memory["cp1"].config


@pytest.mark.parametrize(("running", "in_file", "reboots"), [(OLD, NEW, True), (NEW, OLD, False)])
async def test_version_that_the_node_runs_decides_between_reboot_and_restart(stack, running, in_file, reboots):
    memory = deploy(stack, version=running)
    update(stack, QUOTA, version=in_file)
    await stack.apply_config("cp1")
    assert ("cordon cp1" in stack.steps, "Reboot cp1" in stack.steps) == (reboots, reboots)
    assert memory["cp1"].etcd_restarts == (not reboots) and len(memory.requests("EtcdForfeitLeadership")) == 1


async def test_reboot_for_another_setting_also_applies_the_etcd_setting(stack):
    memory = deploy(stack)
    update(stack, QUOTA, NEEDS_REBOOT)
    await stack.apply_config("cp1")
    assert (memory["cp1"].boots, memory["cp1"].etcd_restarts) == (2, 0)


async def test_higher_quota_reaches_every_member_during_an_alarm(stack):
    memory = deploy(stack)
    update(stack, "machine: {sysctls: {vm.swappiness: '1'}}")  # This gives the Nodes their labels.
    assert await apply_all(stack) == []
    memory.etcd.alarms.append((memory["cp1"].member.id, "NOSPACE"))
    update(stack, QUOTA)
    assert await apply_all(stack) == [] and restarts(memory) == [1, 1, 1]


@pytest.mark.parametrize(
    ("old", "new", "control_planes", "expected"),
    [
        (OLD, OLD, 3, ["Drained and rebooted"]),
        (NEW, NEW, 3, ["etcd restarts, one member at a time"]),
        (OLD, NEW, 3, ["Drained and rebooted", "etcd restarts, one member at a time"]),
        (NEW, NEW, 1, ["etcd restarts, one member at a time", "The Kubernetes API is unavailable"]),
    ],
)
async def test_plan_names_the_restarts_and_drains_only_for_a_reboot(stack, old, new, control_planes, expected):
    deploy(stack, control_planes=control_planes, version=old)
    update(stack, QUOTA, version=new)

    def states(version, config):
        return dict.fromkeys(stack.memory.machines, NodeState(talos=InstalledTalos(version, ""), config=config))

    sides = states(old, config_of("controlplane")), states(new, config_of("controlplane", QUOTA))
    plan = plan_rollout(compare_cluster(*sides, stack.topology), UpdateFacts())
    assert [title for title, _ in headline(SimpleNamespace(rollout=plan, unreachable_removals={}))] == expected
