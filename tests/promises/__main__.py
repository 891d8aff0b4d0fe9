"""Run the examples from one seed up to another: python -m tests.promises 0 5000."""

import sys

from tests.promises.scenario import draw
from tests.promises.search import find_violations

seeds = range(int(sys.argv[1]), int(sys.argv[2]))
failures = 0
for seed in seeds:
    if violations := find_violations(draw(seed)):
        failures += 1
        print(f"seed {seed}: {draw(seed)}", *violations, sep="\n  ", flush=True)  # noqa: T201
print(f"{failures} of {len(seeds)} examples have broken a promise")  # noqa: T201
sys.exit(bool(failures))
