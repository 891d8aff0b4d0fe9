"""Compare the answers of a fake with recorded ones. ``fake`` has its recordings, by the names of the real ones."""

from collections.abc import Iterator
from typing import NamedTuple

from tests.contract.facts import facts
from tests.contract.recordings import load


class _Mismatch(NamedTuple):
    recording: str
    call: str
    role: str
    path: str
    real: object
    fake: object

    def __str__(self):
        location = f"{self.recording}: {self.call} as {self.role}: {self.path}"
        return f"{location}: Talos has {self.real!r}, the fake {self.fake!r}"

    def is_covered_by(self, difference):
        return difference.covers(self.recording, self.call, self.path)


def assert_answers_as_recorded(names, fake, differences, roles=None):
    """Compare the calls of ``roles``, or by default all."""
    unlisted = [str(it) for it in _mismatches(names, fake, roles) if not any(map(it.is_covered_by, differences))]
    assert not unlisted, "\n".join(unlisted)


def assert_differences_occur(names, fake, differences, roles=None):
    actual = list(_mismatches(names, fake, roles))
    assert [entry for entry in differences if not any(mismatch.is_covered_by(entry) for mismatch in actual)] == []


def _mismatches(names, fake, roles) -> Iterator[_Mismatch]:
    for name in names:
        real_calls = [call for call in load(name)["calls"] if roles is None or call["as"] in roles]
        for real_call, fake_call in zip(real_calls, fake[name]["calls"], strict=True):
            real, ours = facts(real_call), facts(fake_call)
            for path in sorted(real.keys() | ours.keys()):
                if real.get(path) != ours.get(path):
                    yield _Mismatch(name, real_call["call"], real_call["as"], path, real.get(path), ours.get(path))
