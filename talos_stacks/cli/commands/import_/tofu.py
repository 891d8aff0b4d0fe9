"""`talos-stacks import tofu`: import from an OpenTofu or Terraform state."""

import json
import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Any

import click

from talos_stacks.cli.commands.import_.common import EXIT_CODES, ImportOptions, import_machines, import_options
from talos_stacks.cli.decorators import combine, command
from talos_stacks.core.errors import CliError
from talos_stacks.core.trees import values_under
from talos_stacks.findings import format_path
from talos_stacks.machinery.yaml.composer import describe_lookalike, find_foreign_text
from talos_stacks.migration.shapes import Required, list_of, record, shape_errors
from talos_stacks.migration.sources import openstack, proxmox, scaleway
from talos_stacks.migration.sources import resources as talos_provider
from talos_stacks.migration.sources.attributes import MissingAttributeError, address_of, instances_of
from talos_stacks.migration.sources.rendered import with_declared
from talos_stacks.migration.sources.secrets import SourceSecrets
from talos_stacks.migration.talos import Machine, VirtualMachine, node_name
from talos_stacks.migration.talos.stack import check_machines
from talos_stacks.project.texts import read_input
from talos_stacks.topology.types import LABEL

_NODES = " or ".join(talos_provider.NODE_KINDS)
_PLATFORMS = (openstack, proxmox, scaleway)
_INSTANCES = list_of(record(attributes=Required(dict)))
_RESOURCE = record(type=Required(str), name=Required(str), instances=Required(_INSTANCES))
_STATE = record(resources=Required(list_of(_RESOURCE)))
_HINT = "pass the unencrypted output of `tofu state pull`"
_ABOUT = f"""Read an OpenTofu or Terraform state, as `tofu state pull` prints it from any backend. Each
{_NODES} resource in it becomes a node.

With --adopt, the stack also takes over the OpenStack, Proxmox VE or Scaleway VMs in the state, by their
ids. Other resources are not imported."""
_EPILOG = f"""examples:
  tofu state pull | talos-stacks import tofu - --stack prod
  tofu state pull | talos-stacks import tofu - --stack prod --out .
  talos-stacks import tofu terraform.tfstate --stack prod --out . --adopt

{EXIT_CODES}"""


state_options = combine(
    click.argument("file", help="the state file, or - for standard input"),
    click.option("--adopt", is_flag=True, help="also manage the existing VMs in the new stack"),
)


@dataclass(frozen=True, kw_only=True)
class StateOptions(ImportOptions):
    """The options of an import from a state."""

    file: str
    adopt: bool


@command(
    "tofu", short_help="import from an OpenTofu or Terraform state", help=_ABOUT, epilog=_EPILOG, options=StateOptions
)
@state_options
@import_options()
def run(options: StateOptions) -> int:
    """Read the state and create the stack."""
    state = read_state(options.file)
    if isinstance(state, dict) and ("deployment" in state or "checkpoint" in state):
        raise CliError(f"{options.file} is a Pulumi state; {pulumi_hint(options, state)}")
    if any(shape_errors(state, _STATE)):
        raise CliError(f"{options.file} is not a state with resources; {_HINT}")
    return import_resources(options, state["resources"], _HINT, SourceSecrets(), {})


def read_state(file: str) -> Any:
    """Return the JSON data in a file or on standard input, or None if it is not JSON.

    Raises CliError if pasting has damaged the text.
    """
    text = read_input(file)
    try:
        return json.loads(text)
    except json.JSONDecodeError as error:
        if foreign := find_foreign_text(text):
            raise CliError(f"{file}:{foreign.line}: is not valid JSON: {foreign.message}") from None
        if remark := describe_lookalike(text.replace("\t", " "), error.lineno):  # JSON allows tabs
            raise CliError(f"{file}: is not valid JSON{remark}") from None
        return None
    except (ValueError, RecursionError):
        return None


def pulumi_hint(options: StateOptions, state: Any) -> str:
    """Return how to import a Pulumi stack without writing its secrets to a file."""
    urn = re.match(r"urn:pulumi:([\w.-]+)::", str(next(values_under("urn", state), "")))
    old_stack = urn[1] if urn else "OLD_STACK"
    adopt = " --adopt" if options.adopt else ""
    return (
        f"run `pulumi stack export --show-secrets --stack {old_stack} --cwd OLD_PROGRAM_FOLDER"
        f" | talos-stacks import pulumi - --stack {options.stack}{adopt}`"
    )


def import_resources(
    options: StateOptions,
    resources: Sequence[dict[str, Any]],
    hint: str,
    secrets: SourceSecrets,
    type_names: Mapping[str, str],
) -> int:
    """Create the stack from the resources of a state. Messages call a resource type by its entry in ``type_names``."""
    if errors := [f"{options.file}: {error}; {hint}" for error in _attribute_errors(resources, adopt=options.adopt)]:
        raise CliError("\n".join(errors))
    with secrets.masked_errors():
        machines = [with_declared(machine, options.declared) for machine in talos_provider.machines_in(resources)]
        if not machines:
            nodes = " or ".join(type_names[kind] for kind in talos_provider.NODE_KINDS if kind in type_names) or _NODES
            raise CliError(
                f"{options.file} has no {nodes}, so it lacks the nodes' configs; {talos_provider.FROM_NODES}"
            )
        try:
            machines = _add_vms(options.file, machines, resources, type_names) if options.adopt else machines
        except MissingAttributeError as error:
            raise CliError(f"{options.file}: {error}; {hint}") from None
    return import_machines(options, machines, secrets)


def _attribute_errors(resources: Sequence[dict[str, Any]], *, adopt: bool) -> Iterator[str]:
    shapes = {kind: shape for module in _PLATFORMS if adopt for kind, shape in module.SHAPES.items()}
    shapes |= talos_provider.SHAPES
    for resource in resources:
        for instance in resource["instances"]:
            for path, problem in shape_errors(instance["attributes"], shapes.get(resource["type"], dict)):
                yield f"{address_of(resource, instance)}: {format_path(path)} {problem}"


def _add_vms(
    file: str, machines: Sequence[Machine], resources: Sequence[dict[str, Any]], type_names: Mapping[str, str]
) -> list[Machine]:
    """Add each machine's VM settings. Raises CliError if a VM is not in the state."""
    check_machines(machines)
    names = {module: type_names.get(module.KIND, module.KIND) for module in _PLATFORMS}
    platform = next((module for module in _PLATFORMS if instances_of(module.KIND, resources)), None)
    if platform is None:
        raise CliError(f"{file} has none of {', '.join(names.values())}; omit --adopt")
    named = [_named_after(platform.virtual(machine, resources), machine) for machine in machines]
    with_vms = [replace(machine, virtual=platform.virtual(machine, resources)) for machine in named]
    if unknown := [machine.name or machine.source for machine in with_vms if machine.virtual is None]:
        raise CliError(f"{file} has no {names[platform]} with the name or address of {', '.join(unknown)}")
    return proxmox.with_common_values(with_vms) if platform is proxmox else with_vms


def _named_after(vm: VirtualMachine | None, machine: Machine) -> Machine:
    """Give a node without a hostname the name of its VM.

    The stack renames each VM after its node, and Talos may take its hostname from the VM's name. With the name of a
    resource, the node would rejoin the cluster as another Node after its next reboot.
    """
    if vm is None or machine.configuration.hostname or not re.fullmatch(LABEL, node_name(vm.name)):
        return machine
    return replace(machine, label=vm.name)
