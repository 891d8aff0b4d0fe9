"""The defaults and computed attributes of a VM, from the real plugin's Check and schema."""

from talos_stacks.simulator.fake_providers.values import Properties

_SPEED = dict.fromkeys(
    (f"{limit}{burst}" for limit in ("read", "write", "iopsRead", "iopsWrite") for burst in ("", "Burstable")), 0
)
_BLOCKS: Properties = {
    **dict.fromkeys(("amdSev", "audioDevice", "clone", "efiDisk", "initialization", "tpmState")),
    **dict.fromkeys(f"initialization.{name}" for name in ("dns", "userAccount", "ipConfigs.ipv4", "ipConfigs.ipv6")),
    **{name: [] for name in ("cpu.flags", "hostpcis", "initialization.ipConfigs", "numas", "rngs", "usbs", "virtiofs")},
    "agent": {"enabled": False, "timeout": "15m", "trim": False, "type": "virtio"},
    "cdrom": {"fileId": "", "interface": "ide3"},
    "cpu": {"cores": 1, "flags": [], "sockets": 1, "type": "qemu64"},
    "disks.speed": _SPEED,
    "memory": {"dedicated": 512},
    "operatingSystem": {"type": "other"},
    "serialDevices": [{"device": "socket"}],
    "watchdog": {"action": "none", "enabled": False, "model": "i6300esb"},
}
DEFAULTS: Properties = {
    **_BLOCKS,
    **dict.fromkeys(("acpi", "deleteUnreferencedDisksOnDestroy", "onBoot", "purgeOnDestroy"), True),
    **dict.fromkeys(("rebootAfterUpdate", "started", "tabletDevice", "disks.backup", "disks.replicate"), True),
    **{f"timeout{name}": 1800 for name in ("Clone", "Create", "Migrate", "Reboot", "ShutdownVm", "StartVm")},
    **{f"{name}.datastoreId": "local-lvm" for name in ("disks", "efiDisk", "initialization", "tpmState")},
    "agent.timeout": "15m",
    "agent.type": "virtio",
    "amdSev.allowSmt": True,
    "amdSev.type": "std",
    "bios": "seabios",
    "cdrom.interface": "ide3",
    "cpu.cores": 1,
    "cpu.sockets": 1,
    "cpu.type": "qemu64",
    "disks.aio": "io_uring",
    "disks.cache": "none",
    "disks.discard": "ignore",
    "disks.size": 8,
    "efiDisk.type": "2m",
    "keyboardLayout": "en-us",
    "memory.dedicated": 512,
    "networkDevices.bridge": "vmbr0",
    "networkDevices.model": "virtio",
    "operatingSystem.type": "other",
    "scsiHardware": "virtio-scsi-pci",
    "serialDevices.device": "socket",
    "timeoutStopVm": 300,
    "tpmState.version": "v2.0",
    "watchdog.action": "none",
    "watchdog.model": "i6300esb",
}
DEPRECATED_DEFAULTS: Properties = {"networkDevices.enabled": True, "timeoutMoveDisk": 1800}
COMPUTED = (
    *("bootOrders", "cpu.units", "disks.fileFormat", "efiDisk.fileFormat", "hotplug", "macAddresses", "name"),
    *("networkDevices", "networkDevices.macAddress", "smbios.uuid", "vga", "vmId"),
    *(f"initialization.{name}" for name in ("fileFormat", "interface", "type", "upgrade")),
    *(f"initialization.{name}DataFileId" for name in ("meta", "network", "user", "vendor")),
)
"""The provider suppresses the diff of an unset ``initialization.interface``, which has the same effect.
``disks.pathInDatastore`` is computed too; see ``vm_disks``."""
