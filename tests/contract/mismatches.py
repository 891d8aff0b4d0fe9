"""Compare the simulator's answers with recorded ones."""

from collections.abc import Iterator
from typing import NamedTuple

from tests.contract.facts import facts
from tests.contract.recordings import load


class Mismatch(NamedTuple):
    recording: str
    call: str
    role: str
    path: str
    real: object
    simulated: object

    def is_covered_by(self, difference):
        return difference.covers(self.recording, self.call, self.path)


def mismatches(name, simulated) -> Iterator[Mismatch]:
    for real_call, simulated_call in zip(load(name)["calls"], simulated[name]["calls"], strict=True):
        real, ours = facts(real_call), facts(simulated_call)
        for path in sorted(real.keys() | ours.keys()):
            if real.get(path) != ours.get(path):
                yield Mismatch(name, real_call["call"], real_call["as"], path, real.get(path), ours.get(path))
