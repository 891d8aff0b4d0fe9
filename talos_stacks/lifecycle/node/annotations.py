"""The Node annotations that record our own cordon, and an unfinished upgrade, command or check."""

import json
import time
from collections.abc import Mapping, Sequence
from dataclasses import asdict, dataclass
from enum import Enum
from typing import Any

ANNOTATION = "talos-stacks.dev/release"
"""An installation of Talos has reached a phase in this boot. The value is a `Marker`."""
TALOSCTL_CORDON = "talos.dev/client-cordoned"
"""Marks the cordon of a drain by talosctl 1.15. Talos does not remove that cordon at boot, unlike its own."""
CORDON = "talos-stacks.dev/cordoned"
"""The cordon is from talos-stacks, unless the value is ``FOREIGN_CORDON``."""
FOREIGN_CORDON = "false"
"""The value of ``CORDON`` if the Node was already cordoned, and we have only taken it out of the load balancers."""
SOAK = "talos-stacks.dev/soak"
"""The node has yet to pass its soak."""
UNVERIFIED = "talos-stacks.dev/unverified"
"""The node has changed, and has not passed its health gate since."""
CNI_SWITCH = "talos-stacks.dev/cni-switch"
"""The workloads that ran on the node before a waived switch of the CNI."""
CNI_BOOT = "talos-stacks.dev/cni-boot"
"""The boot that has to end after a waived switch of the CNI."""
COMMAND = "talos-stacks.dev/command"
"""A command such as `reboot` has begun to end this boot. `wipe` adds its disks."""
_COMMAND_LIFETIME = 24 * 3600
"""Seconds after which the same command is a new request, and no longer resumes an interrupted one."""
_DISKS = "disks"
"""The key in ``COMMAND`` with the disks of unfinished wipes. It never expires, and outlasts the command's marker."""


class Phase(Enum):
    """The progress of an installation. The values are stored in the annotation."""

    INSTALLING = "installing"
    """The installer was started, and its result is unknown."""
    INSTALLED = "installed"
    """The installer has succeeded, and no reboot was observed yet."""
    UPGRADING = "upgrading"
    """The legacy Upgrade call was made, which installs and reboots."""


@dataclass(frozen=True)
class Marker:
    """An installation of ``image`` that started while the node had the boot ID ``boot``."""

    phase: Phase
    boot: str
    image: str
    unmet: tuple[str, ...] = ()
    """The conditions of Talos's machine status that were unmet before, and so may be unmet afterwards."""
    previous: str = ""
    """The Talos version that the node ran before, if it is known."""

    @property
    def text(self) -> str:
        return json.dumps(asdict(self) | {"phase": self.phase.value}, sort_keys=True)


def marker_in(annotations: Mapping[str, str]) -> Marker | None:
    """Return the marker in a Node's annotations, or None if it is missing or invalid."""
    try:
        fields = json.loads(annotations[ANNOTATION])
        return Marker(
            Phase(fields["phase"]),
            str(fields["boot"]),
            str(fields["image"]),
            tuple(fields.get("unmet", ())),
            str(fields.get("previous", "")),
        )
    except LookupError, ValueError, TypeError:
        return None


@dataclass(frozen=True)
class CommandMarker:
    """A command that began to end the boot with the ID ``boot`` at the Unix time ``at``, and the node's state then."""

    command: str
    boot: str
    at: float
    was_ready: bool
    was_serving: bool


def command_marker_in(annotations: Mapping[str, str]) -> CommandMarker | None:
    """Return the command's marker in a Node's annotations, or None if it is missing, invalid or expired."""
    fields = _command_fields(annotations)
    fields.pop(_DISKS, None)
    try:
        marker = CommandMarker(**fields)
        return marker if time.time() - marker.at < _COMMAND_LIFETIME else None
    except TypeError:
        return None


def recorded_disks_in(annotations: Mapping[str, str]) -> list[Any]:
    disks = _command_fields(annotations).get(_DISKS)
    return disks if isinstance(disks, list) else []


def command_annotation(marker: CommandMarker | None, disks: Sequence[Any]) -> dict[str, str | None]:
    """Return the change that leaves a Node with this marker and these disks of unfinished wipes."""
    fields = asdict(marker) if marker else {}
    if disks:
        fields[_DISKS] = disks
    return {COMMAND: json.dumps(fields, sort_keys=True) if fields else None}


def _command_fields(annotations: Mapping[str, str]) -> dict[str, Any]:
    try:
        return dict(json.loads(annotations[COMMAND]))
    except LookupError, ValueError, TypeError:
        return {}
