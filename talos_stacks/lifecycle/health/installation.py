"""Observe a node's first installation, name the ways in which it fails, and let the user confirm a new one.

With machine.install, a failed installer reboots the machine. It returns to maintenance mode, or halts if the disk was
already partitioned. With an UnattendedInstallConfig, Talos keeps the config and retries. Newer releases retry only
until the installer has started, and then keep its failure until a reboot, which drops the config.
"""

import os
import re
from collections.abc import Mapping
from dataclasses import replace

from talos_stacks.clients.talos import Client, Code, TalosError, hardware
from talos_stacks.clients.talos.errors import redact
from talos_stacks.clients.talos.gen.resources_pb2 import UnattendedInstallStatusSpec as InstallStatus
from talos_stacks.clients.talos.models import Stage
from talos_stacks.core.environment import RECONFIGURE
from talos_stacks.lifecycle.health.propagation import active_config
from talos_stacks.lifecycle.health.pulling import INSTALLER, FailedPull, logged_error
from talos_stacks.lifecycle.health.unmet import Unmet
from talos_stacks.machineconfig.disk_settings import volume_settings
from talos_stacks.machinery import parse_configuration
from talos_stacks.machinery.releases.talos_features import Since, keeps_installer_failure, waits_for_tpm_lock

UNVERIFIED = "claims to be in maintenance mode, but may be an impostor at the address of a configured node"


def may_reconfigure(name: str) -> bool:
    """Return whether the user has confirmed that this node is in maintenance mode.

    A machine in maintenance mode has a self-signed certificate, so anyone on the network path can pose as one.
    """
    return name in os.environ.get(RECONFIGURE, "").replace(",", " ").split()


def reconfigure_hint(*names: str, stack: str = "") -> str:
    command = f"{RECONFIGURE}={','.join(names)} talos-stacks up --refresh" + (f" --stack {stack}" if stack else "")
    return f"if the console shows maintenance mode too, run `{command}`"


GUIDE = "docs/how-to/troubleshooting.md#a-failed-installation"
SILENT_HINT = f"check its console: the machine halts if the installer failed after partitioning the disk ({GUIDE})"
LEAVES_MAINTENANCE = 10.0
"""Seconds for which a machine may still answer in maintenance mode after it has accepted a config."""
DISK_DISCOVERY = 15.0
"""Seconds to wait for a disk that no selector matches yet."""
VOLUME_RETRIES = 60.0
"""Seconds for which Talos may retry a failed volume that the kubelet waits for."""
_STATUSES = "UnattendedInstallStatuses.runtime"
_PULL = re.compile(r'\bpulling "([^"]+)"')
"""The line with which an installation begins its pull (Talos: internal/pkg/install/install.go)."""
_PULL_ERROR = re.compile(r"error\(s\) occurred:\s*(?:failed to pull image|timeout)")
_INSTALLER_STARTED = re.compile(r'task "upgrade" failed|"upgrade" task|installer PID')
"""The errors that can follow the start of the installer's container (Talos: internal/pkg/install/install.go)."""
_INSTALLER_ERROR = re.compile(r"\]: Error: (.+)")
"""The installer's own error in the kernel's log. The status has only its exit code."""


def back_in_maintenance(name: str) -> Unmet:
    return Unmet(
        "the node is in maintenance mode again: its installation failed, or it was reset",
        f"the cause is only on its console; fix it ({GUIDE}); {reconfigure_hint(name)}",
        final_after=LEAVES_MAINTENANCE,
    )


async def unfinished_installation(client: Client, name: str) -> Unmet | None:
    """Return why a configured node does not run from its disk yet. Raises TalosError."""
    stage = (await client.machine_status()).stage
    if stage is Stage.RUNNING:
        return None
    if unmet := await unattended_installation(client):
        if unmet.final and await _keeps_failure(client, unmet.seen):
            return replace(unmet, hint=_reboot_hint(name))
        if failure := await failed_installer_pull(client):
            return failure
        is_outdated = unmet.final and (_PULL_ERROR.search(unmet.seen) or await _has_newer_config(client))
        return replace(unmet, final=False) if is_outdated else unmet
    if stage is Stage.BOOTING and (await hardware.read_system_disk(client) or not await hardware.read_disks(client)):
        unmet = await _tpm_obstacle(client, await hardware.read_volumes(client))
        return unmet and replace(unmet, final_after=VOLUME_RETRIES)
    if stage is Stage.INSTALLING and (failure := await failed_installer_pull(client)):
        return failure
    return Unmet(f"the machine stage is {stage.name.lower()}", f"see `talosctl -n {client.address} dmesg`")


