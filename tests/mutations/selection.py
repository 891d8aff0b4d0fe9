"""Choose the tests for a mutant among those that reach its lines."""

import json
from collections import Counter
from collections.abc import Iterable
from dataclasses import dataclass, replace

from cosmic_ray.work_item import MutationSpec

from tests.mutations.reach import line_keys, line_names, record_path

_SHARES = (0.005, 0.025, 0.12, 0.85)
"""How the rounds divide the budget of a mutant."""


@dataclass(frozen=True)
class Candidate:
    """A test, with the lines that it reaches."""

    file: str
    position: int
    test: str
    seconds: float
    setup: float
    """The longest setup in the test's file, because any test may have to create a shared fixture."""
    lines: int
    """One bit for each line in the record of the test's file."""


class Selection:
    def __init__(self, files: Iterable[str]):
        self._records = []
        for file in files:
            record = json.loads(record_path(file).read_text())
            bits = {key: position for position, key in enumerate(record["keys"])}
            setup = max((entry["setup"] for entry in record["tests"].values()), default=0)
            tests = [
                Candidate(file, position, test, entry["seconds"], setup, int(entry["lines"], 16))
                for position, (test, entry) in enumerate(record["tests"].items())
            ]
            self._records.append((bits, tests))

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
        """Return the tests that reach a mutation, each with only the lines of its function."""
        module = mutation.module_path.as_posix()
        keys = line_keys(module)
        mutated = {keys[number] for number in range(mutation.start_pos[0], mutation.end_pos[0] + 1)}
        prefix = f"{mutation.definition_name}:"
        function = {keys[number] for number, name in line_names(module).items() if name.startswith(prefix)}
        reaching = []
        for bits, tests in self._records:
            of_mutation, of_function = (
                sum(1 << bits[key] for key in some if key in bits) for some in (mutated, function)
            )
            reaching += [replace(test, lines=test.lines & of_function) for test in tests if test.lines & of_mutation]
        return reaching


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
