"""The disk that a configuration selects for the installation."""

import json

from talos_stacks.machinery.go_formats import parse_byte_size
from talos_stacks.simulator.machine.devices import Disk
from talos_stacks.simulator.machine.documents import Document, section
from talos_stacks.simulator.machine.hardware import Hardware
from talos_stacks.simulator.machine.settings import Settings

UNATTENDED = "UnattendedInstallConfig"
_TYPES = {
    "nvme": 'disk.transport == "nvme"',
    "sd": 'disk.transport == "mmc"',
    "hdd": "disk.rotational",
    "ssd": "!disk.rotational",
}


def select(settings: Settings, hardware: Hardware) -> Disk | None:
    """Return the first disk that matches, as Talos does."""
    selector = expression(settings)
    return next((disk for disk in hardware.block_devices if disk.matches(selector)), None)


def expression(settings: Settings) -> str:
    """Return the install disk of either configuration format as a CEL selector."""
    for document in settings.kind(UNATTENDED):
        return str(section(section(document.get("provisioning")).get("diskSelector")).get("match"))
    install = section(settings.machine.get("install"))
    if has_legacy_selector(settings):
        return selector_expression(section(install["diskSelector"]))
    return path_expression(install["disk"]) if install.get("disk") else "false"


def has_legacy_selector(settings: Settings) -> bool:
    """Return whether ``machine.install.diskSelector`` selects the disk."""
    return "diskSelector" in section(settings.machine.get("install")) and not any(settings.kind(UNATTENDED))


def path_expression(path: str) -> str:
    """Return a CEL selector for a device path or a link to one."""
    quoted = json.dumps(path)
    return f"{quoted} in disk.symlinks" if path.startswith("/dev/disk/") else f"disk.dev_path == {quoted}"


def selector_expression(selector: Document) -> str:
    """Translate ``machine.install.diskSelector`` like ``DiskMatchExpression`` in Talos v1.13.9."""

    def glob(key: str, field: str) -> str:
        return f"glob({json.dumps(selector[key])}, disk.{field})" if selector.get(key) else ""

    condition = str(selector.get("size", ""))
    size = condition.lstrip("<>= ")
    terms = (
        size and f"disk.size {condition.removesuffix(size).strip() or '=='} {parse_byte_size(size)}u",
        *(glob(key, key) for key in ("uuid", "wwid", "model", "serial", "modalias")),
        'disk.transport != ""',
        _TYPES.get(selector.get("type", "")),
        glob("busPath", "bus_path"),
        "!disk.readonly && !disk.cdrom",
    )
    return " && ".join(filter(None, terms))
