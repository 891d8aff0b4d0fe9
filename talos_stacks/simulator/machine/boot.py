"""The boot sequence of a configured machine: install Talos if necessary, then start the services."""

from collections.abc import Callable

from talos_stacks.simulator.journal import JournalEvent
from talos_stacks.simulator.machine import drain, durations, installation, installer
from talos_stacks.simulator.machine.block.install_disk import UNATTENDED
from talos_stacks.simulator.machine.boot_session import BootSession
from talos_stacks.simulator.machine.configuration import parse_error
from talos_stacks.simulator.machine.image_gc import ImageCollector
from talos_stacks.simulator.machine.services import status
from talos_stacks.simulator.machine.session_ends import REBOOT


async def boot(session: BootSession) -> None:
    """Boot the machine. An installation ends the session, and the next session boots the installed version."""
    disk = session.machine.disk
    # Talos v1.14.0-rc.1, v1alpha1_sequencer.go: with this document, a staged upgrade is not installed.
    if (image := disk.staged) and not any(session.settings.kind(UNATTENDED)):
        disk.staged = ""
        return await _install_staged(session, image)
    if not session.found_installation:
        return await installation.install(session)
    await session.enter_stage(status.BOOTING)
    if error := parse_error(session.text or "", session.entry.version):
        return await session.fail_sequence(f"the configuration on the disk cannot be read: {error}")
    if disk.unproven and session.fault("rolls-back"):
        await session.clock.sleep(durations.RETRY)
        return await session.fail_sequence("a fault of the lab: this version does not boot")
    await _wait_until(session, lambda: session.volumes.can_boot)
    await _start_services(session)
    await _wait_until(session, lambda: status.are_services_up(session))
    await session.enter_stage(status.RUNNING)
    session.sequences.booted()
    if disk.unproven:
        session.spawn(_confirm_boot(session))
    session.start(drain.uncordon(session))
    return None


async def _install_staged(session: BootSession, image: str) -> None:
    await session.enter_stage("installing")
    if code := await installer.run(session, image, lambda _: None):
        return await session.fail_sequence(f"the installer of the staged upgrade ended with exit code {code}")
    return session.end(REBOOT)


async def _start_services(session: BootSession) -> None:
    session.running = True
    session.record(JournalEvent.RUNNING, hostname=session.hostname, role=session.settings.role)
    await session.clock.sleep(durations.CRI)
    session.cri = True
    session.spawn(ImageCollector(session).run())
    if session.settings.is_control_plane:
        session.start_control_plane()
    session.start_kubelet()


async def _confirm_boot(session: BootSession) -> None:
    """Mark the new version as good once the machine is ready. After that, only an explicit rollback reverts it."""
    disk = session.machine.disk
    await _wait_until(
        session,
        lambda: session.kubelet.joined and session.stage == status.RUNNING and not status.unmet_conditions(session),
    )
    if disk.unproven and disk.default == session.entry:
        disk.unproven = False
        session.record(JournalEvent.PROVEN, version=session.entry.version)


async def _wait_until(session: BootSession, condition: Callable[[], bool]) -> None:
    while not condition():
        await session.clock.sleep(1.0, at_least=0.1)
