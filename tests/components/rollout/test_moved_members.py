"""Moved control planes of the simulator catch up with a real, busy etcd."""

import pytest
from talos_stacks.components.rollout.address_moves import AddressMoves

from talos_stacks.clients.talos import Client
from talos_stacks.lifecycle.address_move.spec import pending_moves
from talos_stacks.simulator.machine.services.etcd_member import EtcdProcess
from talos_stacks.state.deployed import AppliedConfig, DeployedState
from tests.cli.machines import member
from tests.components.rollout.memory_stack import machine_secrets
from tests.components.rollout.site import CONTROL_PLANES, StackFile
from tests.simulator.machine.etcd_load import keep_writing, outrun_absent_member
from tests.simulator.machine.lab import Mode, etcd, running, until

pytestmark = pytest.mark.slow


@pytest.fixture
async def lab(tmp_path, monkeypatch):
    monkeypatch.setattr("talos_stacks.lifecycle.node.config_trial.SETTLE", 0.3)
    async for lab in running(tmp_path, etcd()):
        lab.secrets = machine_secrets()
        yield lab


def state_of(files):
    topology, configs = files.render()
    nodes = {node.name: AppliedConfig(node.name, str(node.address), configs[node.name]) for node in topology.nodes}
    return DeployedState(nodes=nodes, is_bootstrapped=True)


async def move(lab, files, state):
    topology, configs = files.render()
    await AddressMoves(topology, state, configs, lab.credentials()).run(pending_moves(topology, state))


async def peer_urls(lab):
    async with Client(lab.named("cp1").session.address, lab.credentials()) as client:
        return {member.id: member.peer_urls[0] for member in await client.etcd_members()}


def outrun_after_reboot(lab, name, monkeypatch):
    """Start a rebooted member only after it has missed more writes than the leader keeps."""
    start, first_boot = EtcdProcess.start, lab.named(name).session

    async def start_late(process, *arguments):
        if lab.named(name).session is not first_boot:  # Talos 1.15 also restarts etcd for a new address.
            await outrun_absent_member(member(lab, "cp1"))
        await start(process, *arguments)

    monkeypatch.setattr(EtcdProcess, "start", start_late)


async def test_member_that_misses_thousands_of_writes_catches_up_in_its_move_or_in_the_next_update(lab, monkeypatch):
    files = StackFile(lab.network)
    files.hardware = {"installDisk": {"path": "/dev/sda", "ambiguous": True}}
    files.octets, files.timeout = dict(CONTROL_PLANES), 300
    state = state_of(files)
    for name, octet in CONTROL_PLANES.items():
        await lab.apply(await lab.in_maintenance(name, octet), state.nodes[name].text)
    await lab.bootstrap(lab.named("cp1"))
    await until(lambda: len(lab.events("etcd-voting")) == 2 and len(lab.events("kubelet-joined")) >= 3, "the cluster")
    lab.named("cp1").session.spawn(keep_writing(member(lab, "cp1")))
    before = await peer_urls(lab)

    with monkeypatch.context() as patch:  # As behind a firewall, only Talos can tell etcd.
        patch.setattr("talos_stacks.clients.talos.etcd_direct.PORT", 2378)
        outrun_after_reboot(lab, "cp3", patch)
        files.octets["cp3"] = 33
        await move(lab, files, state)

    # A new DHCP lease moves a node behind etcd's back.
    state, machine = state_of(files), lab.named("cp2")
    outrun_after_reboot(lab, "cp2", monkeypatch)
    files.octets["cp2"] = 32
    await lab.apply(machine, files.render()[1]["cp2"], Mode.STAGED)
    await machine.power_off()
    await machine.power_on()
    await until(lambda: machine.session and machine.session.etcd and machine.session.etcd.alive, "its start")
    await move(lab, files, state)

    assert await peer_urls(lab) == {
        key: url.replace(".13:", ".33:").replace(".12:", ".32:") for key, url in before.items()
    }
    assert lab.journal.violations() == []
