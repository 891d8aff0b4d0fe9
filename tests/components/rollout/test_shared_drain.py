"""A machine change, an upgrade and a config share one drain, and a failure leaves no config behind."""

from functools import partial
from types import SimpleNamespace

import pulumi
import pytest
from talos_stacks.components.rollout.upgrade_preflight import InstallerPullError

from talos_stacks.clients.talos import ApplyMode, Code, NotReady
from talos_stacks.clients.talos.models import Stage
from talos_stacks.core.errors import OperationError
from talos_stacks.lifecycle.node.annotations import CORDON
from talos_stacks.lifecycle.node.config_trial import MARK, SETTLE
from talos_stacks.state.deployed import InstalledTalos
from tests.components.rollout.memory_stack import HEALTH_CHECKS, NEEDS_REBOOT, config_of
from tests.documents import document
from tests.lifecycle.node.outages import NEW_VERSION
from tests.memory_cluster.errors import RpcError
from tests.memory_cluster.machine import VERSION
from tests.memory_cluster.storage import Ceph
from tests.reports import reported

pytestmark = pytest.mark.slow

POWER_OFF = ["cordon w1", "Shutdown w1", "update w1"]
CONFIG = ["ApplyConfiguration w1", "Reboot w1"]
UPGRADE = ["Install w1", "Reboot w1"]
SYSCTL = "machine: {sysctls: {vm.swappiness: '1'}}"
MODULE = "machine: {kernel: {modules: [{name: zfs}]}}"
TIME_SERVER = "machine: {time: {servers: [time.example.net]}}"
VOLUME_WITHOUT_DISK = document(
    "UserVolumeConfig", name="data", provisioning={"minSize": "1GB", "diskSelector": {"match": "false"}}
)


@pytest.mark.parametrize(
    ("patches", "version", "shared"),
    [
        ([NEEDS_REBOOT], VERSION, CONFIG),
        ([], NEW_VERSION, UPGRADE),
        ([NEEDS_REBOOT], NEW_VERSION, ["Install w1", *CONFIG]),
    ],
)
async def test_later_steps_stay_in_the_drain_of_a_machine_change(stack, patches, version, shared):
    memory = stack.deploy()
    Ceph(memory)
    stack.start_update(*patches, version=version, rollout=HEALTH_CHECKS)
    await stack.change_machine("w1")
    assert stack.steps == [*POWER_OFF, *shared, "uncordon w1"]
    assert memory["w1"].version == version
    assert memory["w1"].config == (MARK if patches else "") + config_of("worker", *patches)
    assert bool(memory.requests("ApplyConfiguration")) is bool(patches)


async def test_any_config_reboots_in_the_same_drain_if_the_apply_mode_says_so(stack):
    stack.deploy()
    stack.start_update(SYSCTL, rollout={"applyMode": "reboot"})
    await stack.change_machine("w1")
    assert stack.steps == [*POWER_OFF, *CONFIG, "uncordon w1"]


async def test_live_machine_change_shares_no_drain(stack):
    memory = stack.deploy()
    stack.start_update(version=NEW_VERSION, powers_off=lambda _: False)
    await stack.change_machine("w1")
    assert stack.steps == ["update w1"]
    assert not memory.requests("Pull")


@pytest.mark.parametrize("has_update", [True, False])
async def test_volume_grows_in_the_reboot_of_the_upgrade(stack, has_update):
    stack.deploy()
    stack.resize_disk("w1")
    stack.start_update(version=NEW_VERSION, powers_off=lambda _: False)
    await (stack.change_machine if has_update else stack.grow_volumes)("w1")
    assert stack.steps == ["update w1"] * has_update + ["cordon w1", *UPGRADE, "uncordon w1"]


async def test_preflight_of_a_shared_upgrade_precedes_the_machine_change(stack):
    stack.deploy().fail("Pull", RpcError(Code.NOT_FOUND))
    stack.start_update(version=NEW_VERSION)
    with pytest.raises(InstallerPullError):
        await stack.change_machine("w1")
    assert stack.steps == []


async def test_node_that_its_machine_change_has_broken_takes_no_further_step(stack):
    memory = stack.deploy()
    stack.start_update(NEEDS_REBOOT)
    await stack.before_change("w1")
    memory["w1"].boot()
    memory["w1"].stage = Stage.BOOTING
    with pytest.raises(NotReady):
        await stack.after_change("w1")
    assert stack.steps == ["cordon w1", "Shutdown w1", "uncordon w1"]


