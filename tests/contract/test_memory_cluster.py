"""The cluster in memory, in each recorded state, answers an administrator and an anonymous client as real Talos did."""

import asyncio
from functools import partial

import pytest

from talos_stacks.clients.talos import Client
from talos_stacks.clients.talos.hardware import Content, read_disks, read_specs
from tests.contract.calls import ADMIN, ANONYMOUS, Inputs
from tests.contract.differences import DIFFERENCES, MEMORY_DIFFERENCES, METAL_DIFFERENCES, VM_DIFFERENCES
from tests.contract.mismatches import assert_answers_as_recorded, assert_differences_occur
from tests.contract.phases import MAINTENANCE, observe_phase, recorded_phases
from tests.contract.recorder import record_again
from tests.contract.recordings import METAL_STATES, STATES, VM, VM_STATE, answers, find, load, recorded_version
from tests.memory_cluster.clock import VirtualClock
from tests.memory_cluster.cluster import MemoryCluster
from tests.memory_cluster.connection import HANDLERS
from tests.memory_cluster.machine import Disk
from tests.memory_cluster.resources import RESOURCES

NAMES = [*STATES, *METAL_STATES, VM_STATE]
ROLES = (ADMIN, ANONYMOUS)
IMAGE = "factory.talos.dev/installer/0a1b:v1.13.8"
WITHOUT_RECORDING = {
    *("BlockDeviceWipe", "Containers", "Dmesg", "ImageList", "Logs", "ServiceRestart", "Shutdown", "Upgrade"),
    *("AddressSpecs", "AdmissionControlConfigs", "AuditPolicyConfigs", "AuthorizationConfigs", "BlockDevices"),
    *("Infos", "KubeletConfigs", "KubeletSecrets", "KubernetesRootSecrets", "KubernetesSecrets", "Members"),
    *("ExtraManifestsConfigs", "Nodenames", "StaticPods", "SystemDisks", "UnattendedInstallStatuses"),
    *("EtcdSpecs", "Rollback", "StaticPodStatuses"),
}
NOT_COMPARED = {
    **dict.fromkeys(WITHOUT_RECORDING, "there is no recording of it"),
    "DiscoveredVolumes": "its recording has no calls, so the test of the disks compares it",
}
"""The calls and resource types that are in none of the recordings in ``NAMES``, with the reason."""


def before_bootstrap(memory):
    memory.etcd.members.clear()
    for node in memory.control_planes:
        memory[node.name].member = None


async def recover_without_snapshot(memory):
    before_bootstrap(memory)
    async with Client(memory["cp1"].address, memory.credentials) as client:
        await client.bootstrap(recover=True)


def kill_etcd(memory):
    message = 'Error running Containerd(etcd), going to restart forever: task "etcd" failed: exit code 137'
    memory["cp1"].services["etcd"] = ("Waiting", False, message)


def lose_quorum(memory):
    memory["cp2"].power_off()
    memory["cp3"].power_off()


SETUPS = {
    "maintenance": lambda memory: memory["cp1"].enter_maintenance(),
    "maintenance-iso": lambda memory: memory["cp1"].enter_maintenance(),
    "controlplane-before-bootstrap": before_bootstrap,
    "controlplane-bootstrap-recover-without-snapshot": recover_without_snapshot,
    "controlplane-learner": lambda memory: setattr(memory["cp1"].member, "is_learner", True),
    "controlplane-etcd-just-killed": kill_etcd,
    "controlplane-quorum-lost": lose_quorum,
    "installer-fails": lambda memory: setattr(memory["cp1"], "installer_exit_code", 1),
}
"""How a healthy cluster gets into each recorded state in which it is not healthy."""


def recorded_disks(recording):
    disks = answers(recording, "disks")[0]["messages"][0].get("disks", ())
    return [
        Disk(
            name=disk["device_name"].removeprefix("/dev/"),
            serial=disk.get("serial", ""),
            is_system="system_disk" in disk,
            size=int(disk.get("size", 0)),
        )
        for disk in disks
    ]


