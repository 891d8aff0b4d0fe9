"""Observe a node's first installation, name the ways in which it fails, and let the user confirm a new one.

With machine.install, a failed installer reboots the machine. It returns to maintenance mode, or halts if the disk was
already partitioned. With an UnattendedInstallConfig, Talos keeps the config and retries forever.
"""

import os
import re
from dataclasses import replace

from talos_stacks.clients.talos import Client, Code, TalosError, hardware
from talos_stacks.clients.talos.gen.resources_pb2 import UnattendedInstallStatusSpec as InstallStatus
from talos_stacks.clients.talos.models import Stage
from talos_stacks.lifecycle.health.propagation import active_config
from talos_stacks.lifecycle.health.pulling import INSTALLER, FailedPull, logged_error
from talos_stacks.lifecycle.health.unmet import Unmet

RECONFIGURE = "TALOS_STACKS_RECONFIGURE"
"""The environment variable that names, separated by commas, the nodes that may get a config without verification."""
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
_STATUSES = "UnattendedInstallStatuses.runtime"
_PULL = re.compile(r'\bpulling "([^"]+)"')
"""The line with which an installation begins its pull (Talos: internal/pkg/install/install.go)."""
_PULL_ERROR = re.compile(r"error\(s\) occurred:\s*(?:failed to pull image|timeout)")


def back_in_maintenance(name: str) -> Unmet:
    return Unmet(
        "the node is in maintenance mode again: its installation failed, or it was reset",
        f"the cause is only on its console; fix it ({GUIDE}); {reconfigure_hint(name)}",
        final_after=LEAVES_MAINTENANCE,
    )


async def unfinished_installation(client: Client) -> Unmet | None:
    """Return why a configured node does not run from its disk yet. Raises TalosError."""
    stage = (await client.machine_status()).stage
    if stage is Stage.RUNNING:
        return None
    if unmet := await unattended_installation(client):
        if failure := await failed_installer_pull(client):
            return failure
        is_outdated = unmet.final and (_PULL_ERROR.search(unmet.seen) or await _has_newer_config(client))
        return replace(unmet, final=False) if is_outdated else unmet
    if stage is Stage.BOOTING and (await hardware.read_system_disk(client) or not await hardware.read_disks(client)):
        return None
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
    if status.error:
        hint += f"; fix the cause or correct installDisk, and run `up` again ({GUIDE})"
        unmet = Unmet(f"the installation failed: {status.error}", hint)
        if status.phase == status.FAILED:
            return replace(unmet, final=True)
        return replace(unmet, final_after=DISK_DISCOVERY)
    return Unmet("the installation has not finished", hint)


async def _has_newer_config(client: Client) -> bool:
    """Return whether the config has changed since the last attempt, whose error stays until Talos retries."""
    config = await active_config(client)
    statuses = (await client.resources("runtime", f"{_STATUSES}.talos.dev")).values()
    return config is not None and any(config.changed > status.changed for status in statuses)


async def boot_obstacle(client: Client) -> Unmet | None:
    """Return the installation or the system volume that keeps a node from booting. Raises TalosError."""
    if unmet := await unattended_installation(client):
        return unmet
    for name, status in (await hardware.read_volumes(client)).items():
        if name.isupper() and status.phase == status.FAILED:  # the boot does not wait for user volumes
            hint = f"see `talosctl -n {client.address} get volumestatus`"
            return Unmet(f"volume {name} {hardware.describe_volume(status)}", hint)
    return None
