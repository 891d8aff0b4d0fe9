"""A plain update rolls back a node that an upgrade has left unready, and names a fault that was there before."""

import asyncio
from dataclasses import replace

import pulumi
import pytest

from talos_stacks.clients.talos import Code
from talos_stacks.lifecycle.node.annotations import ANNOTATION, Marker, Phase
from talos_stacks.lifecycle.updates.catch_up import catch_up
from talos_stacks.machinery.releases.versions import Contract
from tests.components.rollout.memory_updates import Commit
from tests.memory_cluster.errors import LostConnectionError, NotSentError, RpcError
from tests.memory_cluster.machine import VERSION

pytestmark = pytest.mark.slow

BAD, FIXED, NEXT_MINOR = "v1.13.9", "v1.13.10", "v1.14.9"
SMALL = Commit(nodes=("cp1", "w1"), timeout=30)
THREE = replace(SMALL, nodes=("cp1", "cp2", "cp3"))


@pytest.fixture
def fail(deploy, plan):
    async def upgrade(name, start=SMALL, defect="boot", **change):
        """Return a stack whose upgrade has stopped at this node."""
        stack = deploy(start)
        memory, target = stack.memory, plan(start, **(change or {"talos": BAD}))

        def break_machine():
            cause = target.schematics[name].id if "extensions" in change else change.get("talos", BAD)
            memory.defects.only = {name}
            getattr(memory.defects, defect).add(cause)

        memory.before(f"Reboot {name}", break_machine)
        stack.failure = await stack.up(target)
        assert not stack.failure.is_success
        memory.changes.clear()
        return stack

    return upgrade


def reboots(stack, name):
    calls = (change.split() for change in stack.memory.changes)
    return [call for call, target in calls if target == name and call in ("Rollback", "Install", "Reboot")]


async def find_ahead(stack, plan):
    return (await catch_up(stack.state, plan.topology, stack.memory.credentials)).ahead


def assert_runs(stack, version):
    memory = stack.memory
    assert {machine.version for machine in memory.machines.values()} == {version}
    assert memory.kubernetes.cordoned == []
    assert not any(memory.kubernetes.annotations(name) for name in memory.machines)


@pytest.mark.parametrize(
    ("name", "start", "defect"),
    [("w1", SMALL, "boot"), ("w1", SMALL, "kubelet"), ("cp1", SMALL, "kubelet"), ("cp2", THREE, "boot")],
)
async def test_revert_rolls_the_node_back_without_waiting_for_it(fail, plan, name, start, defect):
    stack = await fail(name, start, defect)
    memory, times = stack.memory, [stack.memory.clock.now]
    memory.before("Rollback", lambda: times.append(memory.clock.now))
    outcome = await stack.up(plan(start, timeout=600))
    assert outcome.is_success, outcome.summary
    assert f"on {name}: each node is not ready, so it is first rolled back to Talos {VERSION}" in "".join(outcome.notes)
    assert reboots(stack, name) == ["Rollback"]
    assert len(memory.requests("Rollback")) == 1
    assert times[1] - times[0] < 90  # The only control plane's Node is looked for several times.
    assert outcome.plan.count_reboots(name) == 1
    assert_runs(stack, VERSION)


async def test_version_that_breaks_the_only_api_server_is_rolled_back(fail, plan):
    stack = await fail("cp1", defect="api_server")
    assert (await stack.up(plan(SMALL))).is_success
    assert_runs(stack, VERSION)


@pytest.mark.parametrize("name", SMALL.nodes)
async def test_failed_upgrade_names_one_next_step_and_its_repetition_changes_nothing(fail, plan, name):
    stack = await fail(name)
    assert "revert the change and run `talos-stacks up`" in " ".join(stack.failure.summary.split())
    assert "talosctl" not in stack.failure.summary
    assert not (await stack.up(plan(SMALL, talos=BAD))).is_success
    assert reboots(stack, name) == []