async def record_in_memory(memory, name):
    state = name.rpartition("/")[2]
    machine = memory["w1" if state.startswith("worker") else "cp1"]
    machine.version = "v1.14.9" if name == VM_STATE else recorded_version(name.partition("/")[0])
    machine.schematic = "0a1b"
    if any(call["call"] == "disks" for call in load(name)["calls"]):
        machine.disks = recorded_disks(load(name))
    memory.etcd.snapshot = b"snapshot"
    memory.missing_tags = {"v1.99.0", "v1.34.99"}
    if state in SETUPS and (pending := SETUPS[state](memory)):
        await pending
    inputs = Inputs(machine.active_config, IMAGE)
    return await record_again(name, machine.address, {ADMIN: memory.credentials}, inputs)


@pytest.fixture(scope="module")
def recorded(tmp_path_factory):
    """The counterpart of each recording by name, and the names of all calls and resource types in them."""
    counterparts, calls = {}, set()
    for name in NAMES:
        with pytest.MonkeyPatch.context() as monkeypatch, VirtualClock().installed(monkeypatch) as clock:
            memory = MemoryCluster(clock).populate()
            memory.install(monkeypatch, tmp_path_factory.mktemp("locks"))
            counterparts[name] = asyncio.run(record_in_memory(memory, name))
        calls |= {call.name for call in memory.calls}
    return counterparts, calls


@pytest.mark.parametrize("name", NAMES)
def test_memory_cluster_answers_as_recorded(name, recorded):
    of_the_recording = DIFFERENCES if name in STATES else VM_DIFFERENCES if name == VM_STATE else METAL_DIFFERENCES
    assert_answers_as_recorded([name], recorded[0], (*of_the_recording, *MEMORY_DIFFERENCES), ROLES)


def test_every_listed_difference_still_occurs(recorded):
    assert_differences_occur(NAMES, recorded[0], MEMORY_DIFFERENCES, ROLES)


def test_every_call_and_resource_is_compared_or_listed(recorded):
    assert (HANDLERS.keys() | RESOURCES.keys()) - recorded[1] == NOT_COMPARED.keys()


async def test_disks_have_the_recorded_paths_and_sizes(memory):
    """A machine in memory has no partitions, and every disk is a SATA disk."""
    step = load(f"{VM}/volume-growth")["steps"][0]
    real = {it["dev_path"]: int(it.get("size", 0)) for it in load("v1.14/proxmox/virtio-scsi-pci")["disks"]}
    memory["w1"].disks = [Disk(path.removeprefix("/dev/"), "", size=size) for path, size in real.items()]
    memory["w2"].disks = [Disk("sdb", "", size=step["disk"])]
    async with Client(memory["w1"].address, memory.credentials) as client:
        assert {disk.dev_path: disk.size for disk in await read_disks(client)} == real
    async with Client(memory["w2"].address, memory.credentials) as client:
        discovered = await read_specs(client, "runtime", "DiscoveredVolumes.block", Content)
    assert {name: it.size for name, it in discovered.items()} == {"sdb": step["discovered"]["sdb"]}


async def upgrade(client):
    await client.pull(IMAGE)
    await client.install(IMAGE)
    await client.reboot()


@pytest.mark.parametrize(
    ("name", "start"),
    [
        *((name, Client.reboot) for name in find("timeline-reboot")),
        *((name, partial(Client.reset, reboot=True)) for name in find("timeline-reset-graceful")),
        (f"{VM}/timeline-upgrade", upgrade),
    ],
)
async def test_memory_cluster_goes_through_the_recorded_phases(memory, name, start):
    machine, expected = memory["cp1"], recorded_phases(name)
    seen = [await observe_phase(machine.address, memory.credentials)]
    async with Client(machine.address, memory.credentials) as client:
        await start(client)
    while len(seen) < len(expected):
        phase = await observe_phase(machine.address, memory.credentials)
        if phase != seen[-1]:
            seen.append(phase)
        if phase.stage == MAINTENANCE:
            async with Client(machine.address, None) as client:
                await client.apply(machine.active_config)
        await asyncio.sleep(0.04)
    assert seen == expected
