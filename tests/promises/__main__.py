"""Print the scenarios that break a promise.

python -m tests.promises seeds 0 5000    # from one seed up to another
python -m tests.promises grid            # or with START STOP [STEP]; `part` is what CI runs of it
python -m tests.promises examples [NAME ...]
python -m tests.promises seeds 17        # A single scenario is printed with all that has happened in it.
"""

import sys

from tests.promises.draw import draw
from tests.promises.examples import EXAMPLES
from tests.promises.grid import grid_part, whole_grid
from tests.promises.search import play


def select(arguments):
    """Return the scenarios by the arguments that select each alone."""
    match arguments:
        case ["examples", *names]:
            return {f"examples {name}": EXAMPLES[name] for name in names or EXAMPLES}
        case ["seeds", first, *rest]:
            return {f"seeds {seed}": draw(seed) for seed in _numbers(first, *rest)}
        case ["grid" | "part" as source, *bounds]:
            grid = whole_grid()
            indexes = grid_part() if source == "part" else range(len(grid))
            return {f"grid {index}": grid[index] for index in indexes if not bounds or index in _numbers(*bounds)}
    sys.exit(__doc__)


def _numbers(first, *rest):
    return range(int(first), *map(int, rest)) if rest else [int(first)]


scenarios = select(sys.argv[1:])
failures = 0
for title, scenario in scenarios.items():
    oracle = play(scenario)
    failures += bool(oracle.violations)
    if oracle.violations or len(scenarios) == 1:
        story = oracle.story if len(scenarios) == 1 else ()
        print(f"{title}: {scenario}", *story, *oracle.violations, sep="\n  ", flush=True)  # noqa: T201
print(f"{failures} of {len(scenarios)} scenarios have broken a promise")  # noqa: T201
sys.exit(bool(failures))
