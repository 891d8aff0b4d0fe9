"""The real talosctl against simulated machines. Skipped if talosctl is not installed."""

import asyncio
import re
from collections.abc import AsyncIterator, Awaitable, Callable
from pathlib import Path

import pytest
import pytest_asyncio

from talos_stacks.machinery import client_certificate, talosconfig
from tests.simulator.machine.lab import Lab, until
from tests.simulator.machine.patches import SCHEMATIC, installer
from tests.simulator.machine.support import NEXT, SYSCTL, all_healthy, start_machine
from tests.versions import NEXT_TALOS_PATCH, TALOS
from tools.programs import find_program

TALOSCTL = find_program("talosctl")
pytestmark = [
    pytest.mark.slow,
    pytest.mark.asyncio(loop_scope="module"),
    pytest.mark.skipif(not TALOSCTL, reason="talosctl is not on PATH"),
]
Talosctl = Callable[..., Awaitable[str]]
LATE = {"seconds": 400.0}  # keeps the node down for longer than talosctl waits between two attempts


@pytest_asyncio.fixture(loop_scope="module")
async def talosctl(cluster: Lab, tmp_path: Path) -> AsyncIterator[Talosctl]:
    """Run talosctl against the cluster and return its output. It must succeed, or fail if ``fails`` is set."""
    first = cluster.named("cp1").hardware.address
    client = client_certificate(cluster.secrets.os)
    config = tmp_path / "talosconfig"
    config.write_text(talosconfig("demo", cluster.secrets.os.crt, client, [first], [first]))

    async def run(*arguments: str, fails: bool = False) -> str:
        command = [str(TALOSCTL), "--talosconfig", str(config), *arguments]
        pipe = asyncio.subprocess.PIPE
        process = await asyncio.create_subprocess_exec(*command, stdout=pipe, stderr=asyncio.subprocess.STDOUT)
        output, _ = await asyncio.wait_for(process.communicate(), 90)
        assert bool(process.returncode) == fails, output.decode()
        return output.decode()

    yield run


async def follows_installer(talosctl):
    """From 1.13 on, talosctl upgrades through LifecycleService and prints what the installer logs."""
    client = re.search(r"v1\.(\d+)\.", await talosctl("version", "--client", "--short"))
    return int(client[1]) >= 13


async def test_version_members_services_and_memory(cluster: Lab, talosctl: Talosctl) -> None:
    worker = cluster.named("w1").hardware.address
    assert "RBAC" in await talosctl("version", "-n", f"{cluster.named('cp2').hardware.address},{worker}")
    members = await talosctl("etcd", "members")
    assert all(f" {name} " in members for name in ("cp1", "cp2", "cp3"))
    assert "kubelet" in await talosctl("services", "-n", worker)
    assert "4096" in await talosctl("memory")


async def test_resource_tables_have_columns(talosctl: Talosctl) -> None:
    async def table(kind: str) -> list[list[str]]:
        lines = (await talosctl("get", kind)).splitlines()
        return [line.split() for line in lines if not line.startswith("WARNING")]

    heading, row = await table("machinestatus")
    assert heading == ["NODE", "NAMESPACE", "TYPE", "ID", "VERSION", "STAGE", "READY"]
    assert row[-2:] == ["running", "true"]
    for kind in ("members", "services", "disks", "machinetypes", "nodenames", "etcdmembers", "timestatus"):
        heading, *rows = await table(kind)
        assert len(heading) > 5 and rows and all(len(row) > 5 for row in rows), kind


async def test_server_side_health_check_passes(talosctl: Talosctl) -> None:
    assert "all k8s nodes to report ready: OK" in await talosctl("health", "--wait-timeout", "60s")


async def test_client_side_health_check_passes(cluster: Lab, talosctl: Talosctl) -> None:
    control_planes = ",".join(cluster.named(name).hardware.address for name in ("cp1", "cp2", "cp3"))
    nodes = ("--control-plane-nodes", control_planes, "--worker-nodes", cluster.named("w1").hardware.address)
    output = await talosctl("health", "--server=false", "--wait-timeout", "60s", *nodes)
    assert "all k8s nodes to report schedulable: OK" in output


async def test_get_machine_config_and_dry_run(cluster: Lab, talosctl: Talosctl, tmp_path: Path) -> None:
    assert "v1alpha1" in await talosctl("get", "machineconfig")
    assert "type: controlplane" in await talosctl("get", "mc", "v1alpha1", "-o", "yaml")
    file = tmp_path / "cp1.yaml"
    file.write_text(cluster.configuration("cp1", "controlplane", SYSCTL, vip=True))
    assert "+    net.core.somaxconn" in await talosctl("apply-config", "--dry-run", "-f", str(file))


