"""The Node annotations that record an upgrade in progress, our own cordon and unfinished checks. See ADR 30."""

import json
from collections.abc import Mapping
from dataclasses import asdict, dataclass
from enum import Enum

ANNOTATION = "talos-stacks.dev/release"
CORDON = "talos-stacks.dev/cordoned"
SOAK = "talos-stacks.dev/soak"
UNVERIFIED = "talos-stacks.dev/unverified"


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

    @property
    def text(self) -> str:
        """The annotation's value."""
        return json.dumps(asdict(self) | {"phase": self.phase.value}, sort_keys=True)


def marker_in(annotations: Mapping[str, str]) -> Marker | None:
    """Return the marker in a Node's annotations, or None if it is missing or invalid."""
    try:
        fields = json.loads(annotations[ANNOTATION])
        return Marker(Phase(fields["phase"]), str(fields["boot"]), str(fields["image"]))
    except (LookupError, ValueError, TypeError):
        return None
