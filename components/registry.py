"""Track the cluster and the foundation that the running Pulumi program has declared."""

from dataclasses import dataclass
from typing import TYPE_CHECKING
from weakref import WeakKeyDictionary

from pulumi.runtime import settings

from .nodes.base import FoundationNetwork

if TYPE_CHECKING:
    from talos_stacks.topology.platforms.scaleway.foundation import Foundation as FoundationSettings


@dataclass
class ProgramRegistry:
    """The components declared so far in one run of a program."""

    cluster_name: str | None = None
    foundation: "tuple[FoundationSettings, FoundationNetwork | None] | None" = None
    """The settings of the foundation, and its network."""


# Unit tests and the Automation API run several programs in one process, each with its own resource monitor.
_BY_MONITOR = WeakKeyDictionary[object, ProgramRegistry]()


def current_program() -> ProgramRegistry:
    """Return the registry of the running program."""
    monitor = settings.get_monitor()
    return _BY_MONITOR.setdefault(monitor, ProgramRegistry()) if monitor else ProgramRegistry()
