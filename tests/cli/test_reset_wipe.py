"""`talos-stacks reset`, `wipe` and `destroy` against simulated nodes with real etcd."""

from unittest.mock import Mock

import pytest
import yaml

from talos_stacks.clients.talos import Client
from talos_stacks.clients.talos.hardware import read_hardware
from talos_stacks.lifecycle.inspection.disks import disk_faults
from talos_stacks.lifecycle.inspection.effects import probe_system_disk
from tests.cli.machines import Commands, add_data_disk, succeed
from tests.lifecycle.inspection.support import GIB, config
from tests.simulator.machine.lab import Lab, until

pytestmark = [pytest.mark.slow, pytest.mark.asyncio(loop_scope="module")]


@pytest.fixture
def commands(cluster: Lab, tmp_path_factory: pytest.TempPathFactory, monkeypatch: pytest.MonkeyPatch) -> Commands:
    runner = Commands(cluster, tmp_path_factory.mktemp("ends") / "checkout")
    runner.patch_state(monkeypatch)
    monkeypatch.setattr("sys.stdin", open("/dev/null"))  # noqa: SIM115, PTH123
    return runner


async def test_system_disk_is_not_wiped(commands: Commands) -> None:
    disks = await commands.lab.call(commands.lab.named("w1"), "Disks")
    system = next(disk.device_name for disk in disks.messages[0].disks if disk.system_disk)
    code, _, err = await commands.run("wipe", "w1", system, "--yes")
    assert code == 1 and f"not a writable data disk: {system};" in err
    assert not commands.lab.events("reset")


async def test_control_plane_leaves_etcd_before_reset(commands: Commands) -> None:
    code, out, err = await commands.run("reset", "cp3", "--yes")
    assert err.index("etcd snapshot from") < err.index("next: ")
    assert code == 0, err
    assert "cp3 was reset; run `talos-stacks up --refresh --stack demo` to configure it again" in out
    assert [entry["member"] for entry in commands.lab.events("etcd-left")] == ["cp3"]
    machine = commands.lab.named("cp3")
    await until(lambda: machine.session and machine.session.stage == "maintenance", "maintenance")
    assert not commands.lab.events("violation")


async def test_wiping_one_of_two_control_planes_needs_accept_quorum_loss(commands: Commands, monkeypatch) -> None:
    """The third control plane is in maintenance mode since the previous test."""
    add_data_disk(commands.lab.named("cp2"))
    commands.cluster["nodes"].pop(2)
    commands.patch_state(monkeypatch)
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(
            "talos_stacks.lifecycle.node.kubernetes_node.nodes.cordon", None
        )  # the node must not be cordoned before the quorum check
        code, _, err = await commands.run("wipe", "cp2", "/dev/sdb", "--yes")
    assert code == 1 and "etcd has 2 voters" in err and "if two are intended, set rollout.acceptQuorumLoss" in err
    assert not commands.lab.events("reset", "cp2")
    commands.cluster["rollout"]["acceptQuorumLoss"] = True
    code, out, err = await commands.run("wipe", "cp2", "/dev/sdb", "--yes")
    assert code == 0, err
    assert "cp2: wiped /dev/sdb; the node is schedulable again" in out
    assert len(commands.lab.events("reset", "cp2")) == 1


@pytest.mark.exhaustive
async def test_advice_frees_a_node_for_another_install_disk(commands: Commands) -> None:
    machine, moved = commands.lab.named("w1"), config(install={"disk": "/dev/sdb"})
    address, system_disk = machine.hardware.address, machine.partitions.system_disk
    add_data_disk(machine)
    data = machine.partitions.add("/dev/sdb", "u-data", GIB)
    async with Client(address, commands.lab.credentials()) as client:
        (fault,) = [fault async for fault in probe_system_disk(Mock(config=moved, client=client))]
    assert system_disk in fault.problem
    setting = yaml.safe_load(fault.hint.split("`")[1].removeprefix("rollout.reset."))
    commands.cluster["rollout"]["reset"] = setting
    await succeed(commands, "reset", "w1", "--yes")
    await until(lambda: machine.session and machine.session.stage == "maintenance", "maintenance")
    async with Client(address, None) as client:
        assert list(disk_faults(moved, await read_hardware(client), is_new=True)) == []
    assert list(machine.partitions) == [data]
