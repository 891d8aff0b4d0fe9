"""`talos-stacks draw`: draw a stack's topology."""

import argparse
from collections.abc import Sequence
from pathlib import Path

from talos_stacks.cli.diagram import Picture, picture
from talos_stacks.cli.errors import CliError
from talos_stacks.cli.options import Parsers, command, project, selected, stack_option
from talos_stacks.cli.stackfile import StackFile
from talos_stacks.cli.terminal import say, say_json
from talos_stacks.topology import TopologyError, load

DOCUMENT = Path("docs", "topologies.md")
"""The page with the diagrams of all stacks, relative to the project."""
_ABOUT = """Draw a stack's zones, nodes and roles, how clients reach the Kubernetes API, and what is left of each
quorum if a zone fails. The output is a Mermaid diagram, which Git hosts render in Markdown, a text
table, or JSON."""
_EPILOG = """examples:
  talos-stacks draw --stack prod
  talos-stacks draw --stack prod --output text
  talos-stacks draw --write"""
_PAGE_HEADER = """# Topologies

The stacks of this repository, drawn from their stack files by `make draw`.
"""


def add(parsers: Parsers) -> None:
    """Register the command."""
    parser = command(parsers, "draw", run, summary="draw a stack's topology", about=_ABOUT, epilog=_EPILOG)
    stack_option(parser)
    parser.add_argument(
        "--output", choices=("mermaid", "text", "json"), default="mermaid", help="output format (default: mermaid)"
    )
    parser.add_argument("--write", action="store_true", help=f"write the diagrams of all stacks to {DOCUMENT}")


def run(options: argparse.Namespace) -> int:
    """Print the diagrams, or write the page."""
    if options.write:
        if options.stack:
            raise CliError("--write draws all stacks; omit --stack")
        path = project(options) / DOCUMENT
        path.parent.mkdir(exist_ok=True)
        path.write_text(document(selected(options)), encoding="utf-8")
        say(f"wrote {path}")
        return 0
    diagrams = [_load_diagram(stack) for stack in selected(options)]
    if options.output == "json":
        say_json([diagram.value() for diagram in diagrams])
    else:
        texts = [diagram.text() if options.output == "text" else diagram.mermaid() for diagram in diagrams]
        say("\n".join(texts).removesuffix("\n"))
    return 0


def document(stacks: Sequence[StackFile]) -> str:
    """Return the Markdown page with the diagrams of these stacks."""
    parts = [_PAGE_HEADER]
    for stack in stacks:
        diagram = _load_diagram(stack)
        parts.append(f"## {stack.name}\n\n```mermaid\n{diagram.mermaid()}```\n\n```text\n{diagram.text()}```\n")
    return "\n".join(parts)


def _load_diagram(stack: StackFile) -> Picture:
    try:
        return picture(load(stack.cluster))
    except TopologyError as error:
        raise CliError(stack.told(error.findings)) from None
