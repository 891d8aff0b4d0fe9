"""Failed Talos upgrades report the last observation and a hint, and succeed on a retry once the cause is fixed."""

from types import SimpleNamespace

import pytest

from talos_stacks.clients.talos.gen.resources_pb2 import VolumeStatusSpec
from talos_stacks.clients.talos.models import Stage
from talos_stacks.core.errors import OperationError
from tests.lifecycle.node.outages import NEW_VERSION, leftovers, run
from tests.lifecycle.talos_upgrade.kills import killed
from tests.memory_cluster.machine import VERSION
from tests.simulator.machine.devices import volume

pytestmark = pytest.mark.slow


async def assert_fails(memory, name, expected, **fields):
    with pytest.raises(OperationError, match=expected):
        await run(memory, "upgrade", name, **fields)


async def assert_succeeds(memory, name, operation="upgrade", **fields):
    """Run the upgrade. With all earlier attempts, it installs once, reboots no other node, and leaves nothing."""
    await run(memory, operation, name, **({"timeout": 4} | fields))
    assert memory[name].version == NEW_VERSION
    assert memory.changes.count(f"Install {name}") + memory.changes.count(f"Upgrade {name}") == 1
    assert {call.target for call in memory.calls if call.name in ("Reboot", "Upgrade")} == {name}
    assert leftovers(memory, name) == []


async def test_full_disk_fails_the_installer_without_a_reboot(memory):
    install, output = memory.handlers["Install"], "Error: write /boot/B/vmlinuz: no space left on device\n"
    memory.handlers["Install"] = lambda *_: [{"progress": {"message": output}}, {"progress": {"exit_code": 1}}]
    expected = rf"w1 \(.*\): the installer failed with exit code 1: .*no space left on device; .* still runs {VERSION}"
    await assert_fails(memory, "w1", expected)
    assert not memory.requests("Reboot")
    memory.handlers["Install"] = install
    memory.changes.clear()
    await assert_succeeds(memory, "w1")


@pytest.mark.parametrize("version", ["v1.14.8", "v1.14.9"])
async def test_tpm_volume_without_a_disk_stops_an_upgrade_to_a_release_that_waits_for_it(memory, version):
    encryption = {"provider": "luks2", "keys": [{"slot": 0, "tpm": {}}]}
    memory["w1"].config = volume("keys", "false", encryption=encryption)
    status = VolumeStatusSpec(phase="FAILED", error_message="no disks matched selector for volume")
    memory["w1"].resources["VolumeStatuses"] = {"u-keys": status}
    target = {"version": version, "image": f"registry.example.net/installer:{version}", "timeout": 4}
    if version == "v1.14.9":
        await assert_fails(memory, "w1", "not upgraded, because volume u-keys has a TPM key and finds no", **target)
        assert memory.changes == []
        status.error_message = "the TPM is locked"  # which the reboot repairs
    await run(memory, "upgrade", "w1", **target)
    assert memory["w1"].version == version


async def test_node_that_never_comes_back_times_out(memory):
    memory["w1"].boot_seconds = 1000
    expected = (
        r"w1 \(.*\): waited \d+ s for the node to come back from its reboot; last seen: .*; check the node's console"
        r".*`rollout.rebootMode: powercycle`"
    )
    await assert_fails(memory, "w1", expected)
    memory["w1"].boot()
    await assert_succeeds(memory, "w1")


async def test_node_that_hangs_while_booting_times_out(memory):
    memory["cp2"].booting_seconds = 100
    expected = r"cp2 \(.*\): waited \d+ s for the node to be running and ready; last seen: the machine stage is booting"
    await assert_fails(memory, "cp2", expected)
    memory.clock.advance(100)
    await assert_succeeds(memory, "cp2")


async def test_lagging_learner_blocks_upgrading_another_control_plane(memory):
    """The other control plane is not installed either."""
    memory["cp3"].member.is_learner = True
    expected = (
        r"cp2 \(.*\): waited \d+ s for etcd quorum to allow the node to go down; last seen: .*cp3 is still a"
        r" learner.*if it does not catch up, rejoin it with `talos-stacks etcd rejoin"
    )
    await assert_fails(memory, "cp2", expected)
    assert not memory.requests("Install") and leftovers(memory, "cp2") == []
    memory["cp3"].member.is_learner = False
    await assert_succeeds(memory, "cp2")


async def test_drain_timeout_fails_the_upgrade_and_uncordons(memory):
    memory.kubernetes.protected.add("app-w1")
    await assert_fails(memory, "w1", "w1: drain timed out after 1 s: default/app-w1: Cannot evict pod as it")
    assert not memory.requests("Install")
    assert leftovers(memory, "w1") == [], "the Node is uncordoned"
    memory.kubernetes.protected.clear()
    await assert_succeeds(memory, "w1")


async def test_drain_timeout_is_tolerated_if_configured(memory):
    memory.kubernetes.protected.add("app-w1")
    await assert_succeeds(memory, "w1", go_on_undrained=True)
    assert any("drain timed out" in line and "continuing anyway" in line for line in memory.lines)


async def test_control_plane_going_down_blocks_upgrading_another(memory):
    """The other node's etcd is still healthy at that point."""
    memory["cp3"].stage = Stage.UPGRADING
    await assert_fails(memory, "cp1", "cp3 is unknown: the node is rebooting or shutting down")
    assert not memory.requests("Install")
    memory["cp3"].boot()
    await assert_succeeds(memory, "cp1")


@pytest.mark.parametrize(
    ("name", "operation", "least"), [("w1", "upgrade", 7), ("cp2", "upgrade", 8), ("w1", "staged upgrade", 4)]
)
async def test_upgrade_killed_after_any_call_resumes_with_one_installation(memory, name, operation, least):
    after = 1
    while await killed(SimpleNamespace(run=lambda: run(memory, operation, name)), after):
        await assert_succeeds(memory, name, operation)
        memory[name].version = VERSION
        memory.changes.clear()
        after += 1
    assert after > least