@pytest.mark.parametrize("name", SMALL.nodes)
async def test_revert_of_extensions_rolls_the_node_back(fail, plan, name):
    stack = await fail(name, extensions=("siderolabs/zfs",))
    assert (await stack.up(plan(SMALL))).is_success
    assert reboots(stack, name) == ["Rollback"]
    assert stack.memory[name].schematic == plan(SMALL).schematics[name].id


@pytest.mark.parametrize("name", SMALL.nodes)
async def test_third_version_is_installed_after_the_rollback(fail, plan, name):
    stack = await fail(name)
    outcome = await stack.up(plan(SMALL, talos=FIXED))
    assert outcome.is_success, outcome.summary
    assert reboots(stack, name) == ["Rollback", "Install", "Reboot"]
    assert outcome.plan.count_reboots(name) == 2
    assert stack.memory[name].fallback[0] == VERSION
    assert_runs(stack, FIXED)


@pytest.mark.parametrize("name", SMALL.nodes)
async def test_revert_follows_a_third_version_that_hangs_too(fail, plan, name):
    stack = await fail(name)
    stack.memory.defects.boot.add(FIXED)
    assert not (await stack.up(plan(SMALL, talos=FIXED))).is_success
    assert (await stack.up(plan(SMALL))).is_success
    assert_runs(stack, VERSION)


@pytest.mark.parametrize("name", SMALL.nodes)
@pytest.mark.parametrize(("talos", "seconds"), [(VERSION, 20), (FIXED, 100)])
async def test_interrupted_rollback_is_not_undone_while_the_old_version_boots(fail, plan, name, talos, seconds):
    stack = await fail(name)
    stack.memory[name].booting_seconds = seconds
    stack.memory.after("Rollback", stack.interrupt.set)
    assert not (await stack.up(plan(SMALL, talos=talos))).is_success
    stack.interrupt = asyncio.Event()
    outcome = await stack.up(plan(SMALL, talos=talos, timeout=600))
    assert outcome.is_success, outcome.summary
    assert len(stack.memory.requests("Rollback")) == 1
    assert_runs(stack, talos)


@pytest.mark.parametrize(("error", "takes_effect"), [(LostConnectionError(), True), (NotSentError(), False)])
async def test_rollback_is_sent_again_only_if_it_has_not_arrived(fail, plan, error, takes_effect):
    stack = await fail("w1")
    stack.memory.fail("Rollback", error, times=1, takes_effect=takes_effect)
    assert (await stack.up(plan(SMALL))).is_success
    assert reboots(stack, "w1") == ["Rollback"]


async def test_node_that_talos_has_rolled_back_in_the_meantime_gets_no_rollback(fail, plan):
    stack = await fail("w1")
    machine = stack.memory["w1"]
    machine.is_flipped, machine.booting_seconds = True, 20
    stack.memory.after("MachineStatuses w1", lambda: machine.boot(at_once=False), skip=1)
    outcome = await stack.up(plan(SMALL, timeout=600))
    assert outcome.is_success and "rolled back" in "".join(outcome.notes)
    assert reboots(stack, "w1") == []


async def test_node_that_has_recovered_since_the_plan_gets_no_rollback(fail, plan):
    stack = await fail("w1", defect="kubelet")

    def recover():
        stack.memory.defects.kubelet.clear()
        stack.memory.kubernetes.register(stack.memory["w1"])

    stack.memory.after("MachineStatuses w1", recover, skip=1)
    outcome = await stack.up(plan(SMALL))
    assert outcome.is_success and "rolled back" in "".join(outcome.notes)
    assert reboots(stack, "w1") == ["Install", "Reboot"]


async def test_no_worker_is_rolled_back_while_kubernetes_is_down(fail, plan):
    stack = await fail("w1")
    stack.memory["cp1"].power_off()
    assert not (await find_ahead(stack, plan(SMALL))).rollbacks


