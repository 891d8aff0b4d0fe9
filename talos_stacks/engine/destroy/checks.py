"""What must hold before a cluster is destroyed, by our command or by plain Pulumi. All checks raise PulumiError."""

import asyncio
import os
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from typing import Any

from talos_stacks.clients.kubernetes import Client, KubernetesError
from talos_stacks.clients.talos import Credentials, CredentialsError, address_map, kubernetes
from talos_stacks.core import tokens
from talos_stacks.core.errors import CliError, OperationError, PulumiError
from talos_stacks.core.internal_variables import CHECK_DELETION
from talos_stacks.core.machine_identity import MachineIdentity, Roster
from talos_stacks.core.ports import KUBERNETES_API_PORT
from talos_stacks.core.progress import WARNING_PREFIX
from talos_stacks.engine import backend, stack_state
from talos_stacks.engine.backend import MANUAL, REPLACE_HINT
from talos_stacks.engine.cluster.context import run_async
from talos_stacks.engine.credential_access import find_access_problem
from talos_stacks.engine.credential_copies import renewed_certificates
from talos_stacks.engine.preview import run_program
from talos_stacks.engine.stack import PulumiStack
from talos_stacks.engine.stack_file import StackFile
from talos_stacks.engine.stack_state import protected_urns
from talos_stacks.findings import join_names
from talos_stacks.lifecycle.health.polling import label
from talos_stacks.lifecycle.node.direct_route import PortState, describe_missing_route, probe_routes
from talos_stacks.lifecycle.node.spec import NodeRef
from talos_stacks.platforms.proxmox.guests import FoundGuest, find_guests, proxmox_vms
from talos_stacks.platforms.proxmox.vm_values import observed_machine, stored_machine
from talos_stacks.project.release import describe_newer_state
from talos_stacks.state import StateIndex, StateResource, reveal
from talos_stacks.state.deployed import DeployedState
from talos_stacks.state.erasures import describe_foundation_data, has_storage, is_foundation_data
from talos_stacks.state.machine_changes import describe_deleted_disks
from talos_stacks.state.machine_secrets import DeployedSecrets
from talos_stacks.state.own_program import destroyed_machines
from talos_stacks.state.proxmox import HostOutage, stale_vms
from talos_stacks.state.roster import recorded_roster
from talos_stacks.state.update_records import stored_releases
from talos_stacks.topology import Topology
lazy from talos_stacks.platforms.scaleway.network_users import require_unused_network

_SHARED_ETCD = (
    "{evidence}, so its nodes share one etcd cluster with kubeadm nodes, which would lose quorum;"
    " finish the migration and remove `kubeadm` first. To return to kubeadm instead, undo one step at a time: the old"
    " machine rejoins, and `talos-stacks reset NODE` erases its successor with its local volumes. A successor that"
    " reused the address must be reset first. `reset` also returns an old machine to service that was only drained"
    " (docs/how-to/migrate-from-kubeadm.md#go-back)"
)
Objects = Sequence[Mapping[str, Any]]
_CLOUD_FINALIZER = "service.kubernetes.io/load-balancer-cleanup"
"""A cloud controller manager adds this to a Service before it creates the load balancer."""
_ADVICE = (
    "they may still be billed, and a load balancer can block the deletion of the network. To remove them, first delete"
    " their Services and PersistentVolumeClaims. That deletes the volumes' data, so copy what you need before."
    " Delete unclaimed volumes, and those with the reclaim policy Retain, on the platform:"
    " docs/how-to/nodes.md#destroy-a-cluster"
)


def reject_migration(topology: Topology | None) -> None:
    """Reject a stack file whose nodes may share their etcd with kubeadm nodes."""
    if topology and topology.kubeadm:
        raise PulumiError(_SHARED_ETCD.format(evidence="the stack file has `kubeadm`"))


def require_own_cluster(stack: PulumiStack, topology: Topology | None, resources: StateIndex) -> DeployedState:
    """Return the cluster in a decrypted state, unless destroying it could harm what the stack does not manage."""
    if problem := describe_newer_state(stack.name, stored_releases(resources)):
        raise PulumiError(f"nothing was destroyed: {problem}")
    stack.require_safe_start(["destroy"], os.environ)
    deployed = DeployedState.of(resources.cluster)
    if topology:
        deployed = deployed.with_import_of(topology)
    if remaining := deployed.remaining_kubeadm_control_planes:
        evidence = f"the state of {stack.name} has an unfinished migration of {join_names(remaining)}"
        raise PulumiError(_SHARED_ETCD.format(evidence=evidence))
    if not deployed.is_import_unfinished:
        return deployed
    # An earlier release lifted the protection of an adopted VM in the next update, even if that was rejected too.
    to_adopt = {node.name for node in topology.nodes if node.is_imported} if topology else set()
    adopted = []
    for name, machine in resources.cluster.machines.items():
        if name not in deployed.nodes and (machine.is_protected or name in to_adopt):
            adopted.append(name)
    if adopted:
        raise PulumiError(
            f"nothing was destroyed: {stack.name} has adopted the VMs of {join_names(adopted)}, but its import is"
            " unfinished, so they may belong to another stack. To forget the stack and keep everything on the platform,"
            f" run {_removal_command(stack)}"
        )
    return deployed


