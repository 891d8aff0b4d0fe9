"""Upgrades: the running version changes only with a reboot."""

import asyncio
from typing import Any

import pytest
from grpclib import GRPCError, Status

from talos_stacks.clients.talos.gen.common_pb2 import NS_CRI
from talos_stacks.clients.talos.gen.cosi_pb2 import GetRequest, ListRequest
from talos_stacks.clients.talos.gen.image_pb2 import ImageServicePullRequest
from talos_stacks.clients.talos.gen.machine_pb2 import ReadRequest, ResetRequest, SequenceEvent, UpgradeRequest
from talos_stacks.clients.talos.gen.resources_pb2 import MACHINE_STAGE_RUNNING, MachineStatusSpec
from talos_stacks.simulator.image_factory.images import Registry, canonicalize
from talos_stacks.simulator.machine import boot
from talos_stacks.simulator.machine.machine import SimulatedMachine
from talos_stacks.simulator.machine.releases import can_upgrade
from talos_stacks.simulator.machine.system_disk import SystemDisk, image_schematic, image_version
from tests.simulator.machine.lab import Lab, until
from tests.simulator.machine.patches import SCHEMATIC, installer
from tests.simulator.machine.support import NEXT, installed, pull, request_of, start_machine, wait_for_version
from tests.versions import CONTRACT_1_13, DEFAULT, NEXT_TALOS_PATCH, TALOS

pytestmark = pytest.mark.slow


async def install(lab: Lab, machine: SimulatedMachine, image: str) -> tuple[int, str]:
    """Pull and install an image. Return the installer's exit code and output."""
    await pull(lab, machine, image)
    progress = [step.progress for step in await lab.stream(machine, "LifecycleService/Upgrade", request_of(image))]
    assert progress[-1].WhichOneof("response") == "exit_code"
    return progress[-1].exit_code, "".join(step.message for step in progress[:-1]).strip()


async def boot_id(lab: Lab, machine: SimulatedMachine) -> bytes:
    """Return the kernel's boot ID."""
    (response,) = await lab.stream(machine, "Read", ReadRequest(path="/proc/sys/kernel/random/boot_id"))
    return bytes(response.bytes)


async def resource(lab: Lab, machine: SimulatedMachine, kind: str, name: str) -> Any:
    """Return a resource from the runtime namespace."""
    return (await lab.call(machine, "State/Get", GetRequest(namespace="runtime", type=kind, id=name))).resource


def test_version_and_schematic_are_parsed_from_installer_image() -> None:
    assert image_version(NEXT, "") == NEXT_TALOS_PATCH
    assert image_schematic(NEXT) == SCHEMATIC
    assert image_version("host:5000/installer@sha256:abc", "v1.13.9") == "v1.13.9"
    assert image_schematic("ghcr.io/siderolabs/installer:v1.13.0") == ""


@pytest.mark.parametrize(
    ("image", "exists"),
    [
        (NEXT, True),
        (f"factory.talos.dev/metal-installer-secureboot/{SCHEMATIC}:v1.13.0", True),
        (f"factory.talos.dev/installer/{SCHEMATIC}:v1.13.0", True),
        (f"mirror.internal:5000/factory/nocloud-installer/{SCHEMATIC}:v1.13.0", True),
        (f"factory.talos.dev/metal-installer/{SCHEMATIC}:v1.99.0", False),
        (f"factory.talos.dev/metal-installer/{'0' * 64}:v1.13.0", False),
        (f"factory.talos.dev/abacus-installer/{SCHEMATIC}:v1.13.0", False),
        (f"factory.talos.dev/metal-installer/{SCHEMATIC}", False),
        ("ghcr.io/siderolabs/installer:v1.13.9", True),
        ("ghcr.io/siderolabs/installer:v1.14.0", False),
        ("registry.internal/kube-apiserver:v1.36.2", True),
        ("registry.k8s.io/kube-apiserver:v1.36.2", True),
        ("registry.k8s.io/kube-apiserver:v1.34.99", False),
        ("ghcr.io/siderolabs/kubelet:v1.35.0-fat", True),
        ("ghcr.io/siderolabs/kubelet:v1.34.99", False),
    ],
)
def test_registry_has_only_published_images(image: str, exists: bool) -> None:
    assert Registry().pull_error(image) == ("" if exists else f"{image}: not found")


def test_registry_without_factory_accepts_any_schematic() -> None:
    image = f"factory.internal/metal-installer/{'0' * 64}:v1.13.0"
    assert Registry(complete=False).pull_error(image) == ""


