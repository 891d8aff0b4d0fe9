"""`talos-stacks take`: put a pull request's stack files and patches into a checkout of its target branch."""

import click

from talos_stacks.cli.decorators import command, yes_option
lazy from talos_stacks.cli.commands.preview import markdown
lazy from talos_stacks.cli.options import Options, resolve_project
lazy from talos_stacks.cli.output.confirm import confirm
lazy from talos_stacks.core.console.terminal import print_lines
lazy from talos_stacks.core.errors import CliError
lazy from talos_stacks.engine.planning.summary import Preview
lazy from talos_stacks.engine.preview import PulumiPreview
lazy from talos_stacks.engine.pull_request.guard import take_request
lazy from talos_stacks.findings import FindingsError
lazy from talos_stacks.topology.stackfile import StackFileError

_ABOUT = """Overwrite the stack files and patches with the result of merging a pull request into HEAD. A CI job runs
this in a fresh checkout of the target branch, before a preview with credentials.

The command needs Git 2.38. The files that a stack extends are taken too, and each stack is judged by its merged
settings.

The checkout stays as it is if the request changes something that needs review first, such as a secret,
the platform's URL or a file that Python could import, or if one of its patches reads the platform's
credential. A changed stack file is rewritten without comments and aliases, so that Pulumi reads exactly
the values that were checked.
See docs/how-to/ci.md#what-a-pull-request-can-access."""
_EPILOG = """examples:
  talos-stacks take origin/upgrade --yes

exit codes:
  0  the files were taken
  1  error, such as a merge conflict or invalid YAML
  2  the request needs review before a preview"""


@command("take", help=_ABOUT, epilog=_EPILOG)
@click.argument("source", metavar="REQUEST", help="the request's commit, or a .tar.gz to take without merging")
@click.option("--comment-for", metavar="STACK", help="print a rejection as the preview comment of this stack")
@yes_option
def run(options: Options, source: str, comment_for: str | None) -> int:
    """Check all of the request's changes, and keep them in the checkout if they need no review."""
    project = resolve_project(options)
    confirm(options, f"the stack files and patches in {project} will be overwritten", project.name)
    try:
        take_request(project, source)
    except (CliError, FindingsError) as error:
        errors = tuple(str(error).splitlines())
        lines = markdown.lines(Preview.of(comment_for, PulumiPreview((), (), errors))) if comment_for else errors
        print_lines(lines)
        return 1 if isinstance(error, CliError | StackFileError) else 2
    return 0
