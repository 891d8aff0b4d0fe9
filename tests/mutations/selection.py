"""Choose the tests for a mutant among those that reach its lines."""

import json
from collections import Counter, defaultdict
from collections.abc import Iterable
from dataclasses import dataclass

from cosmic_ray.work_item import MutationSpec

from tests.mutations.reach import line_names, record_path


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

    def tests_for(self, mutation: MutationSpec, seconds: float) -> list[list[Candidate]]:
        """Return as many tests as fit into the time, by file, and the quickest file first."""
        by_file, times = defaultdict(list), Counter()
        for candidate in _most_promising_first(self._reaching(mutation)):
            time = candidate.seconds + (0 if candidate.file in by_file else candidate.setup)
            if times.total() + time <= seconds:
                by_file[candidate.file].append(candidate)
                times[candidate.file] += time
        files = sorted(by_file, key=lambda file: times[file] / len(by_file[file]))
        return [sorted(by_file[file], key=lambda candidate: candidate.position) for file in files]

    def _reaching(self, mutation: MutationSpec) -> list[Candidate]:
        module = mutation.module_path.as_posix()
        lines = {line_names(module)[number] for number in range(mutation.start_pos[0], mutation.end_pos[0] + 1)}
        return [test for test in self._by_function[module, mutation.definition_name] if test.lines & lines]


def _most_promising_first(candidates: list[Candidate]) -> list[Candidate]:
    """Prefer quick tests, and those that take a path through the function that few quicker ones take."""
    paths, costs = Counter(), {}
    for candidate in sorted(candidates, key=lambda candidate: candidate.seconds + candidate.setup):
        paths[candidate.lines] += 1
        costs[candidate] = (candidate.seconds + candidate.setup) * paths[candidate.lines]
    return sorted(candidates, key=costs.get)