@pytest.mark.parametrize(
    ("host", "target", "accepted"),
    [
        ("v1.12.0", "v1.14.1", True),
        ("v1.11.9", "v1.14.0", False),
        ("v1.14.1", "v1.13.9", True),
        ("v1.14.1", "v1.12.9", False),
        ("v1.13.9", "v1.13.2", True),
        ("v1.15.0-alpha.1", "v1.14.0", True),
    ],
)
def test_installer_accepts_hosts_two_minors_older_to_one_newer(host: str, target: str, accepted: bool) -> None:
    assert can_upgrade(host, target) is accepted


def test_second_installation_before_boot_deletes_running_entry() -> None:
    disk = SystemDisk()
    disk.write("a", "v1.13.0", "")
    first = disk.default
    disk.write("b", "v1.13.0", "")
    second = disk.default
    assert (first.image, second.image) == ("a", "b")
    assert (disk.default, disk.fallback, second.label) == (second, first, "Talos-v1.13.0~1")
    disk.write("c", "v1.14.0", "")
    assert disk.fallback == second and first not in (disk.default, disk.fallback)


@pytest.mark.parametrize(("stage", "boots"), [(False, 1), (True, 2)])
async def test_legacy_upgrade_reboots_into_the_new_version(lab: Lab, stage: bool, boots: int) -> None:
    lab.use({**DEFAULT, "contract": "v1.13"})  # Talos skips a staged upgrade if there is an UnattendedInstallConfig
    machine = await start_machine(lab, "a", 11, "worker")
    await start_machine(lab, "b", 12)
    await until(lambda: lab.is_reachable(machine), "the worker's API")
    proxy, before = lab.named("b"), len(lab.events("boot", "a"))
    metadata = [("node", machine.hardware.address)]
    response = await lab.call(
        proxy, "MachineService/Upgrade", UpgradeRequest(image=NEXT, stage=stage), metadata=metadata
    )
    assert response.messages[0].ack == "Upgrade request received" and response.messages[0].actor_id
    await wait_for_version(lab, machine, NEXT_TALOS_PATCH)
    assert len(lab.events("boot", "a")) == before + boots
    assert machine.describe()["schematic"] == SCHEMATIC
    assert machine.disk.configuration


async def test_lifecycle_upgrade_needs_pulled_image_and_does_not_reboot(lab: Lab) -> None:
    machine = await start_machine(lab, "a", 11)
    for image, namespace in (("", None), (NEXT, NS_CRI)):
        if image:
            await pull(lab, machine, image, namespace)
        with pytest.raises(GRPCError, match="not found") as error:
            await lab.stream(machine, "LifecycleService/Upgrade", request_of(NEXT))
        assert error.value.status is Status.INTERNAL
    before = await boot_id(lab, machine)
    assert await install(lab, machine, NEXT) == (
        0,
        f"running Talos installer {NEXT_TALOS_PATCH}\ninstallation of {NEXT_TALOS_PATCH} complete",
    )
    assert machine.version == TALOS and await boot_id(lab, machine) == before
    await lab.call(machine, "Reboot")
    await wait_for_version(lab, machine, NEXT_TALOS_PATCH)
    assert await boot_id(lab, machine) != before
    await lab.call(machine, "Rollback")
    await wait_for_version(lab, machine, TALOS)
    await lab.call(machine, "Rollback")
    await wait_for_version(lab, machine, NEXT_TALOS_PATCH)


async def test_pulled_image_needs_no_registry(lab: Lab) -> None:
    machine = await start_machine(lab, "a", 11)
    pinned = await pull(lab, machine, NEXT)
    lab.faults.set(machine.name, "image-missing")
    assert await pull(lab, machine, NEXT) == pinned


async def test_digest_name_from_pull_can_be_installed(lab: Lab) -> None:
    machine = await start_machine(lab, "a", 11)
    pinned = await pull(lab, machine, NEXT)
    assert pinned.startswith(f"{NEXT.rpartition(':')[0]}@sha256:")
    assert (await lab.stream(machine, "LifecycleService/Upgrade", request_of(pinned)))[-1].progress.exit_code == 0


