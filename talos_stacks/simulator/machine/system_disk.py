"""The contents of a machine's system disk: boot entries, upgrade state and the configuration."""

from dataclasses import dataclass, field

from talos_stacks.machinery.releases.versions import ImageRef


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
        """Whether Talos is installed."""
        return self.default is not None

    def write(self, image: str, version: str, schematic: str, cmdline: tuple[str, ...] = ()) -> BootEntry:
        """Add an entry and make it the default. The previous default becomes the fallback; any other is deleted."""
        labels_in_use = {entry.label for entry in (self.default, self.fallback) if entry}
        label = f"Talos-{version}"
        number = 0
        while label in labels_in_use:
            number += 1
            label = f"Talos-{version}~{number}"
        entry = BootEntry(image, version, schematic, label, cmdline)
        self.fallback, self.default = self.default, entry
        self.unproven = self.fallback is not None
        return entry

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
