"""`talos-stacks reset` and `wipe` against machines with real etcd."""

from dataclasses import replace

import pytest

from talos_stacks.simulator.machine.hardware import Disk
from tests.cli.machines import Commands
from tests.simulator.machine.lab import Lab, until

pytestmark = [pytest.mark.asyncio(loop_scope="module")]


@pytest.fixture
def commands(cluster: Lab, tmp_path_factory: pytest.TempPathFactory, monkeypatch: pytest.MonkeyPatch) -> Commands:
    found = Commands(cluster, tmp_path_factory.mktemp("ends") / "checkout")
    found.known(monkeypatch)
    monkeypatch.setattr("sys.stdin", open("/dev/null"))  # noqa: SIM115, PTH123
    return found


async def test_nothing_is_done_before_it_is_confirmed(commands: Commands) -> None:
    for *arguments, wiped in (
        ("reset", "w1", "STATE and EPHEMERAL are wiped\nthat erases all of /var, including local volumes"),
        ("wipe", "w1", "/dev/sdb", "/dev/sdb is wiped"),
    ):
        code, _, said = await commands.run(*arguments)
        assert code == 1 and wiped in said and "nothing was done: confirm it with --yes" in said
    assert not commands.lab.events("reset")


@pytest.mark.parametrize(
    ("arguments", "said"),
    [
        (("reset", "w9"), "there is no node w9 in demo; there are: cp1, cp2, cp3, w1"),
        (("reset", "w1", "--system-labels-to-wipe", "EPHEMERAL"), "without STATE the machine keeps its configuration"),
        (("wipe", "w1", "/dev/nothing"), "/dev/nothing is no disk beside that of Talos"),
    ],
)
async def test_what_cannot_be_is_refused(commands: Commands, arguments: tuple[str, ...], said: str) -> None:
    code, _, told = await commands.run(*arguments, "--yes")
    assert code == 1 and said in told
    assert not commands.lab.events("reset")


async def test_a_cluster_that_is_kubeadms_in_part_is_not_destroyed(commands: Commands) -> None:
    old = {"name": "master-1", "role": "controlplane", "address": f"{commands.lab.network}.41"}
    commands.cluster |= {"kubeadm": {"nodes": [old]}, "secrets": {"importFrom": "secrets.yaml"}}
    commands.cluster["nodes"][0]["replaces"] = "master-1"
    code, _, told = await commands.run("destroy", "--yes")
    assert code == 1 and "members of one etcd, which would lose its majority" in told


async def test_the_disk_of_talos_is_not_wiped(commands: Commands) -> None:
    disks = await commands.lab.call(commands.lab.named("w1"), "Disks")
    system = next(disk.device_name for disk in disks.messages[0].disks if disk.system_disk)
    code, _, told = await commands.run("wipe", "w1", system, "--yes")
    assert code == 1 and f"{system} is no disk beside that of Talos" in told
    assert not commands.lab.events("reset")


async def test_a_control_plane_leaves_etcd_before_it_is_reset(commands: Commands) -> None:
    code, out, said = await commands.run("reset", "cp3", "--yes")
    assert code == 0, said
    assert "cp3 is reset; `pulumi up --refresh --stack demo` gives it its configuration again" in out
    assert [entry["member"] for entry in commands.lab.events("etcd-left")] == ["cp3"]
    machine = commands.lab.named("cp3")
    await until(lambda: machine.session and machine.session.stage == "maintenance", "maintenance")
    assert not commands.lab.events("violation")


async def test_one_of_two_control_planes_is_wiped_only_where_the_stack_accepts_it(commands: Commands) -> None:
    """The third one waits in maintenance mode since the test before."""
    machine = commands.lab.named("cp2")
    machine.hardware = replace(machine.hardware, disks=(*machine.hardware.disks, Disk("/dev/sdb")))
    commands.cluster["nodes"].pop(2)
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(
            "talos_stacks.lifecycle.node.kubernetes_node.nodes.cordon", None
        )  # nothing is changed before the quorum is asked
        code, _, said = await commands.run("wipe", "cp2", "/dev/sdb", "--yes")
    assert code == 1 and "etcd has 2 voters" in said and "if two are intended, set rollout.acceptQuorumLoss" in said
    assert not commands.lab.events("reset", "cp2")
    commands.cluster["rollout"]["acceptQuorumLoss"] = True
    code, out, said = await commands.run("wipe", "cp2", "/dev/sdb", "--yes")
    assert code == 0, said
    assert "cp2: /dev/sdb is wiped, and it takes pods again" in out
    assert len(commands.lab.events("reset", "cp2")) == 1
