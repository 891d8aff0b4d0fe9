"""Track what a Pulumi program may do only once: declare a cluster or a foundation, and take an etcd snapshot."""

from dataclasses import dataclass, field
from pathlib import Path
from typing import TYPE_CHECKING
from weakref import WeakKeyDictionary

from pulumi.runtime import settings

from talos_stacks.topology.unknown_values import UnknownValues

from .held_machines import HeldMachines
from .instructions import Instructions

if TYPE_CHECKING:
    from talos_stacks.lifecycle.snapshots.settings import OwnKeys
    from talos_stacks.topology.platforms.scaleway.foundation import Foundation as FoundationSettings
    from talos_stacks.topology.stackfile.layers import ValueOrigins

    from ..nodes.base import FoundationNetwork


@dataclass
class ProgramRegistry:
    """What one run of a program has done so far."""

    cluster_name: str | None = None
    foundation: "tuple[FoundationSettings, FoundationNetwork | None] | None" = None
    """The settings of the foundation, and its network."""
    machines: HeldMachines | None = None
    """The resources with ``machine_options``."""
    unknown: UnknownValues = field(default_factory=UnknownValues)
    """The values of the cluster's topology that this preview does not know."""
    has_snapshot: bool = False
    """Whether this update has stored its etcd snapshot."""
    has_first_workloads: bool = False
    """Whether this update has created a cluster whose workloads it awaits after Pulumi's last step."""
    snapshot_keys: "OwnKeys | None" = None
    """The stack's keys for that snapshot, once the state has been read."""
    folder: Path | None = None
    """The project's folder, once it is known."""
    origins: "ValueOrigins | None" = None
    """The file and line of each setting, if the cluster has shared settings."""
    transforms: dict[str, dict[object, None]] = field(default_factory=dict)
    """The transforms that Pulumi has called for each type of component, in their order."""
    option_violations: dict[tuple[str, str, tuple[tuple[str, str], ...]], set[str]] = field(default_factory=dict)
    """The names of the resources whose guards a transform would switch off, by type, transform and changes."""
    inputs: set[str] = field(default_factory=set)
    """A name and a digest for each input that the program has read, if a command runs it."""
    instructions: Instructions = field(default_factory=Instructions.from_environment)


# Unit tests and the Automation API run several programs in one process, each with its own resource monitor.
_BY_MONITOR = WeakKeyDictionary[object, ProgramRegistry]()


def current_program() -> ProgramRegistry:
    """Return the registry of the running program."""
    monitor = settings.get_monitor()
    if not monitor:
        return ProgramRegistry()
    if monitor not in _BY_MONITOR:
        _BY_MONITOR[monitor] = ProgramRegistry()
    return _BY_MONITOR[monitor]
