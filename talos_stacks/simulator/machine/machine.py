"""A simulated Talos machine: power, and the loop that boots and reboots it."""

import asyncio
import shutil
from collections.abc import Sequence
from contextlib import nullcontext
from dataclasses import replace
from functools import partial
from typing import Any

from talos_stacks.simulator.journal import Erasure, JournalEvent
from talos_stacks.simulator.machine import boot, system_disk
from talos_stacks.simulator.machine.api.dispatch import serve
from talos_stacks.simulator.machine.api.handlers import HANDLERS
from talos_stacks.simulator.machine.boot_session import BootSession
from talos_stacks.simulator.machine.environment import DetachedVolume, Simulation
from talos_stacks.simulator.machine.hardware import Disk, Hardware, free_disk_name
from talos_stacks.simulator.machine.machine_state import MachineState
from talos_stacks.simulator.machine.sequences import POWER_CYCLE, REBOOT, SHUTDOWN
from talos_stacks.simulator.machine.settings import BOOT, FIRMWARE, POWER_OFF, Settings
from talos_stacks.simulator.machine.system_disk import BootEntry
from talos_stacks.simulator.networking.namespace import without_route


class SimulatedMachine(MachineState):
    """A Talos machine. While it is powered on, it runs one boot session after another."""

    def __init__(self, hardware: Hardware, simulation: Simulation) -> None:
        """Add the machine, powered off. Raises ValueError if another machine has its UUID, name or address."""
        super().__init__(hardware, simulation)
        self.session: BootSession | None = None
        self._fault_cleared = asyncio.Event()
        self._attached = {disk.identity for disk in hardware.disks}
        simulation.register(self)
        self._restore_volumes()
        self.record(JournalEvent.REGISTERED, address=hardware.address, uuid=hardware.uuid)

    async def power_on(self) -> None:
        if self._task and not self._task.done():
            return
        self.directory.mkdir(parents=True, mode=0o700, exist_ok=True)
        self._start_task("booting", self._boot_loop())

    async def delete(self) -> None:
        self.simulation.forget(self)
        self.record_erasure(Erasure.DELETION, [disk.name for disk in self.hardware.disks])
        self.record(JournalEvent.DELETED)
        await self.power_off()
        for disk in self.hardware.disks:
            self._keep_volume(disk)
        shutil.rmtree(self.directory, ignore_errors=True)

    def set_disks(self, attached: Sequence[Disk]) -> None:
        """Hot-plug disks; the first is the system disk. One that stays keeps its path, and assumed ones stay too."""
        system, *current = self.hardware.disks
        pending = {disk.identity: disk for disk in attached[1:]}
        disks = [replace(system, size=attached[0].size)]
        for disk in current:
            if disk.identity in self._attached and disk.identity not in pending:
                self.record_erasure(Erasure.DETACHMENT, [disk.name])
                self._keep_volume(disk)
                self.partitions.wipe_disks([disk.name])
            else:
                disks.append(replace(pending.pop(disk.identity, disk), name=disk.name))
        for disk in pending.values():
            disks.append(replace(disk, name=free_disk_name(disk.name[: len("/dev/sd")], disks)))
        self._attached = {disk.identity for disk in attached}
        self.hardware = replace(self.hardware, disks=tuple(disks))
        self._restore_volumes()
        if self.session:
            self.session.volumes.reconcile()

    def _keep_volume(self, disk: Disk) -> None:
        """Keep the content of a cloud volume that leaves the machine."""
        if not disk.persistent:
            return
        partitions = self.partitions.on(disk.name)
        has_etcd = (self.partitions.find("ETCD") or self.partitions.find("EPHEMERAL")) in partitions
        member = self.member if has_etcd and (self.directory / "etcd").exists() else 0
        if member:
            (self.directory / "etcd").rename(self.simulation.workdir / disk.serial)
        self.simulation.detached_volumes[disk.serial] = DetachedVolume(partitions, member)

    def _restore_volumes(self) -> None:
        for disk in self.hardware.disks:
            if volume := self.simulation.detached_volumes.pop(disk.serial, None):
                self.partitions.attach(disk.name, volume.partitions)
                if volume.member and not self.member:
                    self.member = volume.member
                    self.directory.mkdir(parents=True, mode=0o700, exist_ok=True)
                    (self.simulation.workdir / disk.serial).rename(self.directory / "etcd")

    def set_address(self, address: str) -> None:
        if address != self.hardware.address:
            self.hardware = replace(self.hardware, address=address)
            self.record(JournalEvent.MOVED, address=address)

    def set_user_data(self, text: str) -> None:
        """Change the user data, which Talos reads when it next boots without a config."""
        self.hardware = replace(self.hardware, user_data=text)

    def describe(self) -> dict[str, Any]:
        """Return the machine's status as plain data without secrets."""
        session = self.session
        settings = session.settings if session else Settings(())
        etcd = session.etcd if session else None
        return {
            "uuid": self.hardware.uuid,
            "name": self.name,
            "address": session.address if session else self.hardware.address,
            "mac": self.hardware.mac,
            "platform": self.hardware.platform,
            "stage": session.stage if session else self.stage,
            "role": settings.role if settings.complete else "",
            "hostname": session.hostname if session else "",
            "cluster": settings.cluster_name if settings.complete else "",
            "installed": self.disk.installed,
            "talos": self.entry.version,
            "schematic": self.entry.schematic,
            "etcd": {"state": etcd.state, "healthy": etcd.healthy, "member": f"{self.member:016x}"} if etcd else None,
            "joined": bool(session and session.kubelet.joined),
            "vips": [vip.ip for vip in session.vips if vip.held] if session else [],
            "faults": self.simulation.faults.active(self.name),
        }

    @property
    def entry(self) -> BootEntry:
        """The running boot entry, or the one that the next boot would use."""
        return self.session.entry if self.session else self.next_entry

    @property
    def version(self) -> str:
        """The running Talos version, or the one that the next boot would use."""
        return self.entry.version

    async def _boot_loop(self) -> None:
        outcome = POWER_CYCLE
        while True:
            self.booted_cd = self.cd if self.prefers_cd and outcome != REBOOT else None  # kexec skips the firmware
            await self._boot()
            if not (self.booted_cd or self.disk.installed or self.hardware.boot_media):
                self.stage = "nothing to boot from"
                return self.record(JournalEvent.NOTHING_TO_BOOT)
            halts = (
                system_disk.HALT_IF_INSTALLED in self.booted_cd.cmdline if self.booted_cd else not self.disk.installed
            )
            if halts and self.partitions.system_disk:
                await self._halt()
            outcome = await self._run_session()
            if outcome == SHUTDOWN:
                await self.simulation.clock.sleep(POWER_OFF)
                self.stage = "off"
                return self.record(JournalEvent.POWER_OFF, why="shut down")
            self.record(JournalEvent.REBOOT, mode="kexec" if outcome == REBOOT else outcome)
            await self._wait_while_hung(after_kexec=outcome == REBOOT)
            await self.simulation.clock.sleep(FIRMWARE)

    async def _boot(self) -> None:
        self.stage = "booting"
        if self.fault("etcd-lost"):
            self.wipe_etcd()
        if self.fault("disks-swap"):
            self._swap_disk_names()
        # As in a VM of Proxmox VE, nothing answers ARP until Talos has configured the network.
        is_silent = self.hardware.preinstalled and self.simulation.is_isolated
        with without_route(self.hardware.address) if is_silent else nullcontext():
            await self.simulation.clock.sleep(BOOT + self.fault_value("reboot-late", "seconds"))
        self.record(JournalEvent.BOOT, version=self.version)

    def _swap_disk_names(self) -> None:
        """Give two disks each other's paths, and end the fault. It waits for a boot at which both disks exist."""
        disks = self.hardware.disks
        positions = [int(self.fault_value("disks-swap", key)) for key in ("first", "second")]
        if max(positions) >= len(disks):
            return
        first, second = (disks[position].name for position in positions)
        paths = {first: second, second: first}
        renamed = tuple(replace(disk, name=paths.get(disk.name, disk.name)) for disk in disks)
        self.hardware = replace(self.hardware, disks=renamed)
        self.partitions.rename_disks(paths)
        self.record(JournalEvent.DISKS_SWAPPED, disks=[first, second])
        self.simulation.faults.clear(self.name, "disks-swap")

    async def _halt(self) -> None:
        """Halt as an ISO with ``talos.halt_if_installed`` does. Without a BMC, clearing the fault wipes the disk."""
        self.stage = "halted"
        self.record(JournalEvent.FATAL, why="Talos is already installed to disk but booted from another media")
        while self.booted_cd or self.fault("half-installed"):
            self._fault_cleared.clear()
            await self._fault_cleared.wait()
        self.wipe()

    async def _run_session(self) -> str:
        session = self.session = BootSession(self, partial(serve, implementations=HANDLERS))
        if not self.hardware.preinstalled:  # The site's DHCP reservation is assumed to follow, for a later reset.
            self.set_address(session.address)
        power_loss = True
        try:
            outcome = await session.run(boot.boot)
            power_loss = False
        finally:
            try:
                await self._close(session, power_loss)
            finally:
                self.session = None
        can_kexec = self.disk.installed and not session.is_kexec_disabled
        return POWER_CYCLE if outcome == REBOOT and not can_kexec else outcome

    async def _close(self, session: BootSession, power_loss: bool) -> None:
        closing = asyncio.ensure_future(session.close(power_loss=power_loss))
        try:
            await asyncio.shield(closing)
        except asyncio.CancelledError:  # power was lost during the graceful shutdown
            closing.cancel()
            await asyncio.gather(closing, return_exceptions=True)
            await session.close(power_loss=True)
            raise

    async def _wait_while_hung(self, *, after_kexec: bool) -> None:
        while self.fault("never-back") or (after_kexec and self.fault("kexec-hangs")):
            self.stage = "hangs"
            self._fault_cleared.clear()
            await self._fault_cleared.wait()

    def on_fault_change(self, fault: str, on: bool) -> None:
        self.record(JournalEvent.FAULT, fault=fault, on=on)
        if not on:
            self._fault_cleared.set()
        if fault == "refuse" and self.session:
            self.session.api_port.set_refusing(refuse=on)
        if fault == "clock-skew" and not on and self.session and self.session.running:
            # Talos reissues its certificates after time sync, because the old ones have the wrong validity period.
            self.session.spawn(self.session.api_port.reopen())
