"""`talos-stacks manifests update`: renders charts into files, so that nothing else needs the chart or helm."""

import argparse
import os
from pathlib import Path
from tempfile import TemporaryDirectory

from talos_stacks.cli.cluster_context import topology_of
from talos_stacks.cli.errors import CliError
from talos_stacks.cli.manifests.charts import Charts
from talos_stacks.cli.manifests.helm import Helm
from talos_stacks.cli.options import Parsers, command, project, selected, stack_option
from talos_stacks.cli.terminal import say, tell
from talos_stacks.pulumi_cli.tools import HELM, ToolError, binary

_ABOUT = """Renders the charts of a stack file (manifests.charts) into patches/manifests/<cluster>/, where they are kept
under version control: a preview then needs neither a network nor helm. Only what no longer follows from the stack file
is rendered again. helm is the one on PATH (version 4), or is built once from its Go module.

A chart without a digest is fetched and not rendered: its digest is printed for the stack file. Each chart is rendered
twice. What differs, such as a key that the chart makes up, is refused, and so is an image without a fixed tag. Hooks
and tests are left out. No secret takes part: helm and the files have marks for them.

Either all charts are written or none."""
_EPILOG = """examples:
  talos-stacks manifests update                    all stacks
  talos-stacks manifests update --stack staging"""


def add(parsers: Parsers) -> None:
    """Put the command into the table."""
    parser = command(parsers, "update", run, summary="render charts into files", about=_ABOUT, epilog=_EPILOG)
    stack_option(parser)


def run(options: argparse.Namespace) -> int:
    """Render what is missing or no longer follows from its stack file, and remove what no stack file names."""
    folder = project(options)
    stacks = [Charts(file, topology_of(file)) for file in selected(options)]
    wanted = {stack: names for stack in stacks if (names := stack.outdated())}
    texts: dict[Path, str] = {}
    if wanted:
        try:
            program = binary(HELM, tell)
        except ToolError as error:
            raise CliError(str(error)) from None
        with TemporaryDirectory(prefix="talos-stacks-") as temporary:
            for number, (stack, names) in enumerate(wanted.items()):
                place = Path(temporary) / str(number)
                place.mkdir()
                texts |= stack.rendered(Helm(program, place), names)
    if found := [line for stack in stacks for line in stack.findings()]:
        raise CliError("\n".join(["nothing was written", *found]))
    for path, text in texts.items():
        _write(path, text)
        say(f"rendered {path.relative_to(folder)}")
    for path in (path for stack in stacks for path in stack.leftovers()):
        path.unlink()
        say(f"removed {path.relative_to(folder)}: no chart of its stack")
    if not texts:
        say("every chart is rendered as its stack file has it")
    return 0


def _write(path: Path, text: str) -> None:
    """Put a file in its place whole."""
    path.parent.mkdir(parents=True, exist_ok=True)
    unfinished = path.with_name(f".{path.name}.{os.getpid()}")
    unfinished.write_text(text, encoding="utf-8", newline="\n")
    unfinished.replace(path)
