"""Read the machines in the state of OpenTofu, Terraform or another Pulumi program."""

import json
import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from typing import Any

from talos_stacks.core import tokens
from talos_stacks.core.errors import CliError
from talos_stacks.core.trees import values_under, walk
from talos_stacks.findings import format_path
from talos_stacks.machinery.yaml.composer import describe_lookalike, find_foreign_text
from talos_stacks.migration.shapes import Required, list_of, record, shape_errors
from talos_stacks.migration.sources import Source, openstack, proxmox, scaleway
from talos_stacks.migration.sources import resources as talos_provider
from talos_stacks.migration.sources.attributes import MissingAttributeError, address_of, instances_of
from talos_stacks.migration.sources.rendered import with_declared
from talos_stacks.migration.sources.secrets import SourceSecrets
from talos_stacks.migration.talos import Machine, NodeSpec, VirtualMachine, node_name
from talos_stacks.migration.talos.stack import check_machines
from talos_stacks.project.texts import read_input
from talos_stacks.state import StateIndex, StateResource, is_secret
from talos_stacks.topology.types import LABEL

_NODE_TYPES = " or ".join(talos_provider.NODE_KINDS)
_PLATFORMS = (openstack, proxmox, scaleway)
_INSTANCES = list_of(record(attributes=Required(dict)))
_RESOURCE = record(type=Required(str), name=Required(str), instances=Required(_INSTANCES))
_STATE = record(resources=Required(list_of(_RESOURCE)))
_HINT = "pass the unencrypted output of `tofu state pull`"


def read_tofu(file: str, stack: str, declared: Sequence[NodeSpec], *, adopt: bool) -> Source:
    """Read an OpenTofu or Terraform state. ``stack`` is the name of the new stack. Raises CliError."""
    state = _read_state(file)
    if isinstance(state, dict) and ("deployment" in state or "checkpoint" in state):
        raise CliError(f"{file} is a Pulumi state; {_pulumi_hint(state, stack, adopt=adopt)}")
    if any(shape_errors(state, _STATE)):
        raise CliError(f"{file} is not a state with resources; {_HINT}")
    return Source(_machines(file, state["resources"], declared, _HINT, {}, adopt=adopt))


def _read_state(file: str) -> Any:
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
    except ValueError, RecursionError:
        return None


def _pulumi_hint(state: Any, stack: str, *, adopt: bool) -> str:
    """Return how to import a Pulumi stack without writing its secrets to a file."""
    urn = re.match(r"urn:pulumi:([\w.-]+)::", str(next(values_under("urn", state), "")))
    old_stack = urn[1] if urn else "OLD_STACK"
    return (
        f"run `pulumi stack export --show-secrets --stack {old_stack} --cwd OLD_PROGRAM_FOLDER"
        f" | talos-stacks import pulumi - --stack {stack}{' --adopt' if adopt else ''}`"
    )


def _machines(
    file: str,
    resources: Sequence[dict[str, Any]],
    declared: Sequence[NodeSpec],
    hint: str,
    type_names: Mapping[str, str],
    *,
    adopt: bool,
) -> list[Machine]:
    """Return the machines in the resources of a state. Messages call a resource type by its entry in ``type_names``."""
    if errors := [f"{file}: {error}; {hint}" for error in _attribute_errors(resources, adopt=adopt)]:
        raise CliError("\n".join(errors))
    machines = [with_declared(machine, declared) for machine in talos_provider.machines_in(resources)]
    if not machines:
        nodes = " or ".join(type_names[kind] for kind in talos_provider.NODE_KINDS if kind in type_names) or _NODE_TYPES
        raise CliError(f"{file} has no {nodes}, so it lacks the nodes' configs; {talos_provider.FROM_NODES}")
    try:
        return _add_vms(file, machines, resources, type_names) if adopt else machines
    except MissingAttributeError as error:
        raise CliError(f"{file}: {error}; {hint}") from None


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


_PULUMI_RESOURCE = record(urn=Required(str), type=Required(str), inputs=dict, outputs=dict, propertyDependencies=dict)
_OPERATION = record(resource=Required(_PULUMI_RESOURCE))
_DEPLOYMENT = record(resources=Required(list_of(_PULUMI_RESOURCE)), pending_operations=list_of(_OPERATION))
_EXPORT = record(deployment=Required(_DEPLOYMENT))
_READ_KINDS = {*talos_provider.TOKENS, *talos_provider.NODE_KINDS}


def read_pulumi(
    file: str, stack: str, declared: Sequence[NodeSpec], plaintext: Sequence[str], *, adopt: bool
) -> Source:
    """Read an exported Pulumi stack. ``stack`` is the name of the new one. Raises CliError."""
    export = _read_state(file)
    hint = _pulumi_hint(export, stack, adopt=adopt)
    if isinstance(export, dict) and "checkpoint" in export:
        raise CliError(f"{file} is a checkpoint file of a backend, which has its secrets encrypted; {hint}")
    if isinstance(export, dict) and "terraform_version" in export:
        raise CliError(f"{file} is an OpenTofu or Terraform state; pass it to `talos-stacks import tofu`")
    if any(shape_errors(export, _EXPORT)):
        raise CliError(f"{file} is not an exported Pulumi stack with resources; {hint}")
    try:
        state = _checked_state(file, export["deployment"], hint)
        # The outputs of the stack and of components may name an image that no node runs.
        entries = export["deployment"]["resources"]
        components = {StateResource.of(entry).urn for entry in entries if entry.get("custom") is False}
        resources = [talos_provider.convert(one) for one in state if one.exists and one.urn not in components]
        secrets = [secret for one in state for secret in talos_provider.secrets_of(one)]
    except ValueError, TypeError, RecursionError:  # the parser's message may quote a secret
        raise CliError(f"{file} has a malformed resource or secret; {hint}") from None
    hint = f"if the state lacks the nodes' configs, {talos_provider.FROM_NODES}"
    known = SourceSecrets(secrets, plaintext)
    with known.masked_errors():
        return Source(_machines(file, resources, declared, hint, talos_provider.TOKENS, adopt=adopt), known)


def _checked_state(file: str, deployment: dict[str, Any], hint: str) -> StateIndex:
    """Return the resources. Raises CliError if they cannot tell what the nodes run, or need no import."""
    state = StateIndex.of_deployment(deployment)
    if any(resource.type == tokens.CLUSTER for resource in state):
        raise CliError(
            f"{file} is the state of a talos-stacks stack, and two stacks must not manage one cluster;"
            " to move the stack, see docs/how-to/state.md#move-the-state-to-a-new-backend"
        )
    if any(is_secret(value) and "ciphertext" in value for _, value in walk(deployment)):
        raise CliError(f"{file} has its secrets encrypted, and the machine configs are among them; {hint}")
    pending = [StateResource.of(operation["resource"]) for operation in deployment.get("pending_operations") or ()]
    pending += [resource for resource in state if resource.is_pending_replacement]
    if urns := [resource.urn for resource in pending if talos_provider.kind_of(resource.type) in _READ_KINDS]:
        lines = [
            f"{file}: an update is running or was interrupted, so the state of these resources is not known",
            *dict.fromkeys(urns),
            "finish it in the old program with `pulumi refresh` and `pulumi up`, and export again",
            f"to get the configs without that, {talos_provider.FROM_NODES}",
        ]
        raise CliError("\n".join(lines))
    return state
