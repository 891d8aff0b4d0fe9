"""`talos-stacks destroy`: destroy a cluster or a foundation."""

import argparse
import contextlib
import os
from collections.abc import Iterator, Mapping, Sequence

from talos_stacks.cli.deployed import backend, pulumi, state
from talos_stacks.cli.deployed.cluster_context import load_topology, run_async
from talos_stacks.cli.deployed.leftovers import describe_leftovers
from talos_stacks.cli.deployed.offline_hosts import give_up, revoke_unused_consent
from talos_stacks.cli.deployed.vm_guests import FoundGuest, find_guests, proxmox_vms
from talos_stacks.cli.errors import CliError
from talos_stacks.cli.options import SINGLE_STACK, Parsers, add_command, add_stack_option, selected_stack
from talos_stacks.cli.output.confirm import add_yes_option, confirm
from talos_stacks.cli.output.terminal import print_progress
from talos_stacks.cli.project.all_stacks import conflicts_with_other_stacks
from talos_stacks.cli.project.stackfile import StackFile
from talos_stacks.clients.talos import Credentials
from talos_stacks.deployed.roster import recorded_roster
from talos_stacks.deployed.state import DeployedState
from talos_stacks.findings import WARNING_PREFIX, join_names
from talos_stacks.internal_variables import CHECK_DELETION, DEPLOYED_ROSTER, DESTROY
from talos_stacks.lifecycle.node.direct_route import describe_missing_route, without_direct_route
from talos_stacks.machine_identity import MachineIdentity, Roster
from talos_stacks.program_report.machine_text import describe_deleted_disks
from talos_stacks.project.release import describe_newer_state
from talos_stacks.pulumi_cli.preview import run_program
from talos_stacks.pulumi_cli.vm_values import observed_machine, stored_machine
from talos_stacks.pulumi_state import StateIndex, StateResource, tokens
from talos_stacks.pulumi_state.host_outage import HostOutage, stale_vms
from talos_stacks.pulumi_state.release import stored_releases
from talos_stacks.topology import Topology

_ABOUT = """Destroy a cluster and its data. This resets every reachable node, deletes the platform's resources, such
as VMs, and removes the secrets from the state. It cannot be undone, so save an etcd snapshot and a talosconfig
first.

The nodes are reset without a drain and without a check of etcd's quorum. Bare-metal nodes return to maintenance
mode, or power off if the stack file says so. Unreachable nodes, and machines that are not the nodes in the state,
are listed and left as they are. On Proxmox VE, nothing is destroyed if another guest has the ID of a node's VM, or
if that cannot be checked.

Without --yes, you must type the stack's name. Plain `pulumi destroy` is rejected. After a failure or an
interruption, run the same command again to resume.

For a foundation, the database and the buckets are kept, along with what they depend on. Nothing is
deleted while a cluster still uses the foundation."""
_EPILOG = """examples:
  talos-stacks destroy --stack homelab
  talos-stacks destroy --stack homelab --yes"""

_SHARED_ETCD = (
    "{evidence}, so its nodes share one etcd cluster with kubeadm nodes, which would lose quorum;"
    " finish the migration and remove `kubeadm` first. To return to kubeadm instead, undo one step at a time: the old"
    " machine rejoins, and `talos-stacks reset NODE` erases its successor with its local volumes. A successor that"
    " reused the address must be reset first (docs/how-to/migrate-from-kubeadm.md#go-back)"
)
_UNATTENDED = ("--run-program=false", "--yes", "--skip-preview", "--non-interactive")


def add(parsers: Parsers) -> None:
    """Register the command."""
    parser = add_command(parsers, "destroy", run, about=_ABOUT, epilog=_EPILOG)
    add_stack_option(parser, SINGLE_STACK)
    parser.add_argument(
        "--delete-unchecked-vms",
        action="store_true",
        help="delete a Proxmox VE VM by its ID alone if it cannot be read, although it may be another guest",
    )
    add_yes_option(parser)


