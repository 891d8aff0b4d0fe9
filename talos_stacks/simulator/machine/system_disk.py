"""The contents of a machine's system disk, and the kernel that boots from it."""

import re
from collections.abc import Sequence
from dataclasses import dataclass, field
from ipaddress import ip_address

from talos_stacks.machinery.releases.versions import ImageRef
from talos_stacks.simulator.machine.documents import section
from talos_stacks.simulator.machine.hardware import PORTS, Hardware
from talos_stacks.simulator.machine.links import vlan_name
from talos_stacks.simulator.machine.settings import Settings

_DEFAULTS = ("init_on_alloc=1", "slab_nomerge", "pti=on", "consoleblank=0", "printk.devkmsg=on")
"""Part of DefaultArgs in pkg/machinery/kernel."""
_METAL, _CLOUD = ("console=tty0",), ("console=tty1", "console=ttyS0", "net.ifnames=0")
_OVERWRITTEN = {"console", "talos.platform"}
_PRESERVED = (
    *("siderolink.api", "talos.events.sink", "talos.logging.kernel", "talos.auditd.disabled"),
    *("talos.dashboard.disabled", "net.ifnames", "module.sig_enforce"),
)
"""The arguments that Talos passes from the running kernel to the installer (internal/pkg/install/install.go)."""
_NO_KEXEC = "kernel.kexec_load_disabled"
_FIELD = r"(?:\[[^]]*\]|[^:]*)"
_STATIC_ADDRESS = re.compile(rf"ip=(?P<address>{_FIELD})(?::{_FIELD}){{4}}:(?P<device>[^:]+)(?::.*)?")
_VLAN = re.compile(r"vlan=(?:vlan|[^.:]*\.)(?P<id>\d+):(?P<parent>.+)")
HALT_IF_INSTALLED = "talos.halt_if_installed=1"


@dataclass(frozen=True)
class BootEntry:
    """One boot loader entry. ``schematic`` is empty if the image is not from an Image Factory."""

    image: str
    version: str
    schematic: str
    label: str = ""
    cmdline: tuple[str, ...] = ()


@dataclass
class SystemDisk:
    """The state that survives a power cycle. The simulator holds it in memory, so no secret is written to a file.

    Attributes:
        unproven: Set by an upgrade, and cleared once the machine is ready. While it is set, a failed boot rolls back
            to ``fallback``.
        staged: The installer image of an upgrade that the next boot installs.
    """

    default: BootEntry | None = None
    fallback: BootEntry | None = None
    unproven: bool = False
    staged: str = ""
    configuration: str | None = field(default=None, repr=False)

    @property
    def installed(self) -> bool:
        return self.default is not None

    def write(self, image: str, version: str, schematic: str, cmdline: tuple[str, ...] = ()) -> None:
        """Add an entry and make it the default. The previous default becomes the fallback; any other is deleted."""
        labels_in_use = {entry.label for entry in (self.default, self.fallback) if entry}
        label = f"Talos-{version}"
        number = 0
        while label in labels_in_use:
            number += 1
            label = f"Talos-{version}~{number}"
        self.fallback, self.default = self.default, BootEntry(image, version, schematic, label, cmdline)
        self.unproven = self.fallback is not None

    def roll_back(self) -> BootEntry | None:
        """Make the fallback the default and return it. Return None if there is no fallback.

        The entries only change places, so a second call returns to the first entry. ``unproven`` stays as it is.
        """
        if self.fallback:
            self.default, self.fallback = self.fallback, self.default
            return self.default
        return None


def image_version(image: str, default: str) -> str:
    """Return the Talos version from an installer image's tag, or ``default``."""
    tag = ImageRef.parse(image).tag
    return tag if tag.startswith("v") else default


def image_schematic(image: str) -> str:
    """Return the schematic ID of an Image Factory installer, or an empty string for any other image."""
    reference = ImageRef.parse(image)
    return reference.name if len(reference.name) == 64 and reference.repository.count("/") > 1 else ""


def command_line(hardware: Hardware, extra: Sequence[str], *, is_iso: bool = False) -> tuple[str, ...]:
    """Return the default arguments with the ``extra`` ones, where ``-key`` removes a key (pkg/imager/imager.go)."""
    platform = (f"talos.platform={hardware.platform}", *(_CLOUD if hardware.preinstalled else _METAL))
    defaults = (*platform, *([HALT_IF_INSTALLED] if is_iso else []), *_DEFAULTS)
    added = " ".join(extra).split()
    line = [argument for argument in defaults if _key(argument) not in _OVERWRITTEN.intersection(map(_key, added))]
    for argument in added:
        if argument.startswith("-"):
            line = [other for other in line if argument[1:] not in (other, _key(other))]
        else:
            line.append(argument.removesuffix("="))
    return tuple(line)


def grub_arguments(settings: Settings, running: BootEntry, *, with_lifecycle_service: bool) -> list[str] | None:
    """Return the extra arguments that the installer gives GRUB, or None if it takes the image's command line.

    Source: bootloader/grub/install.go. LifecycleService passes none from the configuration (app/lifecycle).
    """
    install = section(settings.machine.get("install"))
    if install.get("grubUseUKICmdline") or any(settings.kind("UnattendedInstallConfig")):
        return None
    configured = () if with_lifecycle_service else install.get("extraKernelArgs") or ()
    first = {_key(argument): argument for argument in reversed(running.cmdline)}
    return [*configured, *(first[key] for key in _PRESERVED if key in first)]


def assigns_address(hardware: Hardware, cmdline: Sequence[str]) -> bool:
    """Return whether an ``ip=`` argument puts the machine's address on a port or its VLAN (network/cmdline.go)."""
    vlan = next(filter(None, map(_VLAN.fullmatch, cmdline)), None)
    parents = {vlan_name(vlan["parent"], int(vlan["id"])): vlan["parent"]} if vlan else {}
    ports = {name for port in hardware.ports for name in (port.name, *port.alt_names)}
    for match in filter(None, map(_STATIC_ADDRESS.fullmatch, cmdline)):
        port = parents.get(match["device"], match["device"])
        is_assumed = PORTS in hardware.assumes and "." not in port
        if match["address"].strip("[]") == str(ip_address(hardware.address)) and (port in ports or is_assumed):
            return True
    return False


def is_secure_boot(image: str) -> bool:
    """Return whether an installer is for Secure Boot, which has neither GRUB nor kexec."""
    return "-secureboot/" in image


def is_kexec_disabled(settings: Settings, entry: BootEntry) -> bool:
    """Return whether Talos falls back to a reboot through the firmware (KexecPrepare, bootloader/kexec/kexec.go)."""
    sysctl = section(settings.machine.get("sysctls")).get(_NO_KEXEC)
    return str(sysctl) == "1" or f"sysctl.{_NO_KEXEC}=1" in entry.cmdline or is_secure_boot(entry.image)


def _key(argument: str) -> str:
    return argument.partition("=")[0]
