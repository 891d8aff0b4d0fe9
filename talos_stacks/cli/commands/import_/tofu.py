"""`talos-stacks import tofu`: import from an OpenTofu or Terraform state."""

import argparse
import json
from collections.abc import Iterator, Sequence
from dataclasses import replace
from typing import Any

from talos_stacks.cli.commands.import_ import openstack, proxmox, scaleway, talos_provider
from talos_stacks.cli.commands.import_.attributes import MissingAttributeError, address_of, instances_of
from talos_stacks.cli.commands.import_.common import EXIT_CODES, add_import_options, import_machines
from talos_stacks.cli.commands.import_.rendered import with_declared
from talos_stacks.cli.errors import CliError
from talos_stacks.cli.options import Parsers, add_command
from talos_stacks.cli.project.texts import read_input
from talos_stacks.findings import format_path
from talos_stacks.migration.shapes import Shape, shape_errors
from talos_stacks.migration.talos import Machine
from talos_stacks.migration.talos.stack import check_machines

_NODES = " or ".join(talos_provider.NODE_KINDS)
_PLATFORMS = (openstack, proxmox, scaleway)
_STATE: Shape = {"resources!": [{"type!": str, "name!": str, "instances!": [{"attributes!": {}}]}]}
_HINT = "pass the unencrypted output of `tofu state pull`"
_ABOUT = f"""Read an OpenTofu or Terraform state, as `tofu state pull` prints it from any backend. Each
{_NODES} resource in it becomes a node.

With --adopt, the stack also takes over the OpenStack, Proxmox VE or Scaleway VMs in the state, by their
ids. Other resources are not imported."""
_EPILOG = f"""examples:
  tofu state pull | talos-stacks import tofu - --stack prod
  tofu state pull > state.json && talos-stacks import tofu state.json --stack prod --out .
  talos-stacks import tofu state.json --stack prod --out . --adopt

{EXIT_CODES}"""


def add(parsers: Parsers) -> None:
    """Register the command."""
    parser = add_command(
        parsers, "tofu", run, summary="import from an OpenTofu or Terraform state", about=_ABOUT, epilog=_EPILOG
    )
    parser.add_argument("file", metavar="FILE", help="the state file, or - for standard input")
    parser.add_argument("--adopt", action="store_true", help="also manage the existing VMs in the new stack")
    add_import_options(parser)


def run(options: argparse.Namespace) -> int:
    """Read the state and create the stack."""
    try:
        state = json.loads(read_input(options.file))
    except (ValueError, RecursionError):
        state = None
    if any(shape_errors(state, _STATE)):
        raise CliError(f"{options.file} is not a state with resources; {_HINT}")
    resources = state["resources"]
    if errors := [f"{options.file}: {error}; {_HINT}" for error in _attribute_errors(resources, adopt=options.adopt)]:
        raise CliError("\n".join(errors))
    machines = [with_declared(machine, options.declared) for machine in talos_provider.machines_in(resources)]
    if not machines:
        raise CliError(f"{options.file} has no {_NODES}, so it lacks the nodes' configs; {talos_provider.FROM_NODES}")
    try:
        machines = _add_vms(options.file, machines, resources) if options.adopt else machines
    except MissingAttributeError as error:
        raise CliError(f"{options.file}: {error}; {_HINT}") from None
    return import_machines(options, machines)


def _attribute_errors(resources: Sequence[dict[str, Any]], *, adopt: bool) -> Iterator[str]:
    shapes = {kind: shape for module in _PLATFORMS if adopt for kind, shape in module.SHAPES.items()}
    shapes |= talos_provider.SHAPES
    for resource in resources:
        for instance in resource["instances"]:
            for path, problem in shape_errors(instance["attributes"], shapes.get(resource["type"], {})):
                yield f"{address_of(resource, instance)}: {format_path(path)} {problem}"


def _add_vms(file: str, machines: Sequence[Machine], resources: Sequence[dict[str, Any]]) -> list[Machine]:
    """Add each machine's VM settings. Raises CliError if a VM is not in the state."""
    check_machines(machines)
    platform = next((module for module in _PLATFORMS if instances_of(module.KIND, resources)), None)
    if platform is None:
        raise CliError(f"{file} has none of {', '.join(module.KIND for module in _PLATFORMS)}; omit --adopt")
    with_vms = [replace(machine, virtual=platform.virtual(machine, resources)) for machine in machines]
    if unknown := [machine.name or machine.source for machine in with_vms if machine.virtual is None]:
        raise CliError(f"{file} has no {platform.KIND} with the name or address of {', '.join(unknown)}")
    return proxmox.with_common_values(with_vms) if platform is proxmox else with_vms
