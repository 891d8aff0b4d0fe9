"""Benchmark previews and cluster creation, and write the tables to docs/reference/performance.md."""

import argparse
import signal
import sys
from pathlib import Path

from talos_stacks.simulator.lifecycle import speed
from tools.bench import report
from tools.bench.measurements import measure
from tools.bench.processes import CommandError
from tools.bench.sections import DOCUMENT

SIZES = (5, 13, 50, 200)
LARGEST = 254
"""The largest number of nodes that the generated topologies have addresses for."""


def main(arguments: list[str] | None = None) -> int:
    """Run the benchmark. Return 1 if a measured command fails."""
    options = _parser().parse_args(arguments)
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))  # unwind, so that the lab is stopped
    rounds = 1 if options.quick else options.rounds
    try:
        measurements = [measure(nodes, rounds, _print) for nodes in options.nodes]
    except CommandError as error:
        sys.stderr.write(f"{error}\n")
        return 1
    except KeyboardInterrupt:
        return 130
    report.write(options.output, measurements, rounds, speed())
    _print(f"==> written to {options.output}")
    return 0


def _parser() -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(prog="bench", description=__doc__)
    parser.add_argument("--nodes", type=_size, nargs="+", default=list(SIZES), help="cluster sizes (default: all)")
    parser.add_argument("--rounds", type=int, default=5, help="previews per median (default: 5)")
    parser.add_argument("--quick", action="store_true", help="run only one round, as a smoke test")
    parser.add_argument("--output", type=Path, default=DOCUMENT, help="the Markdown file to update")
    return parser


def _size(text: str) -> int:
    if not text.isdigit() or not 4 <= int(text) <= LARGEST:
        raise argparse.ArgumentTypeError(f"{text} is not a number from 4 to {LARGEST}")
    return int(text)


def _print(line: str) -> None:
    sys.stdout.write(f"{line}\n")
    sys.stdout.flush()


if __name__ == "__main__":
    sys.exit(main())
