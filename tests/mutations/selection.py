"""Choose the tests for a mutant among those that reach its lines."""

import json
from collections import Counter, defaultdict
from collections.abc import Iterable
from dataclasses import dataclass

from cosmic_ray.work_item import MutationSpec

from tests.mutations.reach import line_names, record_path

_SHARES = (0.005, 0.025, 0.12, 0.85)
"""How the rounds divide the budget of a mutant."""


@dataclass(frozen=True)
class Candidate:
    """A test, with the lines that it reaches in one function."""

    file: str
    position: int
    test: str
    seconds: float
    setup: float
    """The longest setup in the test's file, because any test may have to create a shared fixture."""
    lines: frozenset[str]


class Selection:
    def __init__(self, files: Iterable[str]):
        self._by_function = defaultdict(list)
        for file in files:
            record = json.loads(record_path(file).read_text())
            setup = max((entry["setup"] for entry in record.values()), default=0)
            for position, (test, entry) in enumerate(record.items()):
                functions = defaultdict(set)
                for module, lines in entry["lines"].items():
                    for line in lines:
                        functions[module, line.partition(":")[0]].add(line)
                for function, lines in functions.items():
                    candidate = Candidate(file, position, test, entry["seconds"], setup, frozenset(lines))
                    self._by_function[function].append(candidate)

    def rounds_for(self, mutation: MutationSpec, budget: float) -> list[list[Candidate]]:
        """Return as many tests as fit into the budget. The first rounds are short, because they catch most mutants."""
        rounds = []
        remaining = _most_promising_first(self._reaching(mutation))
        for share in _SHARES:
            tests = _fitting(remaining, share * budget)
            remaining = [candidate for candidate in remaining if candidate not in tests]
            rounds.append(sorted(tests, key=lambda candidate: (candidate.setup, candidate.file, candidate.position)))
        return rounds

    def _reaching(self, mutation: MutationSpec) -> list[Candidate]:
        module = mutation.module_path.as_posix()
        lines = {line_names(module)[number] for number in range(mutation.start_pos[0], mutation.end_pos[0] + 1)}
        return [test for test in self._by_function[module, mutation.definition_name] if test.lines & lines]


def _fitting(candidates: list[Candidate], seconds: float) -> set[Candidate]:
    tests, files = set(), set()
    for candidate in candidates:
        time = candidate.seconds + (0 if candidate.file in files else candidate.setup)
        if time <= seconds:
            seconds -= time
            tests.add(candidate)
            files.add(candidate.file)
    return tests


def _most_promising_first(candidates: list[Candidate]) -> list[Candidate]:
    """Prefer quick tests, and those that take a path through the function that few others of their file take."""
    paths, costs = Counter(), {}
    for candidate in sorted(candidates, key=lambda candidate: candidate.seconds + candidate.setup):
        paths[candidate.file, candidate.lines] += 1
        costs[candidate] = (candidate.seconds + candidate.setup) * paths[candidate.file, candidate.lines]
    return sorted(candidates, key=costs.get)
