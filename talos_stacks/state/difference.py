"""Compare what a node has with what it is to have. ``PendingChanges`` and the plan decide with these alone."""

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import NamedTuple

from talos_stacks.lifecycle.talos_upgrade.spec import is_installed
from talos_stacks.machinery.releases.versions import ImageRef


class InstalledTalos(NamedTuple):
    """A node's Talos version and schematic ID."""

    version: str
    schematic: str


@dataclass(frozen=True)
class NodeState:
    """What a node has, or is to have. A part that is empty on either side is not compared."""

    address: str = ""
    talos: InstalledTalos | None = None
    kubernetes: Mapping[str, str] = field(default_factory=dict)
    """The image of each component."""
    config: str = field(default="", repr=False)
    has_data: bool = True
    """False for a node that was reset, or whose old machine has already been removed."""
    is_kubeadm: bool = False
    unbooted: InstalledTalos | None = None
    """The Talos that an unfinished upgrade has installed, and that the next boot runs."""


@dataclass(frozen=True)
class TalosUpgrade:
    """The installation of another Talos version or schematic on a node."""

    old: InstalledTalos
    new: InstalledTalos

    @classmethod
    def between(cls, old: InstalledTalos | None, new: InstalledTalos | None) -> "TalosUpgrade | None":
        """Return None if the node needs no upgrade, or if either side is unknown."""
        if old is None or new is None or is_installed(new, old):
            return None
        return cls(InstalledTalos(*old), InstalledTalos(*new))


@dataclass(frozen=True)
class ImageChange:
    """Another image for one Kubernetes component on a node."""

    component: str
    old: str
    new: str

    @property
    def changes_tag(self) -> bool:
        """False if only the registry or the digest changes, so that the component keeps its version."""
        return ImageRef.parse(self.old).tag != ImageRef.parse(self.new).tag


def image_changes(old: Mapping[str, str], new: Mapping[str, str]) -> list[ImageChange]:
    """Return what the Kubernetes upgrade replaces. A component that is added or removed is a config change instead."""
    changes = []
    for component, image in new.items():
        if component in old and old[component] != image:
            changes.append(ImageChange(component, old[component], image))
    return changes
