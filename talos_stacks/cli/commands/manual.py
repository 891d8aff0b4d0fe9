"""`talos-stacks manual`: print a page of the manual, or the section that a message cites."""

import click

from talos_stacks.cli.decorators import command
lazy from talos_stacks.cli.options import Options
lazy from talos_stacks.core.console.terminal import print_verbatim
lazy from talos_stacks.project.manual import read_manual

_ABOUT = """Print the index of the manual, a page, or one section, as Markdown. Name the page as a message cites it, as
another page links to it, or by its name alone."""
_EPILOG = """examples:
  talos-stacks manual
  talos-stacks manual docs/how-to/nodes.md#retire-a-node
  talos-stacks manual upgrade"""


@command("manual", help=_ABOUT, epilog=_EPILOG, with_project=False)
@click.argument("page", default="", metavar="[PAGE[#ANCHOR]]", help="the page or the section (default: the index)")
def run(_: Options, page: str) -> int:
    print_verbatim(read_manual(page))
    return 0