async def test_rollback_that_boots_the_same_version_fails(fail, plan):
    stack = await fail("w1")
    stack.memory["w1"].fallback = (BAD, stack.memory["w1"].schematic)
    assert f"still runs {BAD}" in (await stack.up(plan(SMALL))).summary
    assert reboots(stack, "w1") == ["Rollback"]


async def test_rejected_rollback_fails_before_another_node_changes(fail, plan):
    stack = await fail("w1")
    stack.memory.fail("Rollback", RpcError(Code.UNKNOWN, "previous UKI not found"))
    assert "previous UKI not found" in (await stack.up(plan(SMALL))).summary
    assert reboots(stack, "cp1") == []


@pytest.mark.parametrize("name", SMALL.nodes)
async def test_installation_by_someone_else_is_not_rolled_back(fail, plan, name):
    stack = await fail(name)
    stack.memory.defects.boot.add(FIXED)
    stack.memory[name].installed = f"factory.talos.dev/installer/{stack.memory[name].schematic}:{FIXED}"
    stack.memory[name].boot()
    assert not (await stack.up(plan(SMALL))).is_success
    assert reboots(stack, name) == []


async def test_node_that_failed_for_its_config_only_is_not_rolled_back(deploy, plan):
    stack = deploy(SMALL)
    stack.memory.defects.kubelet.add("south")
    assert not (await stack.up(plan(SMALL, site="south"))).is_success
    assert not (await find_ahead(stack, plan(SMALL, talos=FIXED))).rollbacks


async def test_ready_node_of_an_unfinished_upgrade_is_not_planned_for_a_rollback(fail, plan):
    stack = await fail("w1")
    assert (await find_ahead(stack, plan(SMALL))).rollbacks == {"w1"}
    stack.memory.defects.boot.clear()
    stack.memory["w1"].boot()
    assert not (await find_ahead(stack, plan(SMALL))).rollbacks


async def test_installation_that_is_not_booted_yet_is_not_rolled_back(fail, plan):
    stack = await fail("w1")
    machine = stack.memory["w1"]
    marker = Marker(Phase.INSTALLING, machine.boot_id, f"installer:{BAD}", previous=VERSION)
    stack.memory.kubernetes.nodes["w1"]["metadata"]["annotations"][ANNOTATION] = marker.text
    assert not (await find_ahead(stack, plan(SMALL))).rollbacks


async def test_config_that_the_old_version_cannot_read_prevents_the_rollback(fail, plan):
    stack = await fail("w1")
    stack.memory["w1"].staged_config = stack.memory["w1"].config + "\n---\napiVersion: v1alpha1\nkind: LaterConfig\n"
    assert not (await find_ahead(stack, plan(SMALL))).rollbacks


async def test_node_that_fails_after_its_release_was_stored_is_rolled_back(deploy, plan):
    stack = deploy(SMALL)
    memory = stack.memory

    def stop_kubelet():
        memory.defects.only = {"w1"}
        memory.defects.kubelet.add(BAD)
        memory["w1"].activate(memory["w1"].config)

    memory.after("uncordon w1", stop_kubelet)
    assert not (await stack.up(plan(SMALL, talos=BAD))).is_success
    assert stack.state.releases["w1"].version == BAD
    assert (await stack.up(plan(SMALL))).is_success
    assert_runs(stack, VERSION)


async def test_rollback_waits_for_the_quorum_check(fail, plan):
    stack = await fail("cp1", THREE, "kubelet")
    stack.memory["cp3"].stop_etcd()
    assert "cp3 is not up" in " ".join((await stack.up(plan(THREE))).summary.split())
    assert not stack.memory.requests("Rollback")


async def test_power_cycle_preempts_the_reboot_of_the_rollback(fail, plan):
    stack = await fail("w1")
    assert (await stack.up(plan(SMALL, power_cycle=True))).is_success
    assert reboots(stack, "w1") == ["Rollback", "Reboot"]
    request = stack.memory.requests("Reboot w1")[-1]
    assert request.mode == request.POWERCYCLE


