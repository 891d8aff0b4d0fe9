"""ApplyConfiguration on a running machine: modes, reboots and rejections."""

import asyncio
import json
import ssl
from contextlib import nullcontext
from pathlib import Path
from typing import Any

import pytest
from grpclib import GRPCError, Status

from talos_stacks.clients.talos.gen.cosi_pb2 import GetRequest
from talos_stacks.clients.talos.gen.machine_pb2 import ApplyConfigurationRequest, UpgradeRequest
from talos_stacks.simulator.machine.configuration import needs_reboot, validate_config
from talos_stacks.simulator.machine.machine import SimulatedMachine
from tests.documents import document
from tests.simulator.machine.lab import Lab, Mode, until
from tests.simulator.machine.support import FILE, SYSCTL, start_machine, start_machine_with_version
from tests.versions import CONTRACT_1_13, KUBERNETES, NEXT_KUBERNETES_PATCH

pytestmark = pytest.mark.slow

VOLUME = """\
apiVersion: v1alpha1
kind: UserVolumeConfig
name: data
provisioning:
  diskSelector:
    match: '!system_disk'
  minSize: 1GiB
"""


@pytest.mark.parametrize(
    ("patch", "paths"),
    [
        ("machine:\n  sysctls:\n    vm.swappiness: '1'\n", ()),
        ("machine:\n  env:\n    SITE: north\n", (".machine.env",)),
        (document("EnvironmentConfig", variables={"SITE": "north"}), ()),
        ("cluster:\n  allowSchedulingOnControlPlanes: true\n", ()),
        ("machine:\n  nodeLabels:\n    a: b\n", ()),
        ("machine:\n  kubelet:\n    extraArgs:\n      v: '2'\n", ()),
        ("machine:\n  features:\n    kubePrism:\n      port: 7446\n", ()),
        (VOLUME, ()),
        (FILE, (".machine.files",)),
        ("machine:\n  udev:\n    rules: ['a']\n", (".machine.udev",)),
        ("machine:\n  features:\n    diskQuotaSupport: false\n", (".machine.features.diskQuotaSupport",)),
    ],
)
def test_only_fields_that_talos_1_13_cannot_apply_live_need_a_reboot(
    tmp_path: Path, patch: str, paths: tuple[str, ...]
) -> None:
    lab = Lab(tmp_path)
    lab.use(CONTRACT_1_13)
    before, _ = validate_config(lab.configuration("a"))
    after = validate_config(lab.configuration("a", "controlplane", patch))[0]
    assert needs_reboot(before, after) == paths
    assert needs_reboot(before, before) == ()


def test_changing_machine_type_needs_a_reboot(tmp_path: Path) -> None:
    lab = Lab(tmp_path)
    lab.use(CONTRACT_1_13)
    before, after = (validate_config(lab.configuration("a", role))[0] for role in ("controlplane", "worker"))
    assert ".machine.type" in needs_reboot(before, after)


async def wait_for_reboot(lab: Lab, machine: SimulatedMachine) -> None:
    boots = len(lab.events("boot"))
    await until(lambda: len(lab.events("boot")) > boots and machine.session and machine.session.cri, "a reboot")


async def test_auto_mode_applies_live_change_without_reboot(lab: Lab) -> None:
    machine = await start_machine(lab, "a", 11)
    session = machine.session
    response = await lab.apply(machine, lab.configuration("a", "controlplane", SYSCTL))
    assert (response.mode, response.mode_details) == (Mode.NO_REBOOT, "Applied configuration without a reboot")
    assert machine.session is session
    assert "somaxconn" in str(machine.disk.configuration)


async def test_auto_mode_reboots_and_rejects_configs_meanwhile(lab: Lab) -> None:
    lab.use(CONTRACT_1_13)
    machine = await start_machine(lab, "a", 11)
    with lab.clock.paused():
        response = await lab.apply(machine, lab.configuration("a", "controlplane", FILE))
        assert response.mode == Mode.REBOOT
        assert "+    files:" in response.mode_details
        with pytest.raises(GRPCError, match="node is rebooting") as error:
            await lab.apply(machine, lab.configuration("a"))
    assert error.value.status is Status.FAILED_PRECONDITION
    await wait_for_reboot(lab, machine)
    assert "/var/lib/x" in str(machine.session and machine.session.text)


@pytest.mark.parametrize("mode", [Mode.NO_REBOOT, Mode.TRY])
async def test_no_reboot_and_try_modes_reject_change_needing_reboot(lab: Lab, mode: int) -> None:
    lab.use(CONTRACT_1_13)
    machine = await start_machine(lab, "a", 11)
    with pytest.raises(GRPCError, match="can't be applied in immediate mode") as error:
        await lab.apply(machine, lab.configuration("a", "controlplane", FILE), mode)
    assert error.value.status is Status.INVALID_ARGUMENT
    assert "hello" in str(error.value.message), "Talos quotes the change, secrets included"


