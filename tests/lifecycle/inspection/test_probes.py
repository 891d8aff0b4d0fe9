"""The probes of the table of effects, with the node's answers given."""

from unittest.mock import AsyncMock

import pytest

from talos_stacks.clients.talos import Code, NotReady, TalosError
from talos_stacks.clients.talos.gen.resources_pb2 import SecurityStateSpec, SystemDiskSpec
from talos_stacks.clients.talos.hardware import VolumeStatus
from talos_stacks.clients.talos.models import Resource, Service
from talos_stacks.lifecycle.inspection.effects import Inspection, RunningNode, inspect_node
from talos_stacks.machineconfig.schematic import installed_schematic
from talos_stacks.machinery import Configuration
from tests.components.rollout.support import lab_topology
from tests.lifecycle.inspection.support import DISKS, config, problems
from tests.simulator.machine.devices import ENCRYPTION, volume

NEW_NODE = Inspection({}, {})
ENCRYPTED = config(volume("a", "true", encryption=ENCRYPTION, filesystem={"type": "xfs"}))
READY = {"phase": "READY", "location": "/dev/sda1", "encryption_provider": "LUKS2"}


async def inspect(wanted, *, status=None, services=(), cmdline=b"", error=None, secure_boot=False, **stack):
    topology = lab_topology(**stack)
    specs = {
        "VolumeStatuses": {"u-a": VolumeStatus(**status)} if status else {},
        "SecurityStates": {"securitystate": SecurityStateSpec(secure_boot=secure_boot)},
        "Disks": {disk.dev_path: disk for disk in DISKS},
        "SystemDisks": {"system-disk": SystemDiskSpec(dev_path="/dev/vda")},
    }

    def resources(_, kind):
        return {key: Resource(key, "1", 0, spec.SerializeToString()) for key, spec in specs[kind.split(".")[0]].items()}

    client = AsyncMock()
    client.resources.side_effect, client.read.return_value, client.logs.return_value = error or resources, cmdline, ""
    client.services.return_value = {service.id: service for service in services}
    client.schematic.return_value = installed_schematic(topology.images["default"])
    return await inspect_node(RunningNode(topology, topology.workers[0], client, wanted))


@pytest.mark.parametrize(
    ("status", "problem", "blocks"),
    [
        (None, "has no VolumeStatus", True),
        ({"phase": "WAITING"}, "is in phase waiting", True),
        ({"phase": "FAILED", "error_message": "xfs != luks"}, "is in phase failed: xfs != luks", True),
        (READY | {"encryption_provider": "NONE"}, "is not encrypted", True),
        (READY | {"encryption_failed_syncs": ["slot 1: no KMS"]}, "lacks an encryption key: slot 1: no KMS", True),
        (READY | {"configured_encryption_keys": ["tpm"]}, "keeps the encryption keys tpm", False),
        (READY | {"filesystem": "EXT4"}, "is formatted as ext4", False),
    ],
)
async def test_volume_must_be_ready_as_configured(status, problem, blocks):
    (fault,) = (await inspect(ENCRYPTED, status=status)).all_faults
    assert fault.subject == "volume u-a" and fault.problem.startswith(problem) and fault.blocks is blocks


async def test_fault_is_new_only_if_the_same_request_is_known_to_have_worked():
    failed = {"phase": "FAILED", "error_message": "a"}
    now = await inspect(ENCRYPTED, status=failed)
    assert now.new_since(await inspect(ENCRYPTED, status=READY | {"configured_encryption_keys": ["nodeID"]}))
    assert now.new_since(await inspect(ENCRYPTED, status=READY | {"filesystem": "EXT4"}))
    assert now.new_since(await inspect(config(volume("a", "false")), status=failed))
    assert not now.new_since(await inspect(ENCRYPTED, status=failed | {"error_message": "b"}))
    assert not now.new_since(await inspect(ENCRYPTED, error=TalosError("a", Code.UNAVAILABLE, "no connection")))


@pytest.mark.parametrize(
    ("scope", "count"),
    [({}, 0), ({"value": "volume u-a"}, 0), ({"value": "link a"}, 1), ({"node": "lab-worker-02"}, 1)],
)
async def test_waiver_covers_its_node_and_subject(scope, count):
    inspection = await inspect(ENCRYPTED, waivers=[{"check": "node-fault", "reason": "a test", **scope}])
    assert len(inspection.all_faults) == count


async def test_other_system_disk_is_reported_and_does_not_block():
    inspection = await inspect(config(install={"diskSelector": {"serial": "NVME1"}}))
    assert problems(inspection.all_faults) == ["installDisk: does not select /dev/vda, which Talos runs from"]
    assert "systemLabelsToWipe: []" in inspection.all_faults[0].hint and not inspection.new_since(NEW_NODE)


async def test_kernel_arguments_must_be_on_the_command_line():
    images = {"default": {"extraKernelArgs": ["-console", "console=ttyS1", "iommu=pt", "quiet", "a=1", "-a"]}}
    inspection = await inspect(config(), images=images, cmdline=b"console=ttyS1 iommu=off quiet\n")
    assert problems(inspection.new_since(NEW_NODE)) == ["kernel argument iommu: is not in /proc/cmdline"]


async def test_extension_services_must_run_or_have_finished():
    states = {"ext-a": "Running", "ext-b": "Finished", "ext-c": "Failed", "dashboard": "Failed"}
    inspection = await inspect(config(), services=[Service(name, state, None, "why") for name, state in states.items()])
    assert problems(inspection.new_since(NEW_NODE)) == ["service ext-c: is Failed: why"]


async def test_secure_boot_that_is_off_blocks_only_a_new_node_or_one_that_had_it():
    images = {"default": {"secureBoot": True}}
    on, off = [await inspect(config(), images=images, secure_boot=state) for state in (True, False)]
    assert problems(off.new_since(NEW_NODE)) == ["secureBoot: Talos reports that Secure Boot is off"]
    assert off.new_since(on) and not off.new_since(off) and not on.all_faults


@pytest.mark.parametrize(
    ("reads_config", "error", "withheld"),
    [
        (False, TalosError("a", Code.PERMISSION_DENIED, "not authorized"), ["manifests"]),
        (True, TalosError("a", Code.PERMISSION_DENIED, "not authorized"), []),
        (False, TalosError("a", Code.UNAVAILABLE, "no connection"), []),
        (False, NotReady("a", "an answer", "none", ""), []),
    ],
)
async def test_only_the_manifests_are_withheld_from_a_role_that_cannot_read_the_config(reads_config, error, withheld):
    topology, client = lab_topology(), AsyncMock()
    client.resources.side_effect = client.services.side_effect = error
    active = config() if reads_config else Configuration((), config().release)
    inspection = await inspect_node(RunningNode(topology, topology.controlplanes[0], client, active))
    assert inspection.withheld == withheld
    assert inspection.unknown.keys() == {"volumes and encryption", "extension services", "manifests"} - {*withheld}