async def failed_installer_pull(client: Client) -> FailedPull | None:
    """Return the failed pull of the installer that the node's config still names. Raises TalosError."""
    *earlier, log = _PULL.split(await client.dmesg())
    error = logged_error(log, earlier[-1]) if earlier else ""
    if error and earlier[-1] in await client.machine_configuration():
        return FailedPull.of(client.address, INSTALLER, earlier[-1], error)
    return None


async def unattended_installation(client: Client) -> Unmet | None:
    """Return the state of an UnattendedInstallConfig that has not finished. Raises TalosError."""
    try:
        listed = await hardware.read_specs(client, "runtime", _STATUSES, InstallStatus)
    except TalosError as error:
        if error.code is Code.PERMISSION_DENIED:  # the answer for an unknown type, before Talos 1.14
            return None
        raise
    status = next(iter(listed.values()), None)
    if status is None or status.phase == InstallStatus.INSTALLED:
        return None
    hint = f"see `talosctl -n {client.address} dmesg`"
    if status.error and status.phase != status.INSTALLING:  # Talos repeats a failed step after the installer.
        hint += f"; fix the cause or correct installDisk, and run `up` again ({GUIDE})"
        unmet = Unmet(f"the installation failed: {status.error}", hint)
        if status.phase != status.FAILED:
            return replace(unmet, final_after=DISK_DISCOVERY)
        return replace(unmet, seen=await _with_details(client, unmet.seen), final=True)
    return Unmet("; ".join(filter(None, ("the installation has not finished", status.error))), hint)


async def _with_details(client: Client, failure: str) -> str:
    """Add what the installer has logged, and that Talos does not run it again."""
    if _INSTALLER_STARTED.search(failure) and (logged := _INSTALLER_ERROR.findall(await client.dmesg())):
        failure += f": {redact(logged[-1])}"
    if await _keeps_failure(client, failure):
        failure += "; Talos does not try again until the machine reboots"
    return failure


async def _keeps_failure(client: Client, failure: str) -> bool:
    """Return whether a failure stays for this boot, even with another config."""
    return bool(_INSTALLER_STARTED.search(failure)) and await _runs(client, keeps_installer_failure)


async def _runs(client: Client, feature: Since) -> bool:
    version = (await client.version()).release
    return version is not None and feature(version)


def _reboot_hint(name: str) -> str:
    return (
        f"fix the cause or correct installDisk, and restart the machine from its installation media ({GUIDE});"
        f" it then needs its config again: {reconfigure_hint(name)}"
    )


async def _has_newer_config(client: Client) -> bool:
    """Return whether the config has changed since the last attempt, whose error stays until Talos retries."""
    config = await active_config(client)
    statuses = (await client.resources("runtime", f"{_STATUSES}.talos.dev")).values()
    return config is not None and any(config.changed > status.changed for status in statuses)


async def boot_obstacle(client: Client) -> Unmet | None:
    """Return the installation or the volume that keeps a node from booting. Raises TalosError."""
    if unmet := await unattended_installation(client):
        return unmet
    statuses = await hardware.read_volumes(client)
    for name, status in statuses.items():
        if name.isupper() and status.phase == status.FAILED:
            hint = f"see `talosctl -n {client.address} get volumestatus`"
            return Unmet(f"volume {name} {hardware.describe_volume(status)}", hint)
    return await _tpm_obstacle(client, statuses)


async def _tpm_obstacle(client: Client, statuses: Mapping[str, hardware.VolumeStatus]) -> Unmet | None:
    """Return a failed volume that the kubelet waits for. Talos waits for no user volume without a TPM key."""
    failed = await _failed_tpm_volumes(client, statuses)
    if not failed or not await _runs(client, waits_for_tpm_lock):
        return None
    name = failed[0]
    seen = f"the kubelet waits for volume {name}, which has a TPM key and {hardware.describe_volume(statuses[name])}"
    return Unmet(seen, "correct or remove that volume, and run `up` again")


async def diskless_tpm_volume(client: Client) -> str:
    """Return a volume with a TPM key for which Talos finds no disk, or "". A reboot does not help it."""
    statuses = await hardware.read_volumes(client)
    diskless = {name: status for name, status in statuses.items() if "no disks matched" in status.error_message}
    return next(iter(await _failed_tpm_volumes(client, diskless)), "")


async def _failed_tpm_volumes(client: Client, statuses: Mapping[str, hardware.VolumeStatus]) -> list[str]:
    failed = {name for name, status in statuses.items() if status.phase == status.FAILED}
    if not failed:
        return []
    config = parse_configuration(await client.machine_configuration(), lenient=True)
    return [volume.id for volume in volume_settings(config) if volume.id in failed and "tpm" in volume.key_types]