async def test_patch_machine_config(cluster: Lab, talosctl: Talosctl) -> None:
    """talosctl parses the config that it patches, so the machine has a contract that conda-forge's build knows."""
    machine = await start_machine(cluster, "w3", 23, "worker", platform="nocloud", talos_version="v1.12.11")
    await until(lambda: cluster.is_reachable(machine), "the API")
    patch = "machine: {sysctls: {vm.swappiness: '10'}}"
    assert "without a reboot" in await talosctl("patch", "mc", "-n", machine.hardware.address, "-p", patch)


async def test_apply_config_in_maintenance_mode(cluster: Lab, talosctl: Talosctl, tmp_path: Path) -> None:
    machine = await cluster.in_maintenance("w2", 22)
    address = machine.hardware.address
    file = tmp_path / "w2.yaml"
    file.write_text(cluster.configuration("w2", "worker", vip=True))
    assert TALOS in await talosctl("version", "--insecure", "-n", address)
    assert " sda " in await talosctl("get", "disks", "--insecure", "-n", address)
    await talosctl("apply-config", "--insecure", "-n", address, "-f", str(file))
    await until(lambda: machine.session and machine.session.kubelet.joined, "w2 joins")


async def test_reboot_upgrade_and_rollback_complete(cluster: Lab, talosctl: Talosctl) -> None:
    worker, machine = cluster.named("w1").hardware.address, cluster.named("w1")
    cluster.faults.set("w1", "reboot-late", **LATE)
    assert "post check passed" in await talosctl("reboot", "-n", worker, "--wait", "--timeout", "60s")
    output = await talosctl("upgrade", "-n", worker, "--image", NEXT, "--timeout", "60s")
    if await follows_installer(talosctl):
        assert f"installation of {NEXT_TALOS_PATCH} complete" in output and "node uncordoned" in output
    else:
        assert "post check passed" in output
    assert machine.version == NEXT_TALOS_PATCH and machine.describe()["schematic"] == SCHEMATIC
    assert f"Talos-{NEXT_TALOS_PATCH}.efi" in await talosctl("get", "bootedentry", "-n", worker, "-o", "yaml")
    await talosctl("rollback", "-n", worker)
    await until(lambda: machine.version == TALOS and machine.session and machine.session.kubelet.joined, "the rollback")
    cluster.faults.clear("w1")


async def test_failed_upgrade_reports_the_reason(cluster: Lab, talosctl: Talosctl) -> None:
    address = cluster.named("cp2").hardware.address
    missing_output = await talosctl(
        "upgrade", "-n", address, "--image", "ghcr.io/siderolabs/installer:v1.14.0", fails=True
    )
    detailed = await follows_installer(talosctl)
    assert ("NotFound" if detailed else "error validating installer image") in missing_output
    too_old = installer("v1.10.9")
    if detailed:
        assert "is too far from v1.10.9" in await talosctl("upgrade", "-n", address, "--image", too_old, fails=True)
    else:  # the legacy RPC returns before the installer runs, and the machine reboots into its old version
        joined = len(cluster.events("kubelet-joined", "cp2"))
        await talosctl("upgrade", "-n", address, "--image", too_old, "--wait=false")
        await until(lambda: len(cluster.events("kubelet-joined", "cp2")) > joined, "cp2 is back", within=90)
        await until(lambda: all_healthy(cluster), "every member is connected")
        assert "the installer ended with exit code" in cluster.events("fatal", "cp2")[-1]["why"]
    assert cluster.events("boot", "cp2")[-1]["version"] == TALOS


async def test_etcd_maintenance_commands_succeed(cluster: Lab, talosctl: Talosctl) -> None:
    assert "127." in await talosctl("etcd", "status")
    for command in (["alarm", "list"], ["alarm", "disarm"], ["defrag"], ["forfeit-leadership"]):
        await talosctl("etcd", *command)
    assert cluster.events("etcd-defragmented", "cp1")


async def test_kubeconfig_and_snapshot_are_downloaded(talosctl: Talosctl, tmp_path: Path) -> None:
    await talosctl("kubeconfig", str(tmp_path / "kubeconfig"))
    assert "admin@demo" in (tmp_path / "kubeconfig").read_text()
    assert "snapshot info" in await talosctl("etcd", "snapshot", str(tmp_path / "snapshot"))


async def test_control_plane_leaves_etcd_and_resets(cluster: Lab, talosctl: Talosctl) -> None:
    machine, address = cluster.named("cp3"), cluster.named("cp3").hardware.address
    await until(lambda: all_healthy(cluster), "every member is connected")
    await talosctl("etcd", "forfeit-leadership", "-n", address)  # or the next call would meet an election
    await talosctl("etcd", "leave", "-n", address)
    assert " cp3 " not in await talosctl("etcd", "members")
    output = await talosctl("reset", "-n", address, "--graceful=false", "--reboot", "--timeout", "60s")
    assert "post check passed" in output
    await until(lambda: machine.session and machine.session.stage == "maintenance", "maintenance")
    assert cluster.journal.violations() == []
