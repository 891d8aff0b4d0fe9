"""`talos-stacks import topf`: from a folder with a topf.yaml."""

import argparse
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Any

from talos_stacks.cli.errors import CliError
from talos_stacks.cli.import_.common import EXIT_CODES, options_of, take_over
from talos_stacks.cli.import_.rendered import completed, read, rendered
from talos_stacks.cli.options import Parsers, command

_ABOUT = """Lets topf render the machine configurations of a folder with a topf.yaml, and makes a stack of them. What is
encrypted by SOPS or comes from elsewhere, topf finds as always."""
_EPILOG = f"""examples:
  talos-stacks import topf clusters/prod --name prod
  talos-stacks import topf . --name prod --out ../talos-stacks

{EXIT_CODES}"""
_INSTALL = "go install github.com/postfinance/topf/cmd/topf@latest"
_WHOLE = ("--topfconfig=topf.yaml", "--nodes-filter=.*")
"""Without them, variables of the shell could choose another cluster, or only some of its machines."""


def add(parsers: Parsers) -> None:
    """Put the command into the table."""
    parser = command(parsers, "topf", run, summary="from a topf.yaml", about=_ABOUT, epilog=_EPILOG)
    parser.add_argument("folder", type=Path, metavar="DIR", help="the folder with topf.yaml")
    options_of(parser)


def run(options: argparse.Namespace) -> int:
    """Render, and make the stack."""
    given = read(options.folder / "topf.yaml")
    secrets = options.folder / str(given.get("secretsPath") or "secrets.yaml")
    if not given.get("secretsProvider") and not secrets.exists():  # topf would ask for ever whether to make new ones
        raise CliError(f"{secrets} is missing: put the machine secrets of the cluster there")
    texts = rendered("topf", [*_WHOLE, "render", "--output"], options.folder, _INSTALL)
    given["schematics"] = list(_schematics(given, options.folder))
    return take_over(options, completed(texts, given, "host", "ip", options.said))


def _schematics(given: Mapping[str, Any], folder: Path) -> Iterator[dict[str, Any]]:
    """Yield what is in the files that a cluster or a node names; a template has its values from topf alone."""
    for each in (given, *(given.get("nodes") or ())):
        file = str(each.get("schematicId") or "")
        if file.startswith("@") and not file.endswith(".tpl"):
            yield read(folder / file[1:])