async def test_staged_config_applies_after_power_loss(lab: Lab) -> None:
    machine = await start_machine(lab, "a", 11)
    before = machine.session and machine.session.text
    response = await lab.apply(machine, lab.configuration("a", "controlplane", SYSCTL), Mode.STAGED)
    assert response.mode_details == "Staged configuration to be applied after the next reboot"
    assert machine.session and machine.session.text == before
    await machine.power_off()
    await machine.power_on()
    await until(lambda: machine.session and machine.session.cri, "the next boot")
    assert "somaxconn" in str(machine.session.text)


async def test_try_mode_config_is_reverted_and_never_persisted(lab: Lab) -> None:
    machine = await start_machine(lab, "a", 11)
    request = ApplyConfigurationRequest(data=lab.configuration("a", "controlplane", SYSCTL).encode(), mode=Mode.TRY)
    request.try_mode_timeout.FromMilliseconds(100)
    with lab.clock.paused():
        await lab.call(machine, "ApplyConfiguration", request)
        assert machine.session and "somaxconn" in str(machine.session.text)
        assert "somaxconn" not in str(machine.disk.configuration)
    await until(lambda: lab.events("configuration-taken-back"), "the revert")
    assert "somaxconn" not in str(machine.session.text)


async def test_config_applied_during_installation_is_installed(lab: Lab) -> None:
    machine = await lab.in_maintenance("a", 11)
    with lab.clock.paused():
        await lab.apply(machine, lab.configuration("a"))
        await until(
            lambda: lab.events("install") and machine.session and machine.session.api_port.relay, "the installation"
        )
        await until(lambda: lab.is_reachable(machine), "the API during the installation")
        await lab.apply(machine, lab.configuration("a", "controlplane", FILE))
    await until(lambda: machine.session and machine.session.cri, "the boot")
    assert "/var/lib/x" in str(machine.session and machine.session.text)


async def test_config_without_v1alpha1_document_is_rejected(lab: Lab) -> None:
    machine = await start_machine(lab, "a", 11)
    with pytest.raises(GRPCError, match="doesn't contain v1alpha1 config"):
        await lab.apply(machine, VOLUME)


async def test_full_disk_fails_apply_and_installation(lab: Lab) -> None:
    machine = await start_machine(lab, "a", 11)
    lab.faults.set("a", "full-disk")
    with pytest.raises(GRPCError, match="no space left on device"):
        await lab.apply(machine, lab.configuration("a", "controlplane", SYSCTL))
    other = await lab.in_maintenance("b", 12, talos_version=CONTRACT_1_13["talos"])  # a later one keeps retrying
    lab.faults.set("b", "full-disk")
    await lab.apply(other, lab.configuration("b"))
    await until(lambda: lab.events("install-failed"), "the installation fails")
    await until(lambda: len(lab.events("maintenance", "b")) == 2, "maintenance again")


async def test_new_cert_san_takes_effect_without_reboot(lab: Lab) -> None:
    machine = await start_machine(lab, "a", 11)
    extra = f"{lab.network}.77"
    await lab.apply(machine, lab.configuration("a", "controlplane", f"machine:\n  certSANs: ['{extra}']\n"))

    async def certificate_has_name() -> bool:

        context = lab.admin()
        try:
            _, writer = await asyncio.open_connection(
                machine.hardware.address, 50000, ssl=context, server_hostname=extra
            )
        except ssl.SSLError, OSError:
            return False
        writer.close()
        return True

    await until(certificate_has_name, "a certificate with the new name")


async def test_apply_never_reboots_since_1_14(lab: Lab) -> None:
    machine = await start_machine(lab, "a", 11)
    session, changed = machine.session, lab.configuration("a", "controlplane", FILE)
    for mode in (Mode.AUTO, Mode.NO_REBOOT):
        assert (await lab.apply(machine, changed, mode, dry_run=True)).mode == Mode.NO_REBOOT
        assert (await lab.apply(machine, changed, mode)).mode == Mode.NO_REBOOT
    with pytest.raises(GRPCError, match="no longer supported") as error:
        await lab.apply(machine, changed, Mode.REBOOT)
    assert error.value.status is Status.UNIMPLEMENTED
    assert machine.session is session and session and "/var/lib/x" in str(session.text)


async def try_sysctl(lab: Lab, machine) -> None:
    request = ApplyConfigurationRequest(data=lab.configuration("a", "controlplane", SYSCTL).encode(), mode=Mode.TRY)
    request.try_mode_timeout.FromMilliseconds(100)
    await lab.call(machine, "ApplyConfiguration", request)


async def test_second_trial_reverts_to_the_first_trials_config(lab: Lab) -> None:
    machine = await start_machine(lab, "a", 11)
    with lab.clock.paused():
        await try_sysctl(lab, machine)
        await try_sysctl(lab, machine)
    await until(lambda: lab.events("configuration-taken-back"), "the revert")
    assert machine.session and "somaxconn" in str(machine.session.text)