async def test_missing_or_invalid_image_fails_pull_and_upgrade(lab: Lab) -> None:
    machine = await start_machine(lab, "a", 11)
    missing = NEXT.replace(SCHEMATIC, "f" * 64)
    with pytest.raises(GRPCError, match="not found") as error:
        await pull(lab, machine, missing)
    assert error.value.status is Status.NOT_FOUND
    for invalid in (
        f'"{NEXT}',
        NEXT.replace(":v", "::v"),
        NEXT.replace("metal", "Metal"),
        NEXT.replace(":v", "-v"),
        "",
    ):
        with pytest.raises(GRPCError, match="failed to parse image reference"):
            await pull(lab, machine, invalid)
        with pytest.raises(GRPCError, match="failed to parse image reference"):
            await lab.call(machine, "MachineService/Upgrade", UpgradeRequest(image=invalid, force=True))
    lab.faults.set("a", "image-missing")
    with pytest.raises(GRPCError, match=r"error validating installer image .*not found"):
        await lab.call(machine, "MachineService/Upgrade", UpgradeRequest(image=NEXT, force=True))
    assert machine.session and machine.session.sequences.running != "upgrade"


async def test_only_legacy_upgrade_exists_before_1_13(lab: Lab) -> None:
    machine = await start_machine(lab, "a", 11, platform="nocloud", talos_version="v1.12.4")
    for method, request in (("Pull", ImageServicePullRequest(image_ref=NEXT)), ("Upgrade", request_of(NEXT))):
        service = "ImageService" if method == "Pull" else "LifecycleService"
        with pytest.raises(GRPCError, match=f"unknown service machine.{service}") as error:
            await lab.stream(machine, f"{service}/{method}", request)
        assert error.value.status is Status.UNIMPLEMENTED


@pytest.mark.parametrize(("host", "target", "code"), [("v1.13.0", "v1.10.0", 1), ("v1.16.0", "v1.14.0", 4)])
async def test_incompatible_installer_fails_without_changes(lab: Lab, host: str, target: str, code: int) -> None:
    machine = await start_machine(lab, "a", 11, platform="nocloud", talos_version=host)
    image = installer(target)
    exit_code, output = await install(lab, machine, image)
    assert exit_code == code and f"host version {host} is too far from {target}" in output
    assert machine.disk.fallback is None
    assert (await lab.call(machine, "MachineService/Upgrade", UpgradeRequest(image=image, force=True))).messages
    await until(lambda: lab.events("fatal"), "the legacy upgrade to fail after its response")
    assert lab.events("fatal")[0]["why"] == f"the installer ended with exit code {code}"
    await wait_for_version(lab, machine, host)


async def test_installer_failure_is_an_exit_code_not_an_rpc_error(lab: Lab) -> None:
    machine = await start_machine(lab, "a", 11)
    for fault, arguments, code in (("full-disk", {}, 6), ("installer-fails", {"exit": 3}, 3)):
        lab.faults.set("a", fault, **arguments)
        assert (await install(lab, machine, NEXT))[0] == code
        lab.faults.clear("a")
    assert machine.disk.fallback is None and lab.events("installed")[-1]["version"] == TALOS


async def test_installation_is_exclusive_and_survives_caller_disconnect(lab: Lab) -> None:
    machine = await start_machine(lab, "a", 11)
    await pull(lab, machine, NEXT)
    with lab.clock.paused():
        calling = asyncio.ensure_future(lab.stream(machine, "LifecycleService/Upgrade", request_of(NEXT)))
        await until(lambda: machine.session and machine.session.upgrading.locked(), "the installation to start")
        calling.cancel()
        await asyncio.gather(calling, return_exceptions=True)
        with pytest.raises(GRPCError, match="already in progress") as error:
            await lab.stream(machine, "LifecycleService/Upgrade", request_of(NEXT))
        assert error.value.status is Status.FAILED_PRECONDITION
    await until(
        lambda: machine.disk.default and machine.disk.default.version == NEXT_TALOS_PATCH, "the installation to end"
    )


