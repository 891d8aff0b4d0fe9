"""The effect of losing one zone or host on a quorum, for etcd and for the storage cluster."""

from dataclasses import dataclass


@dataclass(frozen=True)
class Loss:
    """The loss of a zone (or a host) that holds ``held`` of ``total`` votes."""

    zone: str
    held: int
    total: int

    @property
    def left(self) -> int:
        """The number of votes that remain without the zone."""
        return self.total - self.held

    @property
    def majority(self) -> int:
        """The number of votes needed for quorum."""
        return self.total // 2 + 1

    @property
    def survives(self) -> bool:
        """Whether the remaining votes have quorum."""
        return self.left >= self.majority

    def words(self, votes: str) -> str:
        """Describe the loss: ``has 2 of 3 control plane nodes; losing it leaves 1, and quorum needs 2``."""
        return (
            f"has {self.held} of {self.total} {votes}; losing it leaves {self.left}, and quorum needs {self.majority}"
        )
