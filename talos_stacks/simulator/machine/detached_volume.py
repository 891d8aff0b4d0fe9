"""The content of a cloud volume while no machine has it."""

from collections.abc import Sequence
from dataclasses import dataclass

from talos_stacks.simulator.machine.block.partitions import Partition


@dataclass(frozen=True)
class DetachedVolume:
    """Its partitions, and the ID of the etcd member whose data is on one of them, or 0."""

    partitions: Sequence[Partition]
    member: int = 0
