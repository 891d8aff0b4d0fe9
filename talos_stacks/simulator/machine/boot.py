"""The boot sequence of a configured machine, and the installer that writes Talos to its disk."""

import asyncio
from collections import Counter
from collections.abc import Callable

from talos_stacks.clients.talos.gen.common_pb2 import NS_SYSTEM
from talos_stacks.clients.talos.gen.resources_pb2 import UnattendedInstallStatusSpec as Status
from talos_stacks.machineconfig.user_files import find_missing_files
from talos_stacks.machinery import parse_configuration
from talos_stacks.simulator.journal import Erasure, JournalEvent
from talos_stacks.simulator.machine import drain, partitions, pulls, releases, settings, system_disk
from talos_stacks.simulator.machine.boot_session import BootSession
from talos_stacks.simulator.machine.configuration import parse_error
from talos_stacks.simulator.machine.context import BootContext
from talos_stacks.simulator.machine.documents import section
from talos_stacks.simulator.machine.hardware import Disk
from talos_stacks.simulator.machine.partitions import UNATTENDED
from talos_stacks.simulator.machine.sequences import REBOOT
from talos_stacks.simulator.machine.services import status

Log = Callable[[str], None]
ENVIRONMENT, IO, INSTALL = 4, 6, 7
"""Exit codes of the installer versions that distinguish between failures."""
_TASK_FAILED = 'task "upgrade" failed'
"""How Talos reports an installer that has started and failed (internal/pkg/install/install.go)."""
_FAILURE_PAUSE = 35 * 60.0
"""Simulated seconds for which the boot pauses if it cannot write the user's files (FailurePauseTimeout)."""

INTERVAL = 900.0
"""Simulated seconds between two sweeps."""
GRACE_SWEEPS = 4
"""Sweeps that an unused image survives. Pulling it again does not restart the count."""


async def install_upgrade(session: BootSession, image: str, log: Log, *, with_lifecycle_service: bool = False) -> int:
    """Install the version of ``image`` next to the running one, pass the output to ``log``, and return the exit code.

    The installer rejects an upgrade from an unsupported version. The machine keeps running whatever the exit code is.
    """
    version = system_disk.image_version(image, session.hardware.talos_version)
    session.record(JournalEvent.INSTALLER_STARTED, version=version)
    arguments = system_disk.grub_arguments(
        session.settings, session.entry, with_lifecycle_service=with_lifecycle_service
    )
    if code := await _install(session, image, version, arguments, log):
        session.record(JournalEvent.INSTALLER_FAILED, code=code)
    return code


async def _install(session: BootSession, image: str, version: str, grub_arguments: list[str] | None, log: Log) -> int:
    machine = session.machine
    log(f"running Talos installer {version}")
    if not releases.can_upgrade(session.entry.version, version):
        _log_error(log, f"pre-flight checks failed: host version {session.entry.version} is too far from {version}")
        return _exit_code(version, ENVIRONMENT)
    await session.clock.sleep(settings.UPGRADE)
    if machine.fault("full-disk"):
        _log_error(log, "error writing the boot assets: no space left on device")
        return _exit_code(version, IO)
    if machine.fault("installer-fails"):
        _log_error(log, "failed to install the boot loader")
        return _exit_code(version, int(machine.fault_value("installer-fails", "exit")))
    machine.add_boot_entry(image, version, grub_arguments)
    log(f"installation of {version} complete")
    return 0


def _log_error(log: Log, error: str) -> None:
    """Print an error as the installer does: before and after a usage text of about 850 bytes."""
    flags = "".join(f"      --flag-{number}    what this flag of the installer does\n" for number in range(15))
    for text in (f"Error: {error}", f"Usage:\n  installer install [flags]\n\nFlags:\n{flags}", error):
        log(text)


def _exit_code(version: str, code: int) -> int:
    return code if releases.minor(version) >= releases.EXIT_CODES else 1


async def install(session: BootSession) -> None:
    """Install Talos and reboot. The install sequence also reboots after a failure, which drops the configuration."""
    is_unattended = any(session.settings.kind(UNATTENDED))
    await session.enter_stage(status.BOOTING if is_unattended else "installing")
    session.record(JournalEvent.INSTALL, image=session.settings.installer)
    if is_unattended:
        await _install_unattended(session)
    elif error := await _run_installer(session, partitions.install_disk(session.settings, session.hardware)):
        session.record(JournalEvent.INSTALL_FAILED, why=error)
    session.end(REBOOT)


async def _install_unattended(session: BootSession) -> None:
    """Wait for a disk and retry without a limit (controllers/runtime/unattended_install.go)."""
    recorded = ""
    runs_once = releases.release(session.entry.version) >= releases.ONE_INSTALLATION
    while True:
        status = Status(phase=Status.PENDING, error="no disk matched the selector")
        if disk := partitions.install_disk(session.settings, session.hardware):
            session.install_status = Status(phase=Status.INSTALLING)
            if error := await _pull_installer(session):
                error = f"failed to run installer: {error}"
            elif error := await _write_installation(session, disk):
                _log_error(session.kernel_log.write, error)  # The status has only the exit code.
                error = f"failed to run installer: {_TASK_FAILED}: exit code {INSTALL}"
            status = Status(phase=Status.FAILED if error else Status.WAITING_FOR_REBOOT, error=error)
        session.install_status = status
        if not status.error:
            return
        if status.error != recorded:
            session.record(JournalEvent.INSTALL_FAILED, why=(recorded := status.error))
        if runs_once and _TASK_FAILED in status.error:
            await asyncio.Event().wait()  # until the session ends
        await session.clock.sleep(settings.INSTALL_RETRY)