@pytest.mark.parametrize(
    ("patches", "is_new", "shares", "warns"),
    [([NEEDS_REBOOT], False, False, True), ([NEEDS_REBOOT], True, True, False), ([], False, False, False)],
)
async def test_control_plane_shares_no_drain_while_a_worker_needs_its_change(stack, patches, is_new, shares, warns):
    stack.deploy()["w1"].power_off()
    if is_new:
        stack.forget("w1")
    stack.start_update(*patches)
    await stack.change_machine("cp1")
    assert ("Reboot cp1" in stack.steps) is shares
    assert stack.has_warned("w1") is warns
    if warns:
        assert list(reported().deviating) == ["cp1"]


async def test_worker_shares_its_drain_once_another_has_recovered(stack):
    memory = stack.deploy(workers=2)
    memory["w2"].power_off()
    stack.start_update(NEEDS_REBOOT)
    await stack.change_machine("w2")
    await stack.change_machine("w1")
    assert stack.steps == ["update w2", *POWER_OFF, *CONFIG, "uncordon w1"]


@pytest.mark.parametrize(("fails_after", "boots"), [("Version", 1), ("Reboot", 2)])
@pytest.mark.parametrize("running", [VERSION, NEW_VERSION])
async def test_shared_drain_waits_for_the_health_checks(stack, running, fails_after, boots):
    memory = stack.deploy()
    memory["w1"].version = running
    memory.after(fails_after, Ceph(memory).degrade)
    stack.start_update(NEEDS_REBOOT, version=NEW_VERSION, rollout=HEALTH_CHECKS)
    with pytest.raises((OperationError, NotReady), match="HEALTH_WARN"):
        await stack.pass_upgrade_gates("w1")
    assert (memory["w1"].boots, memory.kubernetes.cordoned) == (boots, [])


@pytest.mark.parametrize("call", ["ApplyConfiguration", "Reboot"])
async def test_failed_upgrade_leaves_no_staged_config(stack, call):
    memory = stack.deploy()
    memory.fail(call, RpcError(Code.INTERNAL, "no space left"), times=1)
    stack.start_update(NEEDS_REBOOT, version=NEW_VERSION)
    with pytest.raises(OperationError, match="no space left"):
        await stack.pass_upgrade_gates("w1")
    assert (memory["w1"].boots, memory.kubernetes.cordoned) == (1, [])
    memory["w1"].boot()
    assert memory["w1"].config == config_of("worker")


async def test_config_that_the_old_version_rejects_gets_a_second_reboot(stack):
    stack.deploy().fail("ApplyConfiguration", RpcError(Code.INVALID_ARGUMENT), times=1)
    stack.start_update(NEEDS_REBOOT, version=NEW_VERSION)
    await stack.pass_upgrade_gates("w1")
    assert stack.steps == ["cordon w1", *UPGRADE, *CONFIG, "uncordon w1"]
    assert stack.has_warned("w1")
    assert list(reported().deviating) == ["w1"]


async def test_config_that_a_rollback_might_not_boot_follows_the_upgrade(stack):
    stack.deploy()
    stack.state.releases["w1"] = InstalledTalos("custom", "")
    stack.start_update(NEEDS_REBOOT, version=NEW_VERSION)
    await stack.pass_upgrade_gates("w1")
    assert stack.steps == ["cordon w1", *UPGRADE, *CONFIG, "uncordon w1"]


async def test_config_that_does_not_fit_the_hardware_is_never_booted(stack):
    stack.deploy()
    stack.start_update(NEEDS_REBOOT, VOLUME_WITHOUT_DISK, version=NEW_VERSION)
    with pytest.raises(pulumi.RunError, match="data"):
        await stack.pass_upgrade_gates("w1")
    assert stack.steps == ["cordon w1", *UPGRADE, "uncordon w1"]
    assert list(reported().deviating) == ["w1"]


async def test_network_change_has_time_to_cut_the_node_off_before_its_gate(stack):
    memory = stack.deploy()
    memory.after("Reboot", partial(memory.clock.later, SETTLE, partial(setattr, memory["w1"], "is_reachable", False)))
    stack.start_update(NEEDS_REBOOT, document("NetworkDefaultActionConfig", ingress="block"))
    with pytest.raises(NotReady):
        await stack.change_machine("w1")


