"""Inputs of the Release resource, a node's Talos version and schematic, and how they are compared with the state."""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from typing import Any

from talos_stacks.lifecycle.inputs import UNKNOWN, check_inputs, wire
from talos_stacks.lifecycle.node.spec import Outage
from talos_stacks.machinery.releases.compatibility import upgrade_path_error
from talos_stacks.machinery.releases.versions import ImageRef, parse_tag, release_of

UNFINISHED = "unfinished"
"""The output that a refresh sets if it finds the marker of an interrupted upgrade. The next update finishes it."""
_BEFORE_BOOTSTRAP = "beforeBootstrap"
_COMPARED = ("version", "schematic")
"""The target. A new address is no upgrade: for another machine, the Release is replaced with its Membership."""


@dataclass(frozen=True)
class TalosInstallation(Outage):
    """A node's target version and schematic, and the settings for its upgrade."""

    version: str = field(metadata=wire("version", str))
    schematic: str = field(metadata=wire("schematic", str))
    image: str = field(metadata=wire("image", str))
    staged: bool = field(metadata=wire("staged", bool))
    is_before_bootstrap: bool = field(default=False, metadata=wire(_BEFORE_BOOTSTRAP, bool, optional=True))
    """A first update has failed before the bootstrap. An upgrade must wait for the cluster, which it checks."""

    def is_met_by(self, version: str, schematic: str) -> bool:
        """Return whether a node with this version and schematic needs no upgrade."""
        return is_installed((self.version, self.schematic), (version, schematic))


def is_installed(target: tuple[str, str], running: tuple[str | None, str | None]) -> bool:
    """Compare versions and schematic IDs. A target without an ID, whose installer is not the factory's, accepts any."""
    return release_of(running[0] or "") == target[0] and target[1] in ("", running[1])


def failures(inputs: Mapping[str, Any]) -> Iterator[tuple[str, str]]:
    """Yield the property and the reason for each invalid input. Unknown values pass."""
    yield from check_inputs(inputs, TalosInstallation.property_types(), "Release")
    version, image = inputs.get("version"), inputs.get("image")
    if isinstance(version, str):
        if parse_tag(version) is None or release_of(version) != version:
            yield "version", f"{version} is not a version such as v1.13.9"
        elif isinstance(image, str) and release_of(ImageRef.parse(image).tag) != version:
            yield "image", f"{image} is not an installer for {version}"


def changed(state: Mapping[str, Any], inputs: Mapping[str, Any]) -> list[str]:
    """Return the properties that differ from the state. Upgrade settings are ignored."""
    names = (name for name in (*_COMPARED, UNFINISHED) if (name, inputs.get(name)) != ("schematic", ""))
    return [name for name in names if inputs.get(name) not in (state.get(name), UNKNOWN)]


def path_error(state: Mapping[str, Any], inputs: Mapping[str, Any]) -> str:
    """Return why the stored version cannot be upgraded to the target, or an empty string."""
    if inputs.get(_BEFORE_BOOTSTRAP):  # The node may never have installed the stored version.
        return ""
    return upgrade_path_error(str(state.get("version", "")), str(inputs.get("version", "")))
