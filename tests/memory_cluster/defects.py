"""What a config or a version breaks on each machine that runs it."""

from dataclasses import dataclass, field


@dataclass
class Defects:
    """``cluster.defects``. Each set has Talos versions, and texts that a machine's active config may contain.

    Attributes:
        kubelet: The kubelet exits at each start, so its Lease and its pods' status stand still.
        api_server: The API server fails every request, although Talos reports the machine as ready.
        registry: Every pull is rejected.
    """

    kubelet: set[str] = field(default_factory=set)
    api_server: set[str] = field(default_factory=set)
    registry: set[str] = field(default_factory=set)


def is_affected(machine, causes):
    """A config names its installer too, so a version counts only once the machine runs it."""
    return any(cause == machine.version if cause.startswith("v1.") else cause in machine.config for cause in causes)
