"""`talos-stacks preview`: what the next `up` does to which machine, for people and for merge requests."""

import argparse

from talos_stacks.cli import state
from talos_stacks.cli.errors import CliError
from talos_stacks.cli.options import Parsers, command, one, stack_option
from talos_stacks.cli.preview import engine, markdown, plain, text
from talos_stacks.cli.preview.changes import Preview, preview
from talos_stacks.cli.terminal import say, say_json

_FORMS = {"text": text.lines, "markdown": markdown.lines}
_ABOUT = """Runs a preview, and says what it means: which machines get another Talos, which values of their
configurations change, from which file and line, what that does to what runs, and in which order. With --refresh
machines are asked, and what others have changed on them is said too. No secret is shown. With markdown it is a comment
for a merge request, as short as GitHub takes it."""
_EPILOG = """examples:
  talos-stacks preview --stack prod
  talos-stacks preview --stack prod --output markdown > comment.md

exit codes:
  0  nothing changes
  1  the preview was refused; the reasons are in the output too
  2  something changes, or a machine that was asked did not answer"""


def add(parsers: Parsers) -> None:
    """Add the command."""
    parser = command(parsers, "preview", run, summary="say what the next `up` does", about=_ABOUT, epilog=_EPILOG)
    stack_option(parser, "PULUMI_STACK, else lab")
    parser.add_argument("--refresh", action="store_true", help="ask machines and platform what they have now")
    parser.add_argument("--output", choices=(*_FORMS, "json"), default="text", help="default: text")


def run(options: argparse.Namespace) -> int:
    """Ask the engine and the state."""
    stack = one(options)
    digest = engine.ask(stack, *(["--refresh"] if options.refresh else []))
    try:
        known = state.read(stack)
    except CliError:  # a new stack has no state; a refused one says why in its diagnostics
        found = Preview.of(stack.name, digest)
    else:
        found = preview(stack, digest, known, asks_machines=options.refresh)
    if options.output == "json":
        say_json(plain.preview(found))
    else:
        for line in _FORMS[options.output](found):
            say(line)
    if found.refused:
        return 1
    return 2 if found.changes_something else 0