def require_access(stack: PulumiStack, resources: StateIndex, *, may_be_unchecked: bool = False) -> list[str]:
    """Require that the credentials in the state, which Pulumi destroys with, can reset and delete the machines.

    ``may_be_unchecked`` accepts a Proxmox VE that does not answer for a VM either. The result then has a warning.
    """
    store = f"`talos-stacks recover --stack {stack.name}`"
    if renewed_certificates(resources):
        raise PulumiError(
            "nothing was destroyed, because the Talos client certificate in the state has expired, or will within a"
            f" day; renew it with {store} ({MANUAL})"
        )
    problem = asyncio.run(find_access_problem(resources, must_delete=True))
    if problem is None:
        return []
    if problem.is_denied:
        raise PulumiError(
            f"nothing was destroyed, because the state's {problem.message}; {REPLACE_HINT}. Plain Pulumi uses a new"
            f" credential only after {store} ({MANUAL})"
        )
    error = f"nothing was destroyed, because {problem.message}; try again when the platform answers"
    if not any(found.error for found in find_guests(proxmox_vms(resources), resources)):
        raise PulumiError(error)
    if not may_be_unchecked:
        raise PulumiError(
            f"{error}. If you have checked the token and the VMs yourself, run"
            " `talos-stacks destroy --delete-unchecked-vms`"
        )
    return [f"{problem.message}, so the VMs may stay after their nodes are reset"]


