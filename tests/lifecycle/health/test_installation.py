"""The wait for a first installation ends early only for a failure that Talos will not get over."""

import json
from math import inf

import pytest

from talos_stacks.clients.talos import Code
from talos_stacks.clients.talos.gen.resources_pb2 import UnattendedInstallStatusSpec, VolumeStatusSpec
from talos_stacks.clients.talos.models import Stage
from talos_stacks.lifecycle.health.cluster import query_node
from talos_stacks.lifecycle.health.conditions import API_RESPONDS, BOOTED, INSTALLED, rebooted
from talos_stacks.lifecycle.health.installation import diskless_tpm_volume, reconfigure_hint
from talos_stacks.lifecycle.health.pulling import FailedPull
from tests.documents import document
from tests.lifecycle.health.queries import ask, check, pull_retry_line, seen
from tests.memory_cluster.errors import RpcError

IMAGE = "factory.talos.dev/installer/abc:v1.14.9"
CONFIG = json.dumps({"version": "v1alpha1", "machine": {"type": "worker", "install": {"image": IMAGE}}})
FAILED_PULL = [f'[talos] pulling "{IMAGE}"', pull_retry_line(IMAGE)]
EXIT = 'task "upgrade" failed: exit code 1'
NO_RETRY = "; Talos does not try again until the machine reboots"


@pytest.fixture
def machine(memory):
    """The worker w1, which is booting."""
    memory["w1"].stage, memory["w1"].version, memory["w1"].config = Stage.BOOTING, "v1.14.9", CONFIG
    return memory["w1"]


def report(machine, phase, error=""):
    machine.resources["UnattendedInstallStatuses"] = {"install": UnattendedInstallStatusSpec(phase=phase, error=error)}


async def installed(machine):
    return await check(machine.cluster, INSTALLED, machine.name)


@pytest.mark.parametrize(
    ("phase", "error", "problem", "final", "final_after"),
    [
        ("PENDING", "", "has not finished", False, inf),
        ("WAITING_FOR_REBOOT", "", "has not finished", False, inf),
        ("INSTALLING", EXIT, f"has not finished; {EXIT}", False, inf),
        ("PENDING", "no disk matched", "failed: no disk matched", False, 15),
        ("FAILED", "no space", "failed: no space", True, inf),
        ("FAILED", "2 error(s) occurred: timeout", "failed: 2 error(s) occurred: timeout", False, inf),
    ],
)
async def test_unattended_installation_is_awaited_until_it_fails(machine, phase, error, problem, final, final_after):
    report(machine, phase, error)
    machine.kernel_log.append("[1.0]: Error: about something else")
    unmet = await installed(machine)
    assert (unmet.seen, unmet.final, unmet.final_after) == (f"the installation {problem}", final, final_after)
    assert ("correct installDisk" in unmet.hint) is problem.startswith("failed")
    assert "restart the machine" not in unmet.hint


@pytest.mark.parametrize(("stage", "phase"), [(Stage.BOOTING, "INSTALLED"), (Stage.RUNNING, "FAILED")])
async def test_node_that_has_been_installed_passes(machine, stage, phase):
    machine.stage = stage
    report(machine, phase, "an earlier error")
    assert await installed(machine) is None


@pytest.mark.parametrize(("version", "needs_restart"), [("v1.14.8", True), ("v1.14.7", False), ("dev", False)])
async def test_new_config_repairs_a_failed_installer_only_if_talos_runs_it_again(
    machine, dated, version, needs_restart
):
    version_of = machine.cluster.handlers["Version"]
    machine.cluster.handlers["Version"] = lambda *call: version_of(*call) | {"version": {"tag": version}}
    report(machine, "FAILED", EXIT)
    dated("MachineConfigs", 1)
    unmet = await installed(machine)
    assert unmet.seen == f"the installation failed: {EXIT}{NO_RETRY if needs_restart else ''}"
    assert unmet.final is ("restart the machine" in unmet.hint) is needs_restart


async def test_last_error_of_the_installer_is_quoted_without_secrets(machine):
    report(machine, "FAILED", EXIT)
    machine.kernel_log += ["[1.0]: Error: an earlier one", "[2.0]: Error: bad token abcdef.0123456789abcdef"]
    assert seen(await installed(machine)) == f"the installation failed: {EXIT}: bad token [redacted]{NO_RETRY}"


@pytest.mark.parametrize(("config_age", "final"), [(9, False), (10, True), (None, True)])
async def test_failure_does_not_count_against_a_later_config(machine, dated, config_age, final):
    report(machine, "FAILED", "no space")
    dated("UnattendedInstallStatuses", 10)
    if config_age is None:
        machine.resources["MachineConfigs"] = {}
    else:
        dated("MachineConfigs", config_age)
    assert (await installed(machine)).final is final


