"""`talos-stacks comment`: post or update a merge request comment or an issue from a CI pipeline."""

import os
from typing import NoReturn

import click

from talos_stacks.cli.decorators import command
lazy from talos_stacks.cli.options import Options
lazy from talos_stacks.clients.git_host import GitHostClient, client_for_ci, first_line
lazy from talos_stacks.core.console.terminal import print_progress, print_verbatim
lazy from talos_stacks.core.errors import CliError
lazy from talos_stacks.project.texts import read_input

_ABOUT = """Post a text as a comment on the pull or merge request that the current CI pipeline runs for. An
existing comment with the same first line is updated instead, so each stack has one comment.

With --issue, the text becomes the body of the open issue with that title, which is created if needed.
An empty text closes the issue.

Only comments and issues that the token's own user wrote are changed. A text that is too long for the
host is never shortened: it is printed instead, a notice is posted in its place, and the command fails.

On GitHub Actions, GITHUB_TOKEN needs write access to pull requests or issues. On GitLab CI,
GITLAB_TOKEN needs the api scope."""
_EPILOG = """examples:
  talos-stacks preview --stack prod --output markdown | talos-stacks comment -
  talos-stacks comment drift.md --issue "Drift of prod"
"""
_TOO_LONG = "**This text is too long to post, so none of it is shown here. Read it in the log of the failed job.**"


@command("comment", help=_ABOUT, epilog=_EPILOG)
@click.argument("file", help="the file with the text, or - for standard input")
@click.option("--issue", metavar="TITLE", help="write to the issue with this title instead")
def run(options: Options, file: str, issue: str | None) -> int:
    text = read_input(file)
    with client_for_ci(os.environ) as host:
        if len(text) > host.max_length:
            _post_notice(host, text, issue)
        print_progress(_post(host, text, issue))
    return 0


def _post_notice(host: GitHostClient, text: str, issue: str | None) -> NoReturn:
    """Replace the earlier text, which would otherwise pass for the current one, and raise CliError."""
    print_verbatim(text)
    _post(host, f"{first_line(text)}\n\n{_TOO_LONG}", issue)
    raise CliError(
        f"the text above has {len(text)} characters, but this host accepts only {host.max_length}; a notice was"
        " posted instead. If it is a preview, split the change"
    )


def _post(host: GitHostClient, text: str, issue: str | None) -> str:
    if issue:
        return host.issue(issue, text)
    if not text.strip():
        raise CliError("nothing to post: the text is empty")
    return host.comment(text)