def require_own_vms(resources: StateIndex, outage: HostOutage, *, may_be_unchecked: bool) -> list[str]:
    """Raise PulumiError if Pulumi could delete a guest that is not the stack's. Return the VMs' disks, and warnings.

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
            " have checked these guests yourself, run `talos-stacks destroy --delete-unchecked-vms`"
        )
    if errors:
        raise PulumiError("\n  ".join(["nothing was destroyed, because these machines cannot be deleted:", *errors]))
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


def expected_machines(resources: StateIndex, deployed: DeployedState) -> Roster:
    """An interrupted update may have configured a node that has only its Membership in the state."""
    component = resources.only(tokens.CLUSTER)
    cluster = deployed.cluster_name or (component.name if component else "")
    unrecorded = deployed.memberships - deployed.nodes.keys()
    identities = {name: (MachineIdentity(cluster, name, deployed.role_of(name)),) for name in unrecorded}
    return recorded_roster(deployed) | Roster(identities)


def require_removable(
    stack: PulumiStack,
    topology: Topology | None,
    resources: StateIndex,
    *,
    warn: Callable[[str], None],
    may_be_unchecked: bool = False,
) -> HostOutage:
    """Require that the platform would delete all VMs. Return what to give up."""
    for warning in require_access(stack, resources, may_be_unchecked=may_be_unchecked):
        warn(warning)
    if topology and (resources.machines or stale_vms(resources)):
        return _require_deletable(stack, warn)
    return HostOutage()


def stored_credentials(resources: StateIndex) -> list[Credentials]:
    """Return the admin credentials, unless an interrupted destroy has deleted the secrets."""
    state = resources.cluster
    if not state.outputs(tokens.SECRETS):
        return []
    return [replace(DeployedState.of(state), secrets=DeployedSecrets.of(state)).credentials]


def _removal_command(stack: PulumiStack) -> str:
    return f"`talos-stacks pulumi stack rm {stack.name} --force --preserve-config`"


def describe_way_out(stack: PulumiStack) -> str:
    """Return the sentence that says how to end a cluster whose machines will never answer."""
    return f"If the machines are really gone, forget the stack with {_removal_command(stack)}"


def is_bare_metal(topology: Topology | None, resources: StateIndex) -> bool:
    """Return whether only a reset ends the nodes, because a destroy deletes no machines."""
    own_machines = destroyed_machines(resources)
    if resources.machines or (own_machines and own_machines.keys() >= resources.recorded(tokens.MEMBERSHIP).keys()):
        return False
    is_deployed_so = resources.only(tokens.BARE_METAL_PLATFORM) is not None
    return is_deployed_so or topology is None or topology.platform.kind == "bare-metal"


def require_reachable_nodes(
    stack: PulumiStack,
    topology: Topology | None,
    resources: StateIndex,
    deployed: DeployedState,
    warn: Callable[[str], None],
) -> list[str]:
    """Require a route to the bare-metal nodes. Return the names of those that answer, and so must accept their reset.

    A bare-metal node that cannot be reset keeps running, and the destroy deletes the secrets that manage it.
    """
    if not is_bare_metal(topology, resources):
        return []
    nodes = [NodeRef(name, str(address)) for name, address in sorted(deployed.locations.items())]
    ports = asyncio.run(probe_routes(nodes, topology, lambda: stored_credentials(resources)))
    if_gone = describe_way_out(stack)
    if cut_off := [node for node in nodes if ports[node.name] in (PortState.UNROUTABLE, PortState.BLOCKED)]:
        problem = describe_missing_route(cut_off, "resetting all nodes at once")
        raise PulumiError(f"{problem}\n{if_gone}" if cut_off == nodes else problem)
    answering = [node.name for node in nodes if ports[node.name] is PortState.OPEN]
    silent = [node for node in nodes if node.name not in answering]
    if not silent:
        return answering
    names = join_names(map(label, silent), limit=5)
    # Without configs, nothing was configured, or a destroy has begun. `require_resets` tells these apart.
    if not answering and deployed.nodes:
        raise PulumiError(
            f"nothing was destroyed, because no node answers: {names}. The cluster may still run, and nobody could"
            f" manage it without its secrets; check your network, VPN and firewall. {if_gone}"
        )
    warn(f"no answer from {names}; a machine that stays silent is not reset, and keeps its data and its machine config")
    return answering


def _require_deletable(stack: PulumiStack, warn: Callable[[str], None]) -> HostOutage:
    """Raise PulumiError if the platform would keep a machine after its node was reset. Return what must be given up.

    Only the program knows the platforms. If it fails for another reason, the cluster can still be destroyed.
    """
    _, report = run_program(stack, ["preview"], {CHECK_DELETION: "yes"})
    if report.deletion_obstacles is None:
        warn("the preview fails, so the machines were not checked for locks and protection")
    elif obstacles := report.deletion_obstacles:
        raise PulumiError("\n  ".join(["nothing was destroyed, because these machines cannot be deleted:", *obstacles]))
    return report.outage


def describe_leftovers(stack: StackFile, resources: backend.Resources) -> list[str]:
    """Return the lines that warn about load balancers and volumes. A broken cluster can still be destroyed."""
    leftovers = None
    with suppress(CliError, CredentialsError):
        leftovers = asyncio.run(_query(stack_state.from_resources(stack, resources, {})))
    if leftovers is None:
        return ["Kubernetes could not be queried; any load balancers and volumes that it created will stay", _ADVICE]
    return ["these will stay, unless they are stored on the nodes:", *leftovers, _ADVICE] if leftovers else []


async def _query(deployed: DeployedState) -> list[str] | None:
    """Return the leftovers according to the first control plane that responds, or None if none does."""
    context = kubernetes.Identity.of(deployed.admin_kubeconfig).context()
    for name, address in deployed.locations.items():
        if deployed.role_of(name) != "controlplane":
            continue
        with suppress(KubernetesError):
            async with Client(address_map.url(address, KUBERNETES_API_PORT), context, timeout=3) as api:
                services, volumes = [await api.get(f"/api/v1/{kind}") for kind in ("services", "persistentvolumes")]
            return [*_load_balancers(services["items"]), *_volumes(volumes["items"])]
    return None


def _load_balancers(services: Objects) -> Iterator[str]:
    for metadata in (service["metadata"] for service in services):
        if _CLOUD_FINALIZER in metadata.get("finalizers", ()):
            yield f"  the load balancer of Service {metadata['namespace']}/{metadata['name']}"


def _volumes(volumes: Objects) -> Iterator[str]:
    for spec in (volume["spec"] for volume in volumes):
        if csi := spec.get("csi"):
            owner = f", claimed by {claim['namespace']}/{claim['name']}" if (claim := spec.get("claimRef")) else ""
            yield f"  volume {csi['volumeHandle']} of {csi['driver']}{owner}"


def require_unused_foundation(stack: str, resources: StateIndex) -> None:
    """Raise CliError if another stack's cluster uses the network.

    The Guard resource would object only after the protection is lifted, and this stack's own cluster is destroyed.
    """
    guard = resources.only(tokens.GUARD)
    if guard is None:
        return
    keys = reveal(resources.provider_inputs(guard))
    leaving = stack if resources.only(tokens.CLUSTER) else ""
    try:
        run_async(lambda: require_unused_network(guard.input("network"), keys, leaving=leaving))
    except OperationError as error:
        raise CliError(str(error)) from None


def describe_destroyed_foundation(resources: StateIndex) -> Iterator[str]:
    """Say which data is erased, and which is kept because it stays protected, or something protected needs it."""
    yield "the foundation will be destroyed"
    kept = {item.urn for item in resources if item.is_protected} - {*protected_urns(resources)}
    for item in reversed([*resources]):  # The state has each resource after its dependencies.
        if item.urn in kept:
            kept.update(item.dependencies)
    for item in resources:
        if is_foundation_data(item) and has_storage(item):
            yield f"   {describe_foundation_data(item)} is {'kept' if item.urn in kept else 'erased'}"