def run(options: argparse.Namespace) -> int:
    """Unprotect everything but a foundation's data, then run `pulumi destroy` and tell the provider it is intended."""
    stack = selected_stack(options)
    topology = load_topology(stack) if stack.has_cluster else None
    if topology and topology.kubeadm:
        raise CliError(_SHARED_ETCD.format(evidence="the stack file has `kubeadm`"))
    exported = backend.decrypted_resources(stack)
    resources = StateIndex(exported)
    if problem := describe_newer_state(stack.name, stored_releases(resources)):
        raise CliError(f"nothing was destroyed: {problem}")
    with pulumi.as_cli_error():  # before the resources lose their protection
        pulumi.pulumi_stack(stack).require_safe_start(["destroy"], os.environ)
    deployed = DeployedState.of(resources.cluster)
    if topology:
        deployed = deployed.with_import_of(topology)
    _require_own_cluster(stack, topology, resources, deployed)
    effects = list(_describe_effects(stack, resources, deployed))
    outage = HostOutage()
    if topology and (resources.machines or stale_vms(resources)):
        outage = _require_deletable(stack)
        effects += [f"{WARNING_PREFIX}{caution}" for caution in outage.cautions]
        effects += describe_leftovers(stack, exported)
    elif topology and topology.platform.kind == "bare-metal":
        _require_direct_routes(stack, topology, deployed, exported)
    if deployed.has_imported_secrets:  # Two stacks can then manage the same machines.
        effects += [f"{WARNING_PREFIX}{finding}" for finding in conflicts_with_other_stacks(stack)]
    effects += _require_own_vms(resources, outage, may_be_unchecked=options.delete_unchecked_vms)
    confirm(options, "\n".join(effects), stack.name)
    if tuple(StateIndex(backend.decrypted_resources(stack))) != tuple(resources):
        raise CliError(f"nothing was destroyed, because the state of {stack.name} has changed; run this command again")
    if not options.yes:  # the question may have waited for hours
        _require_own_vms(resources, outage, may_be_unchecked=options.delete_unchecked_vms)
    revoke_unused_consent(stack, resources)
    give_up(stack, outage)
    if protected := state.protected_urns(resources):
        pulumi.run(stack, "state", "unprotect", "--yes", *protected)
    environment = {DESTROY: stack.name, DEPLOYED_ROSTER: _expected_machines(resources, deployed).text}
    _remove_nodes_first(stack, topology, resources, environment)
    pulumi.run(stack, "destroy", "--exclude-protected", *_UNATTENDED, environment=environment)
    return 0


def _remove_nodes_first(
    stack: StackFile, topology: Topology | None, resources: StateIndex, environment: Mapping[str, str]
) -> None:
    """On OpenStack, delete what needs the port forwards, so that these are closed one by one before their ports go.

    Neutron deletes a forward with its port, and Pulumi deletes all ports at once. If those deletions overlap, each can
    still see another forward, and none unties the floating IP from the router, which then cannot be deleted.
    """
    if topology is None or topology.platform.kind != "openstack" or not topology.platform.port_forward_mode:
        return
    unprotected = state.protected_urns(resources)
    if any(item.is_protected and item.urn not in unprotected for item in resources):
        return  # The nodes may have to stay for that resource, and Pulumi rejects --exclude-protected with --target.
    if targets := [f"--target={item.urn}" for item in resources.recorded(tokens.MEMBERSHIP).values()]:
        pulumi.run(stack, "destroy", *targets, "--target-dependents", *_UNATTENDED, environment=environment)


def _require_own_cluster(
    stack: StackFile, topology: Topology | None, resources: StateIndex, deployed: DeployedState
) -> None:
    """Raise CliError if destroying the stack could harm machines that it does not manage."""
    if remaining := deployed.remaining_kubeadm_control_planes:
        evidence = f"the state of {stack.name} has an unfinished migration of {join_names(remaining)}"
        raise CliError(_SHARED_ETCD.format(evidence=evidence))
    if not deployed.is_import_unfinished:
        return
    # An earlier release lifted the protection of an adopted VM in the next update, even if that was rejected too.
    to_adopt = {node.name for node in topology.nodes if node.is_imported} if topology else set()
    adopted = []
    for name, machine in resources.cluster.machines.items():
        if name not in deployed.nodes and (machine.is_protected or name in to_adopt):
            adopted.append(name)
    if adopted:
        raise CliError(
            f"nothing was destroyed: {stack.name} has adopted the VMs of {join_names(adopted)}, but its import is"
            " unfinished, so they may belong to another stack. To forget the stack and keep everything on the platform,"
            f" run `talos-stacks pulumi stack rm {stack.name} --force --preserve-config`"
        )


