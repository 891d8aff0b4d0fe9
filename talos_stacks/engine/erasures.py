"""List the data that an update erases. `up`, `preview` and saved plans all get their list here."""

from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace

from talos_stacks.core import tokens
from talos_stacks.engine.preview import PreviewStep
from talos_stacks.state import StateIndex, StateResource
from talos_stacks.state.erasures import (
    describe_foundation_data,
    erasure_key,
    has_storage,
    is_foundation_data,
    storage_key,
)
from talos_stacks.state.machine_changes import describe_deleted_disks
from talos_stacks.state.own_program import machine_owners
from talos_stacks.state.report import ProgramReport
lazy from talos_stacks.platforms.proxmox.vm_values import stored_machine
lazy from talos_stacks.state.deployed import DeployedState

_DELETING_OPS = frozenset({"delete", "replace", "delete-replaced", "create-replacement", "read-replacement"})
"""The last three can be the last step of a replacement, such as with ``--show-replacement-steps``."""
_RESET = "the machine is reset, which wipes the data on its system disk"
_RESET_IF_REACHABLE = "the machine is reset only if it still answers; otherwise its disks keep the cluster's secrets"


@dataclass(frozen=True, order=True)
class Erasure:
    """One machine, volume or part of a foundation that loses its data."""

    node: str
    """Empty for a part of a foundation."""
    description: str
    key: str
    """Identifies it to the program and the provider."""

    def describe(self, unreachable: Collection[str]) -> str:
        """Return what the user is shown. Plans are compared by ``description``, which ignores who is reachable."""
        if self.node in unreachable:
            return self.description.replace(_RESET, _RESET_IF_REACHABLE)
        return self.description


def find_erasures(steps: Sequence[PreviewStep], state: StateIndex, report: ProgramReport) -> list[Erasure]:
    """Return what the steps of a preview erase, sorted by node."""
    addresses = {name: item.input("address") for name, item in state.recorded(tokens.MEMBERSHIP).items()}
    erasures = set(_kubeadm_machines(steps))
    already_deleted = {resource.urn for resource in state if resource.is_pending_replacement}
    steps = [step for step in steps if not (step.resource and step.resource.urn in already_deleted)]
    deleted = []
    for step in steps:
        if step.resource and step.op in _DELETING_OPS:
            # A preview sets this mark on what it would delete first (pkg/resource/deploy/step.go).
            deleted.append(replace(step.resource, is_pending_replacement=False))
    deleted += [resource for resource in state if resource.is_superseded]  # a preview has no step for these
    erasures.update(_reset_machines(steps, state, report.outage.given_up))
    erasures.update(_own_machines(deleted, state, addresses))
    for resource in filter(has_storage, deleted):
        if is_foundation_data(resource):
            description = f"foundation: {describe_foundation_data(resource)} is deleted"
            erasures.add(Erasure("", description, storage_key(resource)))
            continue
        node = resource.node_name
        fate = "given up" if node in report.outage.given_up else "deleted"
        description = f"{_label(node, addresses.get(node))}: {_describe_storage(resource, fate, report)}"
        erasures.add(Erasure(node, description, storage_key(resource)))
    return sorted(erasures)


def descriptions_of(erasures: Sequence[Erasure], unreachable: Collection[str] = ()) -> list[str]:
    return [erasure.describe(unreachable) for erasure in erasures]


def confirmed_keys(erasures: Sequence[Erasure]) -> str:
    """Return the value of ``CONFIRMED_ERASURES`` that lets an update erase only these."""
    return " ".join(erasure.key for erasure in erasures)


def _reset_machines(steps: Sequence[PreviewStep], state: StateIndex, given_up: Mapping[str, str]) -> Iterator[Erasure]:
    memberships = [step for step in steps if (step.package, step.kind) == ("talos-lifecycle", "Membership")]
    joining_addresses = {step.new.get("address") for step in memberships if step.op == "create"}
    is_first_update = not state.cluster.only(tokens.KUBECONFIG)
    unclaimed: frozenset[str] = frozenset()
    if is_first_update and memberships:
        unclaimed = DeployedState.of(state).unclaimed
    for step in memberships:
        address = step.old.get("address")
        is_renamed = step.op == "delete" and address in joining_addresses
        if step.op not in _DELETING_OPS or is_renamed or step.name in unclaimed:
            continue
        action = _RESET
        if step.name in given_up:
            action = _RESET_IF_REACHABLE
        elif step.old.get("stage"):
            action = "the machine had no config at the last refresh; if it has one now, it is reset"
        key = erasure_key(tokens.MEMBERSHIP, step.name, address)
        yield Erasure(step.name, f"{_label(step.name, address)}: {action}", key)


def _own_machines(
    deleted: Sequence[StateResource], state: StateIndex, addresses: Mapping[str, object]
) -> Iterator[Erasure]:
    """Only the machine's provider knows which disks go with it."""
    owners = machine_owners(state)
    for machine in deleted:
        is_kept = machine.is_retained or machine.is_external or machine.is_pending_replacement
        if (node := owners.get(machine.urn)) and not is_kept:
            action = f"its machine, the {machine.kind} {machine.name} with the ID {machine.id}, is deleted"
            yield Erasure(node, f"{_label(node, addresses.get(node))}: {action}", storage_key(machine))


def _kubeadm_machines(steps: Sequence[PreviewStep]) -> Iterator[Erasure]:
    for step in steps:
        if (step.package, step.kind) == ("talos-lifecycle", "Departure") and step.op != "delete":
            address = step.new.get("address") or step.old.get("address")
            description = f"{_label(step.name, address)}: the kubeadm machine leaves the cluster with its local data"
            yield Erasure(step.name, description, erasure_key(tokens.DEPARTURE, step.name, address))


def _label(node: str, address: object) -> str:
    return f"{node} ({address})" if address else node


def _describe_storage(resource: StateResource, fate: str, report: ProgramReport) -> str:
    if resource.is_volume:
        size = _format_size(resource.output("size") or resource.output("sizeInGb"))
        return f"the volume {resource.name}{size} with the ID {resource.id} is {fate}"
    return f"the VM with the ID {resource.id} is {fate}, with {_describe_disks(resource, report)}"


def _describe_disks(vm: StateResource, report: ProgramReport) -> str:
    """Name the disks that are part of a VM. On OpenStack and Scaleway, that is only the system disk."""
    if vm.type != tokens.PROXMOX_VM:
        return "its system disk"
    change = report.machines.get(vm.name)
    if change and change.old and str(change.old.vm_id) == vm.id:
        return describe_deleted_disks(change.old)
    return describe_deleted_disks(stored_machine(vm.outputs, "the preview has not read the VM"))


def _format_size(gigabytes: object) -> str:
    return f" ({gigabytes:.0f} GB)" if isinstance(gigabytes, int | float) else ""
