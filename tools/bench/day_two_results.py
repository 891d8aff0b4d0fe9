"""The results of the day-2 benchmark."""

from dataclasses import dataclass


@dataclass(frozen=True)
class UpgradeResult:
    """The wall time of a Talos upgrade and its critical path, in seconds."""

    nodes: int
    wall: float
    critical_path: float
    speed: float
    """Simulated seconds per real second."""

    @property
    def ratio(self) -> float:
        """The wall time relative to the critical path."""
        return self.wall / self.critical_path


@dataclass(frozen=True)
class StatusResult:
    """The wall time of ``talos-stacks status``, in seconds."""

    nodes: int
    wall: float
