"""Read a VM's migration to another host from the inputs of its update."""

import os
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

MIGRATE = "TALOS_STACKS_MIGRATE"
"""The variable that names the nodes whose VMs migrate even though their ``host`` has not changed."""


@dataclass(frozen=True)
class VmMigration:
    """A VM's migration from one host to another."""

    source: str
    target: str
    is_live: bool

    @classmethod
    def of(cls, outputs: Mapping[str, Any], inputs: Mapping[str, Any]) -> "VmMigration | None":
        """Return the migration that a VM's new inputs ask for, if any.

        The provider reads ``reboot`` only when it creates a VM. In an update, the program sets it if the VM must be off
        to migrate. The gates, the preview and a saved plan thus all have the same answer.
        """
        if not inputs.get("migrate") or inputs.get("nodeName") == outputs.get("nodeName"):
            return None
        return cls(outputs["nodeName"], inputs["nodeName"], is_live=not inputs.get("reboot"))

    def __str__(self) -> str:
        kind = "live" if self.is_live else "offline, behind a drain"
        return f"{self.source} -> {self.target}, {kind}"


def requested_migrations() -> list[str]:
    """Return the nodes that ``MIGRATE`` names."""
    return os.environ.get(MIGRATE, "").replace(",", " ").split()
