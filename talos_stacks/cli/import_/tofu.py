"""`talos-stacks import tofu`: from the state of OpenTofu or Terraform."""

import argparse
import json
from collections.abc import Iterator, Sequence
from dataclasses import replace
from pathlib import Path
from typing import Any

from talos_stacks.cli.errors import CliError
from talos_stacks.cli.import_ import openstack, proxmox, scaleway
from talos_stacks.cli.import_.attributes import each_of
from talos_stacks.cli.import_.common import EXIT_CODES, address, options_of, take_over
from talos_stacks.cli.options import Parsers, command
from talos_stacks.cli.texts import text_in
from talos_stacks.machinery import ConfigError, parse_configuration
from talos_stacks.migration.talos import Machine

_APPLY = "talos_machine_configuration_apply"
_PLATFORMS = (openstack, proxmox, scaleway)
_ABOUT = f"""Reads a state in which the Talos provider has applied configurations: each {_APPLY} is a machine.
`tofu state pull` writes it, whatever the backend. With --adopt the stack takes over the virtual machines of OpenStack,
Proxmox VE or Scaleway in it, by their ids. What else is in the state stays there."""
_EPILOG = f"""examples:
  tofu state pull | talos-stacks import tofu - --name prod
  tofu state pull > state.json && talos-stacks import tofu state.json --name prod --out .
  talos-stacks import tofu state.json --name prod --out . --adopt

{EXIT_CODES}"""


def add(parsers: Parsers) -> None:
    """Put the command into the table."""
    parser = command(parsers, "tofu", run, summary="from a state of OpenTofu", about=_ABOUT, epilog=_EPILOG)
    parser.add_argument("file", metavar="FILE", help="the state, or - for standard input")
    parser.add_argument("--adopt", action="store_true", help="the stack takes over the virtual machines too")
    options_of(parser, with_machines=False)


def run(options: argparse.Namespace) -> int:
    """Read, and make the stack."""
    path = Path("/dev/stdin" if options.file == "-" else options.file)
    try:
        found = json.loads(text_in(path))
        machines = list(_machines(found["resources"]))
    except (ValueError, LookupError, TypeError):
        cure = "give what `tofu state pull` prints, which is not encrypted"
        raise CliError(f"{options.file} is no state with resources: {cure}") from None
    if not machines:
        raise CliError(f"{options.file} has no {_APPLY}")
    return take_over(options, _adopted(options.file, machines, found["resources"]) if options.adopt else machines)


def _adopted(file: str, machines: Sequence[Machine], resources: Sequence[dict[str, Any]]) -> list[Machine]:
    """Add to each machine what it is on its platform; raises CliError where the state does not have it."""
    platform = next((each for each in _PLATFORMS if each_of(each.KIND, resources)), None)
    if platform is None:
        raise CliError(f"{file} has none of {', '.join(each.KIND for each in _PLATFORMS)}: leave out --adopt")
    found = [replace(each, virtual=platform.virtual(each, resources)) for each in machines]
    if unknown := [each.name or each.source for each in found if each.virtual is None]:
        raise CliError(f"{file} has no {platform.KIND} with the name or address of {', '.join(unknown)}")
    return found


def _machines(resources: list[dict[str, Any]]) -> Iterator[Machine]:
    for resource in resources:
        for instance in resource["instances"] if resource["type"] == _APPLY else ():
            key = f"[{json.dumps(instance['index_key'])}]" if "index_key" in instance else ""
            source, has = f"{_APPLY}.{resource['name']}{key}", instance["attributes"]
            try:
                configuration = parse_configuration(has["machine_configuration"])
            except ConfigError as error:
                raise CliError(f"{source}: {error}") from None
            yield Machine(source, configuration, said_address=address(has["node"]))
