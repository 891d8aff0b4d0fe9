"""Remember when each file of the shards last passed, and choose what runs next.

The record is by file, so it stays valid when the shards are cut differently.
"""

import json
import os
from collections.abc import Mapping, Sequence
from dataclasses import asdict, dataclass, replace
from enum import Enum, auto
from pathlib import Path

from talos_stacks.pulumi_cli.tools import cache_folder
from tests.durations import Part
from tests.junit import Case
from tests.shards.cutting import Shard
from tests.suites import start_order


class Outcome(Enum):
    PASSED = auto()
    FAILED = auto()
    STOPPED = auto()
    """The time was over while the file ran."""
    LEFT = auto()
    """The file did not start."""


@dataclass(frozen=True)
class Entry:
    """The history of a file. Times are in seconds since the epoch, and 0 means never."""

    last_pass: float = 0
    last_turn: float = 0
    """When the file last passed or was stopped. A file that never fits into a run must not block the rotation."""
    has_failed: bool = False
    failed_tests: Sequence[str] = ()


class Record:
    """The record in the user's cache folder."""

    def __init__(self):
        self._path = cache_folder().with_name("shards") / "record.json"
        self._entries = _read(self._path)

    def __getitem__(self, part: Part) -> Entry:
        return self._entries.get(str(part), Entry())

    def save(self, outcomes: Mapping[Part, Outcome], cases: Sequence[Case], now: float) -> None:
        self._entries = _read(self._path)  # another checkout may have run a shard meanwhile
        for part, outcome in outcomes.items():
            own_cases = [case for case in cases if case.file == part.file]
            self._entries[str(part)] = _after(self[part], outcome, own_cases, now)
        self._path.parent.mkdir(parents=True, exist_ok=True)
        temporary = self._path.with_suffix(f".{os.getpid()}")
        temporary.write_text(json.dumps({name: asdict(entry) for name, entry in self._entries.items()}, indent=1))
        temporary.replace(self._path)

    def has_failed(self, shard: Shard) -> bool:
        return any(self[part].has_failed for part in shard)

    def next_shard(self, shards: Sequence[Shard], start: int) -> int:
        """Return the index of a failed shard, or else of the one that has waited longest.

        Among shards that have waited equally long, one that has begun continues, or else the first from ``start`` on.
        """

        def urgency(index):
            turns = [self[part].last_turn for part in shards[index]]
            return not self.has_failed(shards[index]), min(turns), -max(turns), (index - start) % len(shards)

        return min(range(len(shards)), key=urgency)

    def in_order(self, shard: Shard) -> list[Part]:
        """Return a shard's files, beginning with those that failed and those that the last run left."""

        def urgency(part):
            return not self[part].has_failed, self[part].last_turn, self[part].last_pass, start_order(part)

        return sorted(shard, key=urgency)


def _after(entry: Entry, outcome: Outcome, cases: Sequence[Case], now: float) -> Entry:
    if outcome is Outcome.PASSED:
        return Entry(last_pass=now, last_turn=now)
    if outcome is Outcome.FAILED:
        return replace(entry, has_failed=True, failed_tests=[case.name for case in cases if case.has_failed])
    if outcome is Outcome.STOPPED:
        # A file that is too long for CI can never pass there. Its failure ends when the failed tests have passed.
        not_repeated = [case.name for case in cases if case.name in entry.failed_tests and case.skip_reason]
        return replace(entry, last_turn=now, has_failed=bool(not_repeated), failed_tests=not_repeated)
    return entry


def _read(path: Path) -> dict[str, Entry]:
    """Return the entries. A missing or damaged record only makes the rotation start again."""
    try:
        return {name: Entry(**fields) for name, fields in json.loads(path.read_text()).items()}
    except (FileNotFoundError, ValueError, TypeError, AttributeError):
        return {}
