"""Let an update's time run out at an event in the lab, so that no test depends on the speed of its host."""

from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from tests.e2e.support.rehearsal import Rehearsal

_CLOCK = """
import pathlib, time, types
from talos_stacks.lifecycle.rollout import order

def now():
    offset, _, event = pathlib.Path({trigger!r}).read_text().partition(" ")
    has_happened = event and event.encode() in pathlib.Path({journal!r}).read_bytes()[int(offset):]
    return time.time() + (86400 if has_happened else 0)

order.time = types.SimpleNamespace(time=now)
"""


def install_clock(lab: Rehearsal) -> None:
    """Give the program a clock for `day_passes_at`. Call this before the lab starts."""
    _trigger(lab).touch()
    program = lab.project / "__main__.py"
    program.write_text(_CLOCK.format(trigger=str(_trigger(lab)), journal=str(lab.run.journal)) + program.read_text())


@contextmanager
def day_passes_at(lab: Rehearsal, event: str) -> Iterator[int]:
    """Advance the program's clock by a day at the next event of this kind. Yield the length of the journal."""
    _trigger(lab).write_text(f'{lab.run.journal.stat().st_size} "{event}"')
    try:
        yield len(lab.journal())
    finally:
        _trigger(lab).write_text("")


def _trigger(lab: Rehearsal) -> Path:
    return lab.project.parent / "clock-trigger"
