"""Cut the slow tests into shards of about six minutes."""

import math
from collections.abc import Iterable, Sequence
from dataclasses import dataclass

from tests.durations import Part, duration_of
from tests.suites import starts_kubernetes

SECONDS = 360
_WORKERS = 3


@dataclass(frozen=True)
class Slice:
    """One of ``count`` ranges of a part's tests. Only a part that is too long for a shard has several."""

    part: Part
    number: int = 1
    count: int = 1

    @property
    def seconds(self) -> float:
        return duration_of(self.part).seconds / self.count

    def __str__(self) -> str:
        return f"{self.part} ({self.number} of {self.count})" if self.count > 1 else str(self.part)


Shard = Sequence[Slice]


def expected_seconds(shard: Shard) -> float:
    """Return how long a shard takes. A file has one worker, and the files that start Kubernetes share one."""
    seconds = [piece.seconds for piece in shard]
    kubernetes = sum(piece.seconds for piece in shard if starts_kubernetes(piece.part.file))
    return max(sum(seconds) / _WORKERS, kubernetes, *seconds)


def cut(parts: Iterable[Part]) -> list[Shard]:
    """Return the shards. Each slice is in the first one that has room for it."""
    shards = []
    for part in sorted(parts):
        duration = duration_of(part)
        count = max(1, min(duration.tests, math.ceil(duration.seconds / SECONDS)))
        for number in range(1, count + 1):
            piece = Slice(part, number, count)
            if shard := next((shard for shard in shards if _fits(piece, shard)), None):
                shard.append(piece)
            else:
                shards.append([piece])
    return shards


def _fits(piece: Slice, shard: Shard) -> bool:
    if piece.part.is_exhaustive != shard[0].part.is_exhaustive or any(other.part == piece.part for other in shard):
        return False
    return expected_seconds([*shard, piece]) <= max(SECONDS, expected_seconds(shard))
