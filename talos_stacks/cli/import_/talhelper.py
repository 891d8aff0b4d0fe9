"""`talos-stacks import talhelper`: import from a talconfig.yaml."""

import argparse
from pathlib import Path

from talos_stacks.cli.errors import CliError
from talos_stacks.cli.import_.common import EXIT_CODES, add_import_options, import_machines
from talos_stacks.cli.import_.rendered import machines_from_config, read_yaml_map, run_renderer
from talos_stacks.cli.options import Parsers, add_command

_ABOUT = """Run talhelper to render the machine configs of a talconfig.yaml, with the secrets and variables next to
it, and create a stack from them. talhelper decrypts SOPS files as usual."""
_EPILOG = f"""examples:
  talos-stacks import talhelper talconfig.yaml --name prod
  talos-stacks import talhelper ../home-ops/talos/talconfig.yaml --name prod --out .

{EXIT_CODES}"""
_INSTALL = "go install github.com/budimanjojo/talhelper/v3@latest"
_SECRETS = ("talsecret.sops.yaml", "talsecret.sops.yml", "talsecret.yaml", "talsecret.yml")


def add(parsers: Parsers) -> None:
    """Register the command."""
    parser = add_command(
        parsers, "talhelper", run, summary="import from a talconfig.yaml", about=_ABOUT, epilog=_EPILOG
    )
    parser.add_argument("file", type=Path, metavar="FILE", help="the path of talconfig.yaml")
    add_import_options(parser)


def run(options: argparse.Namespace) -> int:
    """Render the machine configs and create the stack."""
    config = read_yaml_map(options.file)
    secrets = [options.file.with_name(name) for name in _SECRETS]
    if not any(path.exists() for path in secrets):  # talhelper would generate new secrets, which no node has
        raise CliError(f"{secrets[0]} is missing; put the cluster's machine secrets there")
    arguments = ["genconfig", "--config-file", options.file.name, "--no-gitignore", "--offline-mode", "--out-dir"]
    texts = run_renderer("talhelper", arguments, options.file.parent, _INSTALL)
    return import_machines(options, machines_from_config(texts, config, "hostname", "ipAddress", options.declared))