async def _run_installer(session: BootSession, disk: Disk | None) -> str:
    """Return the error, or an empty string."""
    if not disk:
        await session.clock.sleep(settings.INSTALL)
        return f"lstat {section(session.settings.machine.get('install')).get('disk')}: no such file or directory"
    return await _pull_installer(session) or await _write_installation(session, disk)


async def _pull_installer(session: BootSession) -> str:
    image = session.settings.installer
    session.kernel_log.write(f'[talos] pulling "{image}"')
    try:
        await pulls.pull_with_retries(session, image)
    except pulls.PullError as error:
        return str(error)
    return ""


async def _write_installation(session: BootSession, disk: Disk) -> str:
    machine, image = session.machine, session.settings.installer
    await session.clock.sleep(settings.INSTALL)
    if disk.readonly or disk.cdrom:
        return f"open {disk.name}: read-only file system"
    if machine.fault("full-disk"):
        return "no space left on device"
    if used := [path for path in (disk.name, machine.partitions.system_disk) if machine.partitions.on(path)]:
        machine.record_erasure(Erasure.INSTALLATION, used)
    machine.partitions.make_system_disk(disk.name)
    if machine.fault("half-installed"):
        return "failed to install the boot loader"
    machine.install(image, session.text)
    return ""


class ImageCollector:
    """Deletes images that have been unused for an hour of this boot, such as an installer that was pulled early.

    Source: Talos v1.13.9, internal/app/machined/pkg/controllers/cri/image_gc.go.
    """

    def __init__(self, session: BootContext) -> None:
        self._session = session
        self._sweeps = Counter[str]()

    async def run(self) -> None:
        while True:
            await self._session.clock.sleep(INTERVAL, at_least=0.1)
            self.sweep()

    def sweep(self) -> None:
        """Count one more interval for each unused image, and delete those whose grace period is over."""
        machine = self._session.machine
        used = (self._session.settings.image("kubelet"), pulls.etcd_image(self._session))
        unused = [image for namespace, image in sorted(machine.images) if namespace == NS_SYSTEM and image not in used]
        self._sweeps = Counter({image: self._sweeps[image] + 1 for image in unused})
        for image in unused:
            if self._sweeps[image] > GRACE_SWEEPS:
                del self._sweeps[image]
                machine.images.remove((NS_SYSTEM, image))
                machine.record(JournalEvent.IMAGE_DELETED, image=image)


async def boot(session: BootSession) -> None:
    """Boot the machine. An installation ends the session, and the next session boots the installed version."""
    disk = session.machine.disk
    # Talos v1.14.0-rc.1, v1alpha1_sequencer.go: with this document, a staged upgrade is not installed.
    if (image := disk.staged) and not any(session.settings.kind(UNATTENDED)):
        disk.staged = ""
        return await _install_staged(session, image)
    if not session.found_installation:
        return await install(session)
    await session.enter_stage(status.BOOTING)
    if error := parse_error(session.text or "", session.entry.version):
        return await session.fail_sequence(f"the configuration on the disk cannot be read: {error}")
    if disk.unproven and session.fault("rolls-back"):
        await session.clock.sleep(settings.RETRY)
        return await session.fail_sequence("a fault of the lab: this version does not boot")
    await session.clock.wait_until(lambda: session.volumes.can_boot)
    if missing := next(find_missing_files(parse_configuration(session.text or "", session.entry.version)), None):
        await session.clock.sleep(_FAILURE_PAUSE)
        return await session.fail_sequence(f'file must exist: "{missing[1]}"')
    await _start_services(session)
    await session.clock.wait_until(lambda: status.are_services_up(session))
    await session.enter_stage(status.RUNNING)
    session.sequences.booted()
    if disk.unproven:
        session.spawn(_confirm_boot(session))
    session.start_service(drain.uncordon(session))
    return None


async def _install_staged(session: BootSession, image: str) -> None:
    await session.enter_stage("installing")
    if code := await install_upgrade(session, image, lambda _: None):
        return await session.fail_sequence(f"the installer of the staged upgrade ended with exit code {code}")
    return session.end(REBOOT)


async def _start_services(session: BootSession) -> None:
    session.running = True
    session.record(JournalEvent.RUNNING, hostname=session.hostname, role=session.settings.role)
    await session.clock.wait_until(lambda: not session.volumes.holds_tpm_lock)
    await session.clock.sleep(settings.CRI)
    session.cri = True
    session.spawn(ImageCollector(session).run())
    if session.settings.is_control_plane:
        session.start_control_plane()
    session.start_kubelet()


async def _confirm_boot(session: BootSession) -> None:
    """Mark the new version as good once the machine is ready. After that, only an explicit rollback reverts it."""
    disk = session.machine.disk
    await session.clock.wait_until(
        lambda: session.kubelet.joined and session.stage == status.RUNNING and not status.unmet_conditions(session),
    )
    if disk.unproven and disk.default == session.entry:
        disk.unproven = False
        session.record(JournalEvent.PROVEN, version=session.entry.version)