@pytest.mark.parametrize("is_rejected", [False, True])
async def test_dry_run_cancels_try_mode_revert(lab: Lab, is_rejected: bool) -> None:
    machine = await start_machine(lab, "a", 11)
    with lab.clock.paused():
        await try_sysctl(lab, machine)
        with pytest.raises(GRPCError) if is_rejected else nullcontext():
            await lab.apply(machine, "machine: 1" if is_rejected else lab.configuration("a"), dry_run=True)
    await lab.clock.sleep(90)
    assert lab.events("configuration-taken-back") == []
    assert machine.session and "somaxconn" in str(machine.session.text)
    assert "somaxconn" not in str(machine.disk.configuration)


@pytest.mark.parametrize(
    ("path", "image"),
    [
        ("machine.kubelet", "ghcr.io/siderolabs/kubelet:v1.36.0"),
        ("cluster.apiServer", "registry.k8s.io/kube-apiserver:v1.29.1"),
        ("cluster.scheduler", f"registry.k8s.io/kube-scheduler@sha256:{'0' * 64}"),
    ],
)
async def test_unsupported_kubernetes_version_is_rejected(lab: Lab, path: str, image: str) -> None:
    machine = await start_machine_with_version(lab, "v1.12.4")
    section, key = path.split(".")
    patch = f"{section}:\n  {key}:\n    image: {image}\n"
    with pytest.raises(GRPCError, match=rf"{path}\.image") as error:
        await lab.apply(machine, lab.configuration("a", "controlplane", patch))
    assert error.value.status is Status.INVALID_ARGUMENT


BLACKHOLE = "apiVersion: v1alpha1\nkind: BlackholeRouteConfig\nname: 10.9.0.0/16\n"


async def test_document_kind_unknown_to_the_version_is_rejected(lab: Lab) -> None:
    machine = await start_machine_with_version(lab, "v1.12.4")
    with pytest.raises(GRPCError, match="BlackholeRouteConfig") as error:
        await lab.apply(machine, lab.configuration("a", "controlplane", BLACKHOLE))
    assert error.value.status is Status.INVALID_ARGUMENT


async def test_downgrade_that_cannot_parse_stored_config_rolls_back(lab: Lab) -> None:
    machine = await start_machine_with_version(lab, "v1.13.2")
    await lab.apply(machine, lab.configuration("a", "controlplane", BLACKHOLE))
    older = UpgradeRequest(image="ghcr.io/siderolabs/installer:v1.12.4", force=True)
    await lab.call(machine, "MachineService/Upgrade", older)
    await until(lambda: lab.events("fatal"), "the failed boot")
    assert "cannot be read" in lab.events("fatal")[0]["why"] and "BlackholeRouteConfig" in lab.events("fatal")[0]["why"]
    await until(lambda: machine.version == "v1.13.2" and machine.session and machine.session.cri, "the rollback")


async def test_new_kubelet_image_restarts_the_kubelet(lab: Lab) -> None:
    machine = await start_machine(lab, "a", 11)
    await until(lambda: machine.session and machine.session.kubelet.running, "the kubelet to start")
    assert (await resource_spec(lab, machine, "Services.v1alpha1.talos.dev", "kubelet"))["healthy"]
    image = f"ghcr.io/siderolabs/kubelet:{NEXT_KUBERNETES_PATCH}"
    patch = document("KubeletConfig", image=image)
    with lab.clock.paused():
        await lab.apply(machine, lab.configuration("a", "controlplane", patch))
        await until(lambda: machine.session and not machine.session.kubelet.running, "the kubelet to stop")
        with pytest.raises(GRPCError, match="doesn't exist"):
            await resource_spec(lab, machine, "Services.v1alpha1.talos.dev", "kubelet")
    await until(lambda: machine.session and machine.session.kubelet.running, "the kubelet to restart")
    assert (await resource_spec(lab, machine, "KubeletSpecs.kubernetes.talos.dev", "kubelet"))["image"] == image


async def test_new_api_server_image_increments_resource_version(lab: Lab) -> None:
    machine = await start_machine(lab, "a", 11)
    request = GetRequest(namespace="controlplane", type="APIServerConfigs.kubernetes.talos.dev", id="kube-apiserver")
    versions = []
    for version in (KUBERNETES, KUBERNETES, NEXT_KUBERNETES_PATCH):
        text = document("KubeAPIServerConfig", image=f"registry.k8s.io/kube-apiserver:{version}")
        await lab.apply(machine, lab.configuration("a", "controlplane", text))
        versions.append(int((await lab.call(machine, "State/Get", request)).resource.metadata.version))
    assert versions == [1, 1, 2]


async def resource_spec(lab: Lab, machine: SimulatedMachine, kind: str, name: str) -> dict[str, Any]:
    """Return the YAML spec of a resource."""
    namespace = "k8s" if "kubernetes" in kind else "runtime"
    response = await lab.call(machine, "State/Get", GetRequest(namespace=namespace, type=kind, id=name))
    spec: dict[str, Any] = json.loads(response.resource.spec.yaml_spec)
    return spec