@pytest.mark.parametrize("is_reverted", [False, True])
async def test_config_step_has_nothing_to_do_while_the_node_runs_its_early_config(stack, is_reverted):
    memory = stack.deploy()
    stack.start_update(NEEDS_REBOOT, version=NEW_VERSION)
    await stack.pass_upgrade_gates("w1")
    assert [request.mode for request in memory.requests("ApplyConfiguration")] == [ApplyMode.STAGED.value]
    if is_reverted:
        memory["w1"].config = config_of("worker")
    gates = stack.rollout.configuration_gates(None)
    args = SimpleNamespace(name="w1", new_inputs={"machineConfigurationInput": config_of("worker", NEEDS_REBOOT)})
    await gates.before_update[-1](args)
    await gates.after_update[-1](args)
    assert memory["w1"].boots == (3 if is_reverted else 2)


@pytest.mark.parametrize(("staged", "arguments"), [(True, ["nosmt"]), (False, ["nosmt"]), (True, [])])
async def test_only_a_staged_upgrade_boots_a_config_with_the_arguments_for_its_installer(stack, staged, arguments):
    memory = stack.deploy()
    memory["w1"].files["/proc/cmdline"] = b"nosmt"
    desired = config_of("worker", NEEDS_REBOOT, "machine: {install: {grubUseUKICmdline: false}}") + "# a comment\n"
    stack.start_update(version=NEW_VERSION, rollout={"staged": staged}, image={"extraKernelArgs": arguments})
    stack.rollout.registry.configs["w1"] = pulumi.Output.from_input(desired)
    await stack.pass_upgrade_gates("w1")
    if staged and arguments:
        assert "nosmt" in memory["w1"].config
    else:
        assert memory["w1"].config == MARK + desired


async def test_new_kernel_module_is_applied_before_a_shared_upgrade(stack):
    memory = stack.deploy()
    stack.start_update(MODULE, version=NEW_VERSION)
    await stack.change_machine("w1")
    assert stack.steps == [*POWER_OFF, "ApplyConfiguration w1", *UPGRADE, "uncordon w1"]
    assert "zfs" in memory["w1"].config


@pytest.mark.parametrize(
    ("version", "missing", "is_applied"),
    [
        ("v1.14.1", "", True),
        (NEW_VERSION, "", False),
        *(("v1.14.1", it, False) for it in ("release", "state", "config")),
    ],
)
async def test_choice_for_a_minor_version_is_applied_before_a_known_upgrade_to_it(stack, version, missing, is_applied):
    memory = stack.deploy()
    stack.start_update(TIME_SERVER, version=version, image={"extraKernelArgs": ["nosmt"]})
    known = {"release": stack.state.releases, "state": stack.state.nodes, "config": stack.rollout.registry.configs}
    if missing:
        del known[missing]["w1"]
    await stack.pass_upgrade_gates("w1")
    assert ("time.example.net" in memory["w1"].config) is is_applied


def leave_early_config(memory, name, *patches):
    """Make the node unready with a config that a failed update has booted ahead of the state."""
    memory[name].config = MARK + config_of(memory[name].role, *patches)
    memory[name].unmet = ("services",)


@pytest.mark.parametrize(("name", "patch", "boots"), [("w1", NEEDS_REBOOT, 2), ("cp1", SYSCTL, 1)])
async def test_early_config_that_has_broken_a_node_is_corrected_before_any_upgrade(stack, name, patch, boots):
    memory = stack.deploy()
    leave_early_config(memory, name, patch)
    memory.kubernetes.cordon("w1", CORDON)
    stack.start_update(version=NEW_VERSION)
    await stack.pass_upgrade_gates("w1")
    assert (memory[name].config, memory[name].boots) == (MARK + config_of(memory[name].role), boots)
    assert any(line.startswith(f"{name} ") for line in stack.log["info"])


@pytest.mark.parametrize("reason", ["held", "not in the state", "not interrupted", "not early", "as desired", "ready"])
async def test_no_other_config_is_changed_ahead_of_its_gates(stack, reason):
    memory = stack.deploy()
    name = "w1" if reason == "not interrupted" else "cp1"
    leave_early_config(memory, name, *([] if reason == "as desired" else [SYSCTL]))
    match reason:
        case "held":
            stack.node_settings[name] = {"hold": True}
        case "not in the state":
            stack.forget(name)
        case "not early":
            memory[name].config = memory[name].config.removeprefix(MARK)
        case "ready":
            memory[name].unmet = ()
    stack.start_update(version=NEW_VERSION)
    await stack.pass_upgrade_gates("w1")
    assert stack.steps == []
