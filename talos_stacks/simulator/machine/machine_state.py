"""The state of a Talos machine that survives a reboot: hardware, system disk, images and etcd data."""

import shutil
from collections.abc import Collection
from pathlib import Path

from talos_stacks.simulator.image_factory.images import kernel_arguments_in
from talos_stacks.simulator.journal import Details, Erasure, JournalEvent
from talos_stacks.simulator.machine import system_disk
from talos_stacks.simulator.machine.configuration import parse_config
from talos_stacks.simulator.machine.environment import PoweredMachine, Simulation
from talos_stacks.simulator.machine.hardware import Hardware
from talos_stacks.simulator.machine.partitions import SYSTEM_VOLUMES, Partitions
from talos_stacks.simulator.machine.settings import Settings
from talos_stacks.simulator.machine.system_disk import BootEntry, SystemDisk, image_schematic, image_version
from talos_stacks.simulator.machine.wiring import Wiring


class MachineState(PoweredMachine):
    """The part of a machine that a boot session reads and writes. ``SimulatedMachine`` adds the boot loop."""

    def __init__(self, hardware: Hardware, simulation: Simulation) -> None:
        super().__init__(hardware.name, simulation)
        self.hardware = hardware
        self.disk = SystemDisk()
        self.partitions = Partitions()
        if hardware.preinstalled:
            self.partitions.make_system_disk(hardware.disks[0].name, is_image=True)
            self.disk.write("", hardware.talos_version, hardware.schematic, self._image_cmdline(hardware.schematic))
        self.cluster = self.role = ""  # from the last configuration, as discovery would remember them
        self.restored = False  # etcd has just been restored from a snapshot
        self.images: set[tuple[int, str]] = set()  # pulled images, as containerd namespace and name
        self.wiring: Wiring | None = None  # of the last permanent configuration with which the machine was reachable
        self.first_wiring: Wiring | None = None  # of the first configuration, which is assumed to fit the site
        self.cd: BootEntry | None = None  # the ISO in the virtual CD drive
        self.prefers_cd = False  # the boot override
        self.booted_cd: BootEntry | None = None  # the ISO that the firmware has chosen for this boot

    @property
    def directory(self) -> Path:
        return self.simulation.workdir / self.hardware.uuid

    @property
    def snapshot(self) -> Path:
        """The path of an uploaded etcd snapshot. The file may not exist."""
        return self.directory / "etcd.snapshot"

    @property
    def next_entry(self) -> BootEntry:
        """The entry that the next session runs: from the virtual CD, else the disk, else the boot media."""
        version, schematic = self.hardware.talos_version, self.hardware.schematic
        chosen = self.booted_cd or self.disk.default
        return chosen or BootEntry("", version, schematic, cmdline=self._image_cmdline(schematic))

    def iso_entry(self, version: str, schematic: str) -> BootEntry:
        return BootEntry("", version, schematic, cmdline=self._image_cmdline(schematic, is_iso=True))

    def _image_cmdline(self, schematic: str, *, is_iso: bool = False) -> tuple[str, ...]:
        arguments = kernel_arguments_in(self.simulation.registry.schematics.get(schematic, ""))
        return system_disk.command_line(self.hardware, arguments, is_iso=is_iso)

    def track_config(self, settings: Settings) -> None:
        """Remember the configuration's cluster and role, and have the journal redact its secrets."""
        self.cluster, self.role = settings.cluster_key, settings.role
        self.simulation.journal.add_secrets(settings.secrets())

    def persist(self, text: str) -> None:
        """Write a configuration to the disk. Does nothing if Talos is not installed."""
        if self.disk.installed:
            self.disk.configuration = text

    def install(self, image: str, text: str | None) -> None:
        self.disk.configuration = text
        arguments = system_disk.grub_arguments(parse_config(text or ""), self.next_entry, with_lifecycle_service=False)
        self.add_boot_entry(image, image_version(image, self.hardware.talos_version), arguments)

    def add_boot_entry(self, image: str, version: str, grub_arguments: list[str] | None = None) -> None:
        running = self.disk.default
        if grub_arguments is None or self.hardware.uefi or system_disk.is_secure_boot(image):
            cmdline = self._image_cmdline(image_schematic(image))
        else:
            cmdline = system_disk.command_line(self.hardware, grub_arguments)
        self.disk.write(image, version, image_schematic(image), cmdline)
        self.record(JournalEvent.INSTALLED, image=image, version=version, beside=running.version if running else "")

    def pull_error(self, image: str) -> str:
        """Return why an image cannot be pulled, or an empty string."""
        return f"{image}: not found" if self.fault("image-missing") else self.simulation.registry.pull_error(image)

    def identity(self, settings: Settings) -> Details:
        """Return the journal fields that say which node a configuration makes of this machine, if any."""
        if not settings.complete:
            return Details(cluster_name="", hostname="")
        return Details(cluster_name=settings.cluster_name, hostname=settings.hostname or self.hardware.default_hostname)

    def record_erasure(self, how: Erasure, disks: Collection[str], labels: Collection[str] = ()) -> None:
        """Record that ``disks`` are about to be erased, or only their partitions with ``labels``."""
        erased = [disk for disk in self.hardware.disks if disk.name in disks]
        details = Details(
            what=how,
            uuid=self.hardware.uuid,
            disks=[disk.name for disk in erased],
            serials=[disk.serial for disk in erased],
            labels=sorted(labels),
        )
        stored = parse_config(self.disk.configuration) if self.disk.configuration else Settings(())
        self.record(JournalEvent.ERASED, **details | self.identity(stored))

    @property
    def system_disks(self) -> set[str]:
        """The paths of the disks with a system volume (Talos's ``GetSystemDiskPaths``)."""
        return {partition.disk for partition in self.partitions if partition.label in SYSTEM_VOLUMES}

    def wipe(self, disks: Collection[str] = ()) -> None:
        """Erase Talos from ``disks``, or else from the system disks."""
        self.partitions.wipe_disks(disks or self.system_disks)
        self.disk = SystemDisk()
        self.cluster = self.role = ""
        self.wiring = self.first_wiring = None
        self.wipe_ephemeral()
        self.wipe_etcd()
        self.record(JournalEvent.WIPED)

    def wipe_ephemeral(self) -> None:
        """Delete the pulled images and the uploaded snapshot."""
        self.images = set()
        self.snapshot.unlink(missing_ok=True)

    def wipe_etcd(self) -> None:
        self.member = 0
        shutil.rmtree(self.directory / "etcd", ignore_errors=True)