@pytest.mark.parametrize(
    ("stage", "is_unattended", "log", "config", "is_named"),
    [
        (Stage.INSTALLING, False, FAILED_PULL, CONFIG, True),
        (Stage.BOOTING, True, FAILED_PULL, CONFIG, True),
        (Stage.INSTALLING, False, ['[talos] pulling "another:v1"', *FAILED_PULL], CONFIG, True),
        (Stage.INSTALLING, False, FAILED_PULL, "", False),
        (Stage.INSTALLING, False, [*FAILED_PULL, FAILED_PULL[0]], CONFIG, False),
        (Stage.INSTALLING, False, [], CONFIG, False),
        (Stage.REBOOTING, False, FAILED_PULL, CONFIG, False),
    ],
    ids=["sequence", "unattended", "second image", "corrected image", "new attempt", "no pull", "finished"],
)
async def test_gate_and_status_name_a_current_failure_to_pull_the_installer(
    memory, machine, stage, is_unattended, log, config, is_named
):
    machine.stage, machine.kernel_log, machine.config = stage, log, config
    if is_unattended:
        report(machine, "INSTALLING")
    unmet = await installed(machine)
    assert unmet and isinstance(unmet, FailedPull) is is_named
    async with memory.client_pool() as client_pool:
        status = await query_node(client_pool, machine.ref)
    assert [(pull.user, pull.image) for pull in status.failed_pulls] == [("installer", IMAGE)] * is_named
    assert status.installation == ("the installation has not finished" if is_unattended else "")


async def test_status_of_a_running_node_has_no_failed_installation(memory):
    report(memory["w1"], "FAILED", "no space")
    async with memory.client_pool() as client_pool:
        assert (await query_node(client_pool, memory["w1"].ref)).installation == ""


@pytest.mark.parametrize(("disks", "passes"), [("system", True), ("blank", False), ("none", True)])
async def test_booting_node_is_installed_if_it_has_a_system_disk_or_is_a_container(machine, disks, passes):
    machine.disks = {"system": machine.disks, "blank": machine.disks[1:], "none": []}[disks]
    assert seen(await installed(machine)) == (None if passes else "the machine stage is booting")
    assert not machine.cluster.requests("MachineConfigs")


@pytest.mark.parametrize(
    ("code", "problem", "may_have_halted"),
    [
        (Code.PERMISSION_DENIED, None, False),
        (Code.INTERNAL, "injected error", False),
        (Code.UNAVAILABLE, "injected error", True),
    ],
)
async def test_only_an_unknown_resource_type_means_that_no_installation_runs(machine, code, problem, may_have_halted):
    machine.cluster.fail("UnattendedInstallStatuses", RpcError(code))
    unmet = await installed(machine)
    assert seen(unmet) == problem
    assert bool(unmet and "the machine halts" in unmet.hint) is may_have_halted


@pytest.mark.parametrize(("condition", "final_after"), [(INSTALLED, 10), (rebooted("old"), 10), (API_RESPONDS, inf)])
async def test_maintenance_mode_ends_only_the_wait_for_a_configured_node(memory, condition, final_after):
    memory["w1"].enter_maintenance()
    unmet = await check(memory, condition, "w1")
    assert (unmet.final, unmet.final_after) == (False, final_after)
    assert "=w1 talos-stacks up --refresh`" in unmet.hint


def test_command_that_configures_nodes_again_names_the_stack():
    assert "=a,b talos-stacks up --refresh --stack lab`" in reconfigure_hint("a", "b", stack="lab")


def add_volume(machine, key, phase, error="no disks matched selector"):
    """The config also has a key that only a later Talos knows."""
    encryption = {"provider": "luks2", "keys": [{"slot": 0, key: {}}]}
    machine.config += "\n---\n" + document("UserVolumeConfig", name="keys", encryption=encryption, newKey=1)
    machine.resources["VolumeStatuses"] = {
        "u-keys": VolumeStatusSpec(phase=phase, error_message=error),
        "u-other": VolumeStatusSpec(phase="FAILED"),
    }


@pytest.mark.parametrize(
    ("version", "key", "phase", "blocks"),
    [
        ("v1.14.9", "tpm", "FAILED", True),
        ("v1.14.8", "tpm", "FAILED", False),
        ("v1.14.9", "nodeID", "FAILED", False),
        ("v1.14.9", "tpm", "WAITING", False),
    ],
)
async def test_failed_user_volume_holds_the_boot_only_with_a_tpm_key(memory, machine, version, key, phase, blocks):
    machine.version = version
    add_volume(machine, key, phase)
    unmet = await installed(machine)
    assert (unmet and unmet.final_after) == (60 if blocks else None)
    assert ("the kubelet waits for volume u-keys" in seen(await check(memory, BOOTED, "w1"))) is blocks


@pytest.mark.parametrize(("error", "name"), [("no disks matched selector", "u-keys"), ("the TPM is locked", "")])
async def test_tpm_volume_is_diskless_only_if_no_disk_matches(memory, machine, error, name):
    add_volume(machine, "tpm", "FAILED", error)
    assert await ask(memory, diskless_tpm_volume, name="w1") == name


@pytest.mark.parametrize("cause", ["the installation failed: no space", "volume EPHEMERAL is in phase failed"])
async def test_obstacle_of_a_boot_is_named_and_may_still_be_repaired(memory, machine, cause):
    machine.resources["VolumeStatuses"] = {"EPHEMERAL": VolumeStatusSpec(phase="FAILED")}
    if "installation" in cause:
        report(machine, "FAILED", "no space")
    unmet = await check(memory, BOOTED, "w1")
    assert (unmet.seen, unmet.final) == (f"the machine stage is booting; {cause}", False)
