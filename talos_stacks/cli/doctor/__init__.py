"""`talos-stacks doctor`: check tools, backend and connectivity before the first `up`."""

import argparse
from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from itertools import chain

from talos_stacks.cli.doctor.backend import backend
from talos_stacks.cli.doctor.machine import engine, environment, language_host, plugins, tools
from talos_stacks.cli.doctor.network import clock, machines
from talos_stacks.cli.doctor.proxy import proxy
from talos_stacks.cli.doctor.results import Seen, Subject
from talos_stacks.cli.options import Parsers, command, output_option, project, stack_option
from talos_stacks.cli.rendered_configs import prepare
from talos_stacks.cli.stackfile import read
from talos_stacks.cli.terminal import paint, say, say_json

_CHECKS = (engine, language_host, environment, plugins, tools, backend, proxy, clock, machines)
"""Functions that yield diagnoses. They run concurrently, and are reported in this order."""
_ABOUT = """Check what an update needs besides the stack file: Pulumi, its language host and provider plugins, the
virtual environment, the state backend, secrets, proxy variables, the Image Factory, the clock, and
connectivity to bare-metal nodes. Nothing is changed. Use `check` to validate the stack file itself.

Lines with ✗ block an update. Lines with ! are notices."""
_EPILOG = """examples:
  talos-stacks doctor
  talos-stacks doctor --stack prod

exit codes:
  0  ready for an update
  1  the stack file is invalid; see stderr
  2  a check failed; the lines with ✗ include the fix"""
_MARKS = {"good": ("✓", "green"), "notice": ("!", "yellow"), "bad": ("✗", "red")}


def add(parsers: Parsers) -> None:
    """Register the command."""
    parser = command(
        parsers, "doctor", run, summary="check tools, backend and connectivity", about=_ABOUT, epilog=_EPILOG
    )
    stack_option(parser, "run only the checks that need no stack")
    output_option(parser)


def run(options: argparse.Namespace) -> int:
    """Run all checks concurrently and print their results."""
    folder = project(options)
    stack = read(options.stack, folder) if options.stack else None
    topology = prepare(stack).plan.topology if stack and stack.has_cluster else None
    subject = Subject(folder, stack, topology)
    with ThreadPoolExecutor(len(_CHECKS)) as executor:
        results = list(chain.from_iterable(executor.map(lambda check: tuple(check(subject)), _CHECKS)))
    if options.output == "json":
        say_json(
            [
                {"what": result.what, "state": result.state, "says": result.says, "cure": result.cure}
                for result in results
            ]
        )
    else:
        for line in _format_results(results):
            say(line)
    return 2 if any(result.state == "bad" for result in results) else 0


def _format_results(results: Sequence[Seen]) -> Iterator[str]:
    width = max(len(result.what) for result in results)
    for result in results:
        mark, color = _MARKS[result.state]
        yield f"{paint(mark, color)} {result.what.ljust(width)}  {result.says}"
        if result.cure:
            yield f"  {' ' * width}  {result.cure}"
