"""`talos-stacks doctor`: what will not work, before the first `up`."""

import argparse
from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import asdict

from talos_stacks.cli.doctor.backend import backend
from talos_stacks.cli.doctor.machine import engine, environment, language_host, plugins, tools
from talos_stacks.cli.doctor.network import clock, machines
from talos_stacks.cli.doctor.proxy import proxy
from talos_stacks.cli.doctor.results import Seen, Subject
from talos_stacks.cli.options import Parsers, command, output_option, project, stack_option
from talos_stacks.cli.rendered_configs import prepare
from talos_stacks.cli.stackfile import read
from talos_stacks.cli.terminal import paint, say, say_json

LOOKS = (engine, language_host, environment, plugins, tools, backend, proxy, clock, machines)
"""Functions of what to look at. Each yields what it sees, all work at the same time."""
_ABOUT = """Looks at what a run needs besides the stack file: the engine and its plugins, the backend of the state,
secrets, the clock, and machines that have to be there. It changes nothing. `check` looks at the stack file itself."""
_EPILOG = """examples:
  talos-stacks doctor
  talos-stacks doctor --stack prod

exit codes:
  0  a run can begin
  1  an error in the stack file, which stderr explains
  2  something will not work: the lines with ✗ say what to do"""
_MARKS = {"good": ("✓", "green"), "notice": ("!", "yellow"), "bad": ("✗", "red")}


def add(parsers: Parsers) -> None:
    """Put the command into the table."""
    parser = command(parsers, "doctor", run, summary="what a run would lack", about=_ABOUT, epilog=_EPILOG)
    stack_option(parser, "only what all stacks need")
    output_option(parser)


def run(options: argparse.Namespace) -> int:
    """Look at everything at once, and say it in the order of the table."""
    folder = project(options)
    stack = read(options.stack, folder) if options.stack else None
    topology = prepare(stack).plan.topology if stack and stack.has_cluster else None
    subject = Subject(folder, stack, topology)
    with ThreadPoolExecutor(len(LOOKS)) as at_once:
        seen = [each for found in at_once.map(lambda look: tuple(look(subject)), LOOKS) for each in found]
    if options.output == "json":
        say_json([asdict(each) for each in seen])
    else:
        for line in _lines(seen):
            say(line)
    return 2 if any(each.state == "bad" for each in seen) else 0


def _lines(seen: Sequence[Seen]) -> Iterator[str]:
    widest = max(len(each.what) for each in seen)
    for each in seen:
        mark, colour = _MARKS[each.state]
        yield f"{paint(mark, colour)} {each.what.ljust(widest)}  {each.says}"
        if each.cure:
            yield f"  {' ' * widest}  {each.cure}"
