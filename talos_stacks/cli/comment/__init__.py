"""`talos-stacks comment`: what a pipeline has to say, once, on the merge request or in an issue."""

import argparse
import os
import sys
from pathlib import Path

from talos_stacks.cli.comment.host import Host, HostError, host_of
from talos_stacks.cli.errors import CliError
from talos_stacks.cli.options import Parsers, command
from talos_stacks.cli.terminal import tell
from talos_stacks.cli.texts import text_in

_ABOUT = """Writes a text as a comment on the merge request that this pipeline runs for. A comment that begins with the
same line is replaced, so that there is one for each stack. With --issue it becomes the text of the open issue of that
title, which is made where there is none; an empty text closes it.

GitHub Actions: GITHUB_TOKEN may write pull requests, or issues. GitLab CI: GITLAB_TOKEN has the scope api."""
_EPILOG = """examples:
  talos-stacks preview --stack prod --output markdown | talos-stacks comment -
  talos-stacks comment drift.md --issue "Drift of prod"
"""


def add(parsers: Parsers) -> None:
    """Add the command."""
    parser = command(parsers, "comment", run, summary="write to a merge request", about=_ABOUT, epilog=_EPILOG)
    parser.add_argument("file", metavar="FILE", help="the text, or - for standard input")
    parser.add_argument("--issue", metavar="TITLE", help="an issue instead of the merge request")


def run(options: argparse.Namespace) -> int:
    """Write it, or replace what an earlier pipeline wrote."""
    text = sys.stdin.read() if options.file == "-" else text_in(Path(options.file))
    try:
        with host_of(os.environ) as host:
            tell(_written(host, text, options.issue))
    except HostError as error:
        raise CliError(str(error)) from None
    return 0


def _written(host: Host, text: str, issue: str | None) -> str:
    if issue:
        return host.issue(issue, text)
    if not text.strip():
        raise CliError("there is nothing to write: the text is empty")
    return host.comment(text)