def _require_own_vms(resources: StateIndex, outage: HostOutage, *, may_be_unchecked: bool) -> list[str]:
    """Raise CliError if Pulumi could delete a guest that is not the stack's. Return the VMs' disks, and warnings.

    The program checks this too, but only if it accepts the stack file.
    """
    errors, unchecked = [], []
    vms = proxmox_vms(resources, without=outage.urns)
    guests = find_guests(vms, resources)
    for found in guests:
        identity = found.identity
        if found.error:
            unchecked.append(f"guest {identity.vm_id} may not be the VM of {identity.node}: {found.error}")
        elif found.guest and (problem := identity.problem(found.guest)):
            errors.append(f"{identity.node} {problem}")
    if unchecked and not may_be_unchecked:
        errors += unchecked
        errors.append(
            "remove that cause. A VM on an offline host is given up only if the preview accepts the stack file. If you"
            " have checked these guests yourself, add --delete-unchecked-vms"
        )
    if errors:
        raise CliError("\n  ".join(["nothing was destroyed, because these machines cannot be deleted:", *errors]))
    given_up = [vm for vm in proxmox_vms(resources) if vm.urn in outage.urns]
    return [*_describe_vms(vms, guests, given_up), *(f"{WARNING_PREFIX}{line}" for line in unchecked)]


def _describe_vms(
    vms: Sequence[StateResource], guests: Sequence[FoundGuest], given_up: Sequence[StateResource]
) -> Iterator[str]:
    """Name the disks that each Proxmox VE VM takes with it. ``guests`` has the guest of each of ``vms``."""
    for vm, found in zip(vms, guests, strict=True):
        if found.vm:
            machine = observed_machine(found.vm, vm.outputs)
        else:
            machine = stored_machine(vm.outputs, found.error or "the token sees no guest with its ID")
        yield f"{vm.name}: VM {machine.vm_id} on {machine.host} is deleted, with {describe_deleted_disks(machine)}"
    for vm in given_up:
        machine = stored_machine(vm.outputs, "its host is offline")
        yield f"{vm.name}: VM {machine.vm_id} is given up, with {describe_deleted_disks(machine)}"


def _expected_machines(resources: StateIndex, deployed: DeployedState) -> Roster:
    """An interrupted update may have configured a node that has only its Membership in the state."""
    component = resources.only(tokens.CLUSTER)
    cluster = deployed.cluster_name or (component.name if component else "")
    unrecorded = deployed.memberships - deployed.nodes.keys()
    identities = {name: (MachineIdentity(cluster, name, deployed.role_of(name)),) for name in unrecorded}
    return recorded_roster(deployed) | Roster(identities)


def _require_direct_routes(
    stack: StackFile, topology: Topology, deployed: DeployedState, exported: backend.Resources
) -> None:
    """Raise CliError if resetting the endpoints could leave other machines running, with no secrets to manage them."""

    def credentials() -> list[Credentials]:
        with contextlib.suppress(CliError):
            return [state.from_resources(stack, exported, {}).credentials]
        return []

    entries = (*topology.nodes, *topology.retiring)
    nodes = [node.at_address(deployed.locations[node.name]) for node in entries if node.name in deployed.locations]
    if missing := run_async(lambda: without_direct_route(nodes, topology, credentials)):
        raise CliError(describe_missing_route(missing, "resetting all nodes at once"))


def _require_deletable(stack: StackFile) -> HostOutage:
    """Raise CliError if the platform would keep a machine after its node was reset. Return what must be given up.

    Only the program knows the platforms. If it fails for another reason, the cluster can still be destroyed.
    """
    with pulumi.as_cli_error():
        _, report = run_program(pulumi.pulumi_stack(stack), ["preview"], {CHECK_DELETION: "yes"})
    if report.deletion_obstacles is None:
        print_progress("==> the preview fails, so the machines were not checked for locks and protection")
    elif obstacles := report.deletion_obstacles:
        raise CliError("\n  ".join(["nothing was destroyed, because these machines cannot be deleted:", *obstacles]))
    return report.outage


def _describe_effects(stack: StackFile, resources: StateIndex, deployed: DeployedState) -> Iterator[str]:
    """Describe what is in the state, which is what Pulumi deletes, whatever the stack file says."""
    erased: list[str] = []
    kept: list[str] = []
    for name in sorted({*deployed.locations, *deployed.machines}):
        label = f"{name} ({deployed.locations[name]})" if name in deployed.locations else name
        if name in deployed.unclaimed and name not in deployed.machines:
            kept.append(label)
        else:
            erased.append(label)
    if cluster := resources.only(tokens.CLUSTER):
        nodes = f", with all data on its nodes: {', '.join(erased)}" if erased else "; it has no machine to erase"
        yield f"{deployed.cluster_name or cluster.name} will be destroyed{nodes}"
    if kept:
        yield f"these machines are left alone, because {stack.name} never configured them: {', '.join(kept)}"
    if resources.only(tokens.FOUNDATION):
        yield "the foundation will be destroyed, with its registry and secrets; its database and buckets are kept"
    elif not cluster:
        yield f"the resources in the state of {stack.name} will be destroyed; it has no cluster"
