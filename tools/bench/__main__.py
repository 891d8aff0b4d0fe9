"""Benchmark cluster creation and previews, and write the tables to tools/bench/README.md."""

import argparse
import signal
import sys
from pathlib import Path

from talos_stacks.simulator.lab.lifecycle import speed
from tools.bench import report
from tools.bench.measurements import LARGEST_CREATION, measure
from tools.bench.processes import CommandError
from tools.bench.sections import DOCUMENT
from tools.bench.topologies import LARGEST

SIZES = (13, 50, 200, 500)


def main(arguments: list[str] | None = None) -> int:
    """Run the benchmark. Return 1 if a measured command fails."""
    options = _parser().parse_args(arguments)
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))  # unwind, so that the lab is stopped
    rounds = 1 if options.quick else options.rounds
    measurements = []
    try:
        for nodes in options.nodes:
            has_creation = options.only != "preview" and nodes <= LARGEST_CREATION
            if has_creation or options.only != "up":
                previews = 0 if options.only == "up" else rounds
                measurements.append(measure(nodes, previews, _print, has_creation=has_creation))
                report.write(options.output, measurements, speed())  # a later size may be interrupted
                _print(f"==> written to {options.output}")
    except CommandError as error:
        sys.stderr.write(f"{error}\n")
        return 1
    except KeyboardInterrupt:
        return 130
    return 0


def _parser() -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(prog="bench", description=__doc__)
    parser.add_argument(
        "--nodes",
        type=_size,
        nargs="+",
        default=list(SIZES),
        help=f"cluster sizes (default: all); the creation is measured up to {LARGEST_CREATION} nodes",
    )
    parser.add_argument("--only", choices=("up", "preview"), help="measure one of the two, and keep the other's table")
    parser.add_argument("--rounds", type=int, default=3, help="previews per median (default: 3)")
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
