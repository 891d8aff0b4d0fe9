"""The diagrams of the checkout's example stacks."""

from collections.abc import Iterator

from talos_stacks.cli.commands.draw import render_sections
from talos_stacks.engine.stack_file import read
from talos_stacks.topology.stackfile import names
from tools import ROOT

_INTRODUCTION = """# Example stacks

The talos-stacks repository has these example clusters, each in a file `Pulumi.NAME.yaml`. In a checkout,
`talos-stacks rehearse --stack NAME` deploys one in the [lab](../how-to/rehearse.md). To draw your own stacks, run
[`talos-stacks draw`](cli-inspect.md#talos-stacks-draw)."""


def blocks() -> Iterator[str]:
    """Yield the blocks of the page."""
    yield _INTRODUCTION
    stacks = (read(name, ROOT) for name in names(ROOT))
    yield from render_sections(stack for stack in stacks if stack.has_cluster)