async def test_partial_update_rolls_back_only_a_node_whose_upgrade_it_runs(fail, plan, monkeypatch):
    stack = await fail("w1")
    monkeypatch.setattr("talos_stacks.components.rollout.preparation.is_partial_update", lambda _: True)
    assert (await stack.up(plan(SMALL))).is_success
    assert stack.memory.changes.index("Reboot cp1") < stack.memory.changes.index("Rollback w1")


@pytest.mark.parametrize("call", ["cordon", "Install", "Reboot"])
@pytest.mark.parametrize("talos", [BAD, VERSION])
async def test_plain_update_finishes_or_undoes_an_interrupted_upgrade(deploy, plan, call, talos):
    stack = deploy(SMALL)
    stack.memory.after(f"{call} w1", stack.interrupt.set)
    assert not (await stack.up(plan(SMALL, talos=BAD))).is_success
    stack.interrupt = asyncio.Event()
    assert (await stack.up(plan(SMALL, talos=talos))).is_success
    assert_runs(stack, talos)


def report_storage_version(memory, version):
    read = memory.handlers["EtcdStatus"]

    async def status(machine, request):
        return {"member_status": (await read(machine, request))["member_status"] | {"storage_version": version}}

    memory.handlers["EtcdStatus"] = status


@pytest.mark.parametrize("talos", [VERSION, "v1.14.10"])
@pytest.mark.parametrize(("name", "start"), [("cp1", SMALL), ("cp3", THREE)])
async def test_rollback_to_an_etcd_that_cannot_start_is_rejected_at_once(fail, plan, name, start, talos):
    stack = await fail(name, start, "kubelet", talos=NEXT_MINOR)
    report_storage_version(stack.memory, "3.7.0")
    with pytest.raises(pulumi.RunError, match=f"rollback of {name} to {VERSION}, and that takes etcd from v3.7 back"):
        await stack.up(plan(start, talos=talos))
    assert stack.memory.changes == []


async def test_last_control_plane_is_rolled_back_if_its_new_etcd_has_never_started(fail, plan):
    stack = await fail("cp3", THREE, talos=NEXT_MINOR)
    report_storage_version(stack.memory, "3.6.0")
    assert (await find_ahead(stack, plan(THREE))).etcd == Contract(3, 6)
    assert (await stack.up(plan(THREE))).is_success
    assert_runs(stack, VERSION)


@pytest.mark.parametrize("change", [{"talos": BAD}, {"site": "south"}, {"memory": 8192}])
async def test_removed_member_is_named_with_its_repair_before_any_drain(deploy, plan, change):
    stack = deploy(replace(THREE, timeout=600))
    memory = stack.memory
    memory.etcd.remove(memory["cp3"].member.id)
    outcome = await stack.up(plan(THREE, timeout=600, **change))
    assert "`talos-stacks etcd rejoin cp3`" in " ".join(outcome.summary.split())
    assert {change.split()[0] for change in memory.changes} <= {"annotate"}
    assert memory.kubernetes.annotations("cp3") == {} and memory.clock.now < 60


async def test_control_plane_without_etcd_data_may_reboot_because_that_lets_it_join(deploy, plan):
    stack = deploy(THREE)
    memory = stack.memory
    memory.etcd.remove(memory["cp3"].member.id)
    memory["cp3"].member = None
    memory["cp3"].stop_etcd()
    assert (await stack.up(plan(THREE, site="south"))).is_success


async def test_removed_member_gets_a_config_that_needs_no_reboot_and_is_then_named_at_once(deploy, plan):
    stack = deploy(THREE)
    memory = stack.memory
    memory.etcd.remove(memory["cp3"].member.id)
    patch = ("node/cp3", "machine: {sysctls: {vm.swappiness: '10'}}")
    outcome = await stack.up(plan(THREE, timeout=600, patches=(patch,)))
    assert "`talos-stacks etcd rejoin cp3`" in " ".join(outcome.summary.split())
    assert "swappiness" in memory["cp3"].config and memory.clock.now < 60
