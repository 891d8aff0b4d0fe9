"""Find the settings of a Proxmox VE VM that an import does not write into the stack file."""

from collections.abc import Iterator, Mapping, Sequence
from fnmatch import fnmatchcase
from typing import Any

from talos_stacks.cli.commands.import_.attributes import Attributes
from talos_stacks.findings import Path, format_path
from talos_stacks.migration.talos import Machine

_NOT_SETTINGS = (
    *("id", "vm_id", "node_name", "ipv?_addresses", "mac_addresses", "network_interface_names"),
    *("timeout_*", "migrate", "reboot", "reboot_after_update", "*_on_destroy", "clone.*"),
    *("agent.timeout", "agent.wait_for_ip.*", "*.file_format"),
    *("disk.file_id", "disk.import_from", "disk.path_in_datastore", "disk.interface"),
)
"""The VM's identity, what it reports or was created from, and the options of the provider."""
_OVERWRITTEN = ("name", "tags", "pool_id")
_OF_NEW_VMS: Mapping[str, Any] = {
    **dict.fromkeys(("acpi", "started", "tablet_device", "network_device.enabled", "initialization.upgrade"), True),
    **{f"disk.{name}": True for name in ("backup", "iothread", "replicate", "ssd")},
    "agent.enabled": True,  # with the image's extension
    "agent.type": "virtio",
    "boot_order": ["scsi0"],
    "cdrom.file_id": "none",
    "cdrom.interface": "ide3",
    "cpu.sockets": 1,
    "disk.aio": "io_uring",
    "disk.discard": "on",
    "efi_disk.type": "4m",
    "initialization.interface": "ide2",
    "keyboard_layout": "en-us",
    "machine": "q35",
    "network_device.model": "virtio",
    "operating_system.type": "l26",
    "tpm_state.version": "v2.0",
}
"""The values that a stack gives a new VM. Any other setting of such a VM is off or empty."""
_SMALL_DISKS = ("efi_disk", "initialization", "tpm_state")


class VmSettings:
    """The attributes of one VM. It remembers which of them were taken, so that it can list all others."""

    def __init__(self, attributes: Attributes, machine: Machine) -> None:
        self.attributes = attributes
        self._machine = machine
        self._taken: set[Path] = set()
        self._descriptions: list[str] = []

    def blocks(self, name: str) -> Sequence[Attributes]:
        """Return the nested blocks with a name."""
        return self.attributes.get(name) or ()

    def take(self, *path: str | int) -> Any:
        """Return the value of a setting that goes into the stack file, or None if the VM lacks it."""
        self._taken.add(path)
        return dict(_leaves(self.attributes)).get(path)

    def leave(self, path: Path, description: str) -> None:
        """List a block by one description instead of by its settings."""
        self._taken.update(leaf for leaf, _ in _leaves(self.attributes) if leaf[: len(path)] == path)
        self._descriptions.append(description)

    def take_small_disks(self, datastore: object) -> None:
        """Take the datastore of each small disk that is with the system disk, as on a new VM."""
        for path, value in _leaves(self.attributes):
            if path[0] in _SMALL_DISKS and path[-1] == "datastore_id" and value == datastore:
                self._taken.add(path)

    def kept(self) -> tuple[str, ...]:
        """Return the settings that were not taken and that a new VM would lack. A text may be secret, so none shows."""
        found = []
        for path, value in _leaves(self.attributes):
            name = ".".join(step for step in path if isinstance(step, str))
            if path in self._taken or name in _OVERWRITTEN or any(fnmatchcase(name, other) for other in _NOT_SETTINGS):
                continue
            if value is None or (value or None) == _OF_NEW_VMS.get(name):
                continue
            shown = f" = {str(value).lower()}" if isinstance(value, int | float) else ""
            found.append(format_path(path) + shown)
        return (*self._descriptions, *found)

    def overwritten(self) -> tuple[str, ...]:
        """Return the settings that the stack sets to its own values."""
        return tuple(
            name for name in _OVERWRITTEN if self.attributes.get(name) not in (None, "", [], self._machine.name)
        )


def _leaves(value: Any, path: Path = ()) -> Iterator[tuple[Path, Any]]:
    """Yield each attribute with its path. A list of plain values is one attribute."""
    if isinstance(value, Mapping):
        for key, item in value.items():
            yield from _leaves(item, (*path, key))
    elif isinstance(value, list) and any(isinstance(item, Mapping) for item in value):
        for index, item in enumerate(value):
            yield from _leaves(item, (*path, index))
    else:
        yield path, value
