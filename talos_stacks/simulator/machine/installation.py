"""The first installation of Talos, by the install sequence or by an UnattendedInstallConfig."""

from talos_stacks.clients.talos.gen.resources_pb2 import UnattendedInstallStatusSpec as Status
from talos_stacks.simulator.journal import Erasure, JournalEvent
from talos_stacks.simulator.machine import durations, pulls
from talos_stacks.simulator.machine.block import install_disk
from talos_stacks.simulator.machine.boot_session import BootSession
from talos_stacks.simulator.machine.devices import Disk
from talos_stacks.simulator.machine.documents import section
from talos_stacks.simulator.machine.services.status import BOOTING
from talos_stacks.simulator.machine.session_ends import REBOOT


async def install(session: BootSession) -> None:
    """Install Talos and reboot. The install sequence also reboots after a failure, which drops the configuration."""
    is_unattended = any(session.settings.kind(install_disk.UNATTENDED))
    await session.enter_stage(BOOTING if is_unattended else "installing")
    session.record(JournalEvent.INSTALL, image=session.settings.installer)
    if is_unattended:
        await _install_unattended(session)
    elif error := await _run_installer(session, install_disk.select(session.settings, session.hardware)):
        session.record(JournalEvent.INSTALL_FAILED, why=error)
    session.end(REBOOT)


async def _install_unattended(session: BootSession) -> None:
    """Wait for a disk and retry without a limit (Talos v1.14.0-rc.1, controllers/runtime/unattended_install.go)."""
    recorded = ""
    while True:
        status = Status(phase=Status.PENDING, error="no disk matched the selector")
        if disk := install_disk.select(session.settings, session.hardware):
            session.install_status = Status(phase=Status.INSTALLING)
            error = await _run_installer(session, disk)
            status = Status(phase=Status.FAILED if error else Status.WAITING_FOR_REBOOT, error=error)
        session.install_status = status
        if not status.error:
            return
        if status.error != recorded:
            session.record(JournalEvent.INSTALL_FAILED, why=(recorded := status.error))
        await session.clock.sleep(durations.INSTALL_RETRY)


async def _run_installer(session: BootSession, disk: Disk | None) -> str:
    """Return the error, or an empty string."""
    machine = session.machine
    image = session.settings.installer
    if not disk:
        await session.clock.sleep(durations.INSTALL)
        return f"lstat {section(session.settings.machine.get('install')).get('disk')}: no such file or directory"
    session.kernel_log.write(f'[talos] pulling "{image}"')
    try:
        await pulls.pull_with_retries(session, image)
    except pulls.PullError as error:
        return str(error)
    await session.clock.sleep(durations.INSTALL)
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
