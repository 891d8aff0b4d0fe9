"""Cut the slow tests into shards of about ten minutes."""

from collections.abc import Iterable, Sequence

from tests.durations import Part, duration_of
from tests.suites import starts_kubernetes

SECONDS = 600
_WORKERS = 3

Shard = Sequence[Part]


def expected_seconds(shard: Shard) -> float:
    """Return how long a shard takes. A file has one worker, and the files that start Kubernetes share one."""
    seconds = [duration_of(part).seconds for part in shard]
    kubernetes = sum(duration_of(part).seconds for part in shard if starts_kubernetes(part.file))
    return max(sum(seconds) / _WORKERS, kubernetes, *seconds)


def cut(parts: Iterable[Part]) -> list[Shard]:
    """Return the shards. Each is a range of paths, so that a new file moves few others to another shard."""
    shards = []
    for part in sorted(parts, key=lambda part: (_kind(part), part.file)):
        if shards and _fits(part, shards[-1]):
            shards[-1].append(part)
        else:
            shards.append([part])
    return shards


def _kind(part: Part) -> tuple[bool, bool]:
    """Return what the files of a shard have in common. Files that are too long for any shard stay among themselves."""
    return part.is_exhaustive, duration_of(part).seconds > SECONDS


def _fits(part: Part, shard: Shard) -> bool:
    if _kind(part) != _kind(shard[0]):
        return False
    longest_file = max(duration_of(member).seconds for member in (*shard, part))
    return expected_seconds([*shard, part]) <= max(SECONDS, longest_file)
