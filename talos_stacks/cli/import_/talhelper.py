"""`talos-stacks import talhelper`: from a talconfig.yaml."""

import argparse
from pathlib import Path

from talos_stacks.cli.errors import CliError
from talos_stacks.cli.import_.common import EXIT_CODES, options_of, take_over
from talos_stacks.cli.import_.rendered import completed, read, rendered
from talos_stacks.cli.options import Parsers, command

_ABOUT = """Lets talhelper render the machine configurations of a talconfig.yaml, with the secrets and variables beside
it, and makes a stack of them. What is encrypted by SOPS, talhelper decrypts as always."""
_EPILOG = f"""examples:
  talos-stacks import talhelper talconfig.yaml --name prod
  talos-stacks import talhelper ../home-ops/talos/talconfig.yaml --name prod --out .

{EXIT_CODES}"""
_INSTALL = "go install github.com/budimanjojo/talhelper/v3@latest"
_SECRETS = ("talsecret.sops.yaml", "talsecret.sops.yml", "talsecret.yaml", "talsecret.yml")


def add(parsers: Parsers) -> None:
    """Put the command into the table."""
    parser = command(parsers, "talhelper", run, summary="from a talconfig.yaml", about=_ABOUT, epilog=_EPILOG)
    parser.add_argument("file", type=Path, metavar="FILE", help="the talconfig.yaml")
    options_of(parser)


def run(options: argparse.Namespace) -> int:
    """Render, and make the stack."""
    given = read(options.file)
    secrets = [options.file.with_name(name) for name in _SECRETS]
    if not any(each.exists() for each in secrets):  # talhelper would make new ones, which no machine has
        raise CliError(f"{secrets[0]} is missing: put the machine secrets of the cluster there")
    said = ["genconfig", "--config-file", options.file.name, "--no-gitignore", "--offline-mode", "--out-dir"]
    texts = rendered("talhelper", said, options.file.parent, _INSTALL)
    return take_over(options, completed(texts, given, "hostname", "ipAddress", options.said))
