"""Simulate running an installer image against the system disk of a running machine."""

from collections.abc import Callable

from talos_stacks.simulator.journal import JournalEvent
from talos_stacks.simulator.machine import durations, kernel, releases
from talos_stacks.simulator.machine.boot_session import BootSession
from talos_stacks.simulator.machine.system_disk import image_version

Log = Callable[[str], None]
ENVIRONMENT, IO, INSTALL = 4, 6, 7
"""Exit codes of the installer versions that distinguish between failures."""


async def run(session: BootSession, image: str, log: Log, *, with_lifecycle_service: bool = False) -> int:
    """Install the version of ``image`` next to the running one, pass the output to ``log``, and return the exit code.

    The installer rejects an upgrade from an unsupported version. The machine keeps running whatever the exit code is.
    """
    version = image_version(image, session.hardware.talos_version)
    session.record(JournalEvent.INSTALLER_STARTED, version=version)
    arguments = kernel.grub_arguments(session.settings, session.entry, with_lifecycle_service=with_lifecycle_service)
    if code := await _install(session, image, version, arguments, log):
        session.record(JournalEvent.INSTALLER_FAILED, code=code)
    return code


async def _install(session: BootSession, image: str, version: str, grub_arguments: list[str] | None, log: Log) -> int:
    machine = session.machine
    log(f"running Talos installer {version}")
    if not releases.can_upgrade(session.entry.version, version):
        _log_error(log, f"pre-flight checks failed: host version {session.entry.version} is too far from {version}")
        return _exit_code(version, ENVIRONMENT)
    await session.clock.sleep(durations.UPGRADE)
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