async def test_resources_show_booted_schematic_entry_and_boot_id(lab: Lab) -> None:
    text = canonicalize("customization: { systemExtensions: { officialExtensions: [siderolabs/qemu-guest-agent] } }")
    lab.simulation.registry.schematics[SCHEMATIC] = text
    lab.use(CONTRACT_1_13)  # It has no BootID, and an installer without a schematic.
    machine = await installed(lab, f"machine: {{install: {{image: 'ghcr.io/siderolabs/installer:{lab.talos}'}}}}")
    request = ListRequest(namespace="runtime", type="ExtensionStatuses.runtime.talos.dev")
    assert await lab.stream(machine, "State/List", request) == []
    with pytest.raises(GRPCError, match="not supported"):
        await resource(lab, machine, "BootIDs.runtime.talos.dev", "boot-id")
    await install(lab, machine, installer("v1.14.1"))
    await lab.call(machine, "Reboot")
    await wait_for_version(lab, machine, "v1.14.1")
    specs = [response.resource.spec.yaml_spec for response in await lab.stream(machine, "State/List", request)]
    assert '"name": "qemu-guest-agent"' in specs[0]
    assert f'"version": "{SCHEMATIC}"' in specs[1] and "officialExtensions" in specs[1]
    entry = await resource(lab, machine, "BootedEntries.talos.dev", "bootedentry")
    assert "Talos-v1.14.1.efi" in entry.spec.yaml_spec
    booted = await resource(lab, machine, "BootIDs.runtime.talos.dev", "boot-id")
    assert (await boot_id(lab, machine)).decode().strip() in booted.spec.yaml_spec


async def test_version_that_fails_to_boot_rolls_back(lab: Lab) -> None:
    machine = await start_machine(lab, "a", 11)
    lab.faults.set("a", "rolls-back")
    await install(lab, machine, NEXT)
    boots = len(lab.events("boot"))
    await lab.call(machine, "Reboot")
    await until(lambda: lab.events("turned-back"), "the rollback")
    await wait_for_version(lab, machine, TALOS)
    assert [boot["version"] for boot in lab.events("boot")[boots:]] == [NEXT_TALOS_PATCH, TALOS]
    assert machine.disk.unproven is False


async def test_version_that_lacks_an_overwritten_file_starts_no_service(lab: Lab, monkeypatch) -> None:
    monkeypatch.setattr(boot, "_FAILURE_PAUSE", 0)
    lab.use(CONTRACT_1_13)
    file = "{path: /etc/cri/conf.d/20-customization.part, op: overwrite, content: '# a'}"
    machine = await installed(lab, f"machine: {{files: [{file}]}}")
    await install(lab, machine, installer("v1.14.1"))
    await lab.call(machine, "Reboot")
    await until(lambda: lab.events("turned-back"), "the rollback")
    await wait_for_version(lab, machine, lab.talos)


async def test_power_loss_during_reboot_boots_the_new_version(lab: Lab) -> None:
    machine = await start_machine(lab, "a", 11)
    await install(lab, machine, NEXT)
    lab.faults.set("a", "hangs", stage=5)
    await lab.call(machine, "Reboot")
    await until(lambda: machine.session and machine.session.stage == "rebooting", "the shutdown")
    lab.faults.clear("a")
    await machine.power_off()
    await machine.power_on()
    await wait_for_version(lab, machine, NEXT_TALOS_PATCH)


async def test_running_upgrade_locks_out_reboot_and_reset(lab: Lab) -> None:
    machine = await start_machine(lab, "a", 11)
    lab.faults.set("a", "hangs", stage=8)
    await lab.call(machine, "MachineService/Upgrade", UpgradeRequest(image=NEXT, force=True))
    await until(lambda: machine.session and machine.session.stage == "upgrading", "the upgrade")
    assert machine.session
    for method, request in (("Reboot", None), ("Reset", ResetRequest(reboot=True))):
        response = await lab.call(machine, method, request)
        event = machine.session.sequences.events[-1]
        assert event.actor_id == response.messages[0].actor_id
        sequence = SequenceEvent.FromString(event.data.value)
        assert (sequence.sequence, sequence.action, sequence.error.code) == (method.lower(), SequenceEvent.NOOP, 1)
    status = await resource(lab, machine, "MachineStatuses.runtime.talos.dev", "machine")
    assert MachineStatusSpec.FromString(status.spec.proto_spec).status.ready  # this stage has no conditions
    lab.faults.clear("a", "hangs")
    await wait_for_version(lab, machine, NEXT_TALOS_PATCH)


async def test_worker_is_not_ready_before_its_node_registers(lab: Lab) -> None:
    await start_machine(lab, "b", 12)
    machine = await start_machine(lab, "a", 11, "worker")
    await until(lambda: lab.is_reachable(machine), "the worker's API")
    await until(lambda: machine.session and machine.session.stage == "running", "the running stage")
    status = await resource(lab, machine, "MachineStatuses.runtime.talos.dev", "machine")
    spec = MachineStatusSpec.FromString(status.spec.proto_spec)
    assert spec.stage == MACHINE_STAGE_RUNNING and not spec.status.ready
    assert [unmet.name for unmet in spec.status.unmet_conditions] == ["nodeReady"]
