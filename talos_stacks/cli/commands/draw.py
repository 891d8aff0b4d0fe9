"""`talos-stacks draw`: draw a stack's topology."""

from collections.abc import Iterable, Iterator
from pathlib import Path

import click

from talos_stacks.cli.decorators import command, files_only_option, stack_option
lazy from talos_stacks.cli.options import Options, declared_stacks, resolve_project
lazy from talos_stacks.cli.output.diagram import Diagram, build_diagram
lazy from talos_stacks.core.console.terminal import print_json, print_result, print_verbatim
lazy from talos_stacks.core.errors import CliError
lazy from talos_stacks.engine.stack_file import StackFile
lazy from talos_stacks.topology import TopologyError, load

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

The stacks of this project, drawn from their stack files by `talos-stacks draw --write`."""


@command("draw", help=_ABOUT, epilog=_EPILOG)
@stack_option()
@click.option(
    "--output",
    type=click.Choice(("mermaid", "text", "json")),
    default="mermaid",
    help="output format (default: mermaid)",
)
@files_only_option
@click.option("--write", is_flag=True, help=f"write the diagrams of all stacks to {DOCUMENT}")
def run(options: Options, write: bool) -> int:
    if write:
        if options.stack:
            raise CliError("--write draws all stacks; omit --stack")
        path = resolve_project(options) / DOCUMENT
        path.parent.mkdir(exist_ok=True)
        path.write_text("\n\n".join([_PAGE_HEADER, *render_sections(_known_stacks(options))]) + "\n", encoding="utf-8")
        print_result(f"wrote {path}")
        return 0
    diagrams = [_load_diagram(stack) for stack in _known_stacks(options)]
    if options.output == "json":
        print_json([diagram.to_json() for diagram in diagrams])
    elif options.output == "text":
        print_result("\n".join(diagram.text() for diagram in diagrams).removesuffix("\n"))
    else:
        print_verbatim("\n".join(diagram.mermaid() for diagram in diagrams).removesuffix("\n"))
    return 0


def _known_stacks(options: Options) -> list[StackFile]:
    """Return the selected stacks. A diagram would show the substitute of an Output as a real value."""
    stacks = declared_stacks(options)
    if options.stack and stacks[0].unknown:
        raise CliError(f"{options.stack} cannot be drawn, because its topology has Outputs")
    return [stack for stack in stacks if not stack.unknown]


def render_sections(stacks: Iterable[StackFile]) -> Iterator[str]:
    for stack in stacks:
        diagram = _load_diagram(stack)
        yield (f"## {stack.name}\n\n```mermaid\n{diagram.mermaid()}```\n\n```text\n{diagram.text()}```")


def _load_diagram(stack: StackFile) -> Diagram:
    try:
        return build_diagram(load(stack.cluster))
    except TopologyError as error:
        raise CliError(stack.format_findings(error.findings)) from None
