"""`talos-stacks import topf`: import from a directory with a topf.yaml."""

import argparse
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Any

from talos_stacks.cli.errors import CliError
from talos_stacks.cli.import_.common import EXIT_CODES, add_import_options, import_machines
from talos_stacks.cli.import_.rendered import machines_from_config, read_yaml_map, run_renderer
from talos_stacks.cli.options import Parsers, add_command

_ABOUT = """Run topf to render the machine configs of a directory with a topf.yaml, and create a stack from them.
topf resolves SOPS files and external secrets as usual."""
_EPILOG = f"""examples:
  talos-stacks import topf clusters/prod --name prod
  talos-stacks import topf . --name prod --out ../talos-stacks

{EXIT_CODES}"""
_INSTALL = "go install github.com/postfinance/topf/cmd/topf@latest"
_ALL_NODES = ("--topfconfig=topf.yaml", "--nodes-filter=.*")
"""These flags override environment variables that could select another cluster, or only some of its nodes."""


def add(parsers: Parsers) -> None:
    """Register the command."""
    parser = add_command(parsers, "topf", run, summary="import from a topf.yaml", about=_ABOUT, epilog=_EPILOG)
    parser.add_argument("folder", type=Path, metavar="DIR", help="the directory with topf.yaml")
    add_import_options(parser)


def run(options: argparse.Namespace) -> int:
    """Render the machine configs and create the stack."""
    config = read_yaml_map(options.folder / "topf.yaml")
    secrets = options.folder / str(config.get("secretsPath") or "secrets.yaml")
    if not config.get("secretsProvider") and not secrets.exists():  # topf would keep prompting to generate new ones
        raise CliError(f"{secrets} is missing; put the cluster's machine secrets there")
    texts = run_renderer("topf", [*_ALL_NODES, "render", "--output"], options.folder, _INSTALL)
    config["schematics"] = list(_schematics(config, options.folder))
    return import_machines(options, machines_from_config(texts, config, "host", "ip", options.declared))


def _schematics(config: Mapping[str, Any], folder: Path) -> Iterator[dict[str, Any]]:
    """Yield the schematic files that the cluster and its nodes name. Templates are skipped, as only topf fills them."""
    for scope in (config, *(config.get("nodes") or ())):
        file = str(scope.get("schematicId") or "")
        if file.startswith("@") and not file.endswith(".tpl"):
            yield read_yaml_map(folder / file[1:])
