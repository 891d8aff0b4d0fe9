"""Run the whole sweep, or the operations whose names contain a word, and print its size and its problems."""

import argparse
import sys
import time
from functools import partial

from tests.sweep.judge import Baseline
from tests.sweep.table import BAD_CHANGES, OPERATIONS

show = partial(print, flush=True)


def main():
    parser = argparse.ArgumentParser(prog="python -m tests.sweep", description=__doc__)
    parser.add_argument("words", nargs="*")
    parser.add_argument("--call", default="", help="fail only the calls whose description contains this text")
    parser.add_argument("--one-in", type=int, default=1, metavar="N", help="run a fixed sample of the faults")
    options = parser.parse_args()
    selected = [it for it in (*OPERATIONS, *BAD_CHANGES) if any(word in it.name for word in options.words or [""])]
    calls = runs = failures = 0
    for operation in selected:
        started = time.process_time()
        baseline = Baseline.of(operation)
        faults = [it for it in baseline.faults if options.call in str(it) and it.is_in_sample(options.one_in)]
        for problem in baseline.find_problems(faults):
            failures += 1
            show(f"  {operation.name}: {problem}")
        show(f"{operation.name}: {len(baseline.calls)} calls, {time.process_time() - started:.1f} s")
        calls += len(baseline.calls)
        runs += len(faults)
    show(f"{len(selected)} operations, {calls} calls, {runs} runs, {time.process_time():.0f} s of CPU time")
    show(f"{failures} runs have a problem")
    return bool(failures)


if __name__ == "__main__":
    sys.exit(main())
