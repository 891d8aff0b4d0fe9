"""The Cluster component and its phases. Each phase is a function of the results of the earlier ones."""

import asyncio
import os
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import cached_property
from typing import Any, TypedDict

import pulumi
import pulumiverse_talos as talos

from talos_stacks.clients.rejected_logins import forget_rejections
from talos_stacks.clients.talos import Credentials
from talos_stacks.deployed.pending import PendingChanges
from talos_stacks.deployed.roster import update_roster
from talos_stacks.deployed.state import DeployedState
from talos_stacks.deployed.zones import in_machine_zones
from talos_stacks.internal_variables import CHECK_DELETION, ONLY_STATE
from talos_stacks.lifecycle.address_move.spec import Move
from talos_stacks.lifecycle.node.blank_machines import blank_machines
from talos_stacks.lifecycle.node.task_inputs import health_checks_of
from talos_stacks.machine_identity import Roster
from talos_stacks.machineconfig.provenance.lookup import SourceLookup
from talos_stacks.machineconfig.schematic import Schematic, installed_schematic
from talos_stacks.migration.secrets_source import SecretsSource
from talos_stacks.program_report import ProgramReport, send
from talos_stacks.pulumi_state import Resource, StateIndex, StateResource, tokens
from talos_stacks.pulumi_state.begun_update import FINISHED
from talos_stacks.pulumi_state.host_outage import HostOutage
from talos_stacks.pulumi_state.inputs import reboot_causes
from talos_stacks.topology import KubeadmNode, Node, Topology
from talos_stacks.topology.platform_trust import check_platform_trust, with_deployed_api

from .bring_up import AdminConfigs, BringUpArgs, BringUpParent, register_bring_up
from .changes.change import StackChange
from .changes.ephemeral import check_ephemeral_disk
from .changes.held_nodes import check_replacements
from .changes.irreversible_steps import irreversible_steps
from .changes.pinned_images import effective_installer
from .changes.rebuilds import check_rebuilds
from .cluster_args import ClusterArgs
from .health import when_healthy
from .host_outage import bind_outage, report_outage, require_confirmation, require_silence
from .images import BootImages, BootImagesArgs
from .lost_state import is_rebuilding, reject_leftover_key
from .machine_config import MachineConfigArgs, config_text
from .machine_secrets import MachineSecrets, MachineSecretsArgs, check_importable
from .moving_nodes import MovingNodes, check_invocation
from .nodes import PLATFORMS
from .nodes.base import FoundationNetwork, NodeArgs, OutageArgs, PlatformArgs, PlatformModule, ProvisionedNode
from .nodes.disks import check_disk_sizes, describe_unfilled_disks, growing_volumes, nodes_gaining_disks
from .nodes.erasures import ErasureGuard
from .nodes.held import HeldMachine
from .nodes.imports import ResourceImporter, prepend_hook
from .nodes.machine_plan import MachinePlan
from .nodes.machine_reports import MachineReports
from .nodes.obstacles import ObstacleCheck
from .nodes.reboots import RebootWarnings
from .nodes.replacements import ReplacementGuard, requested_replacements
from .oidc_kubeconfig import oidc_kubeconfig
from .plan import Plan, filled_secrets, validation_error
from .plan import check_changes as check_change_rules
from .plan_notes import PlanNote, log_note
from .providers import talos_provider
from .recovery import Recovery
from .registry import current_program
from .resources.node import LifecycleProvider, removal_config
from .rollout.dependencies import MachineOrder, NodeOrder
from .rollout.direct_route import require_direct_routes
from .rollout.etcd_backup import protect_steps
from .rollout.hooks import Rollout
from .rollout.machine_change import PowerBehavior
from .rollout.migration_order import MigrationOrder
from .sdk_patches import run_blocking
from .secrets_rotation import SecretsRotation
from .state.address_mapping import AddressMapping
from .state.cert_renewal import CertRenewal
from .state.disk_gaps import has_disk_gaps, remove_disk_gaps
from .state.failed_creates import replace_failed_creates
from .state.failed_updates import require_refresh_after_failure
from .state.previous import PreviousState, StateReader, renamed_cluster_error
from .state.protected_machines import keep_unchanged, protected_retiring_nodes
from .state.release import reject_newer_state
from .state.retained_components import retain_components
from .unfinished_update import StoredUpdate, reject_obstacles, with_unfinished_work


class NodeInfo(TypedDict):
    """One node of a cluster. ``image`` is a key of the topology's ``images``; ``installer`` is the installer image."""

    name: str
    role: str
    address: str
    image: str
    installer: str


class Cluster(pulumi.ComponentResource):
    """A Talos Linux Kubernetes cluster: its machines, machine configs, rollouts and credentials.

    The topology alone determines the number and the names of the child resources. The names do not include the
    component's name, so a stack can hold only one cluster.
    """

    endpoint: pulumi.Output[str]
    """The URL of the Kubernetes API. It is known before the cluster exists, so a DNS record can use it."""
    nodes: pulumi.Output[list[NodeInfo]]
    """The nodes in the order of the topology, also known before the cluster exists."""
    talosconfig: pulumi.Output[str]
    """A secret talosconfig with the role os:admin. Its endpoints are the control plane nodes."""
    outputs: Mapping[str, pulumi.Output[Any]]
    """``endpoint``, ``nodes``, ``kubeconfig`` and ``talosconfig`` by name, to export as stack outputs.

    This kubeconfig skips the final health check, so that an unhealthy node does not fail an unrelated update.
    With ``talosAccess`` and ``apiServer.oidc``, there is also ``oidcKubeconfig``, which has no secret.
    """

    def __init__(self, name: str, args: ClusterArgs, opts: pulumi.ResourceOptions | None = None) -> None:
        """Validate the cluster, compare it with the Pulumi state and register all its resources.

        Pulumi passes in the state when the component is registered, so this blocks until the resources in
        ``opts.depends_on`` exist.

        Raises:
            pulumi.RunError: The topology is invalid, or the running cluster cannot make the requested change.
        """
        _reject_second_cluster(name)
        forget_rejections()
        plan = args.validate(opts=opts)
        if os.environ.get(ONLY_STATE):
            self._register(name, plan, None, opts)
            raise state_check_result(run_blocking(self.unplannable_changes()))
        self._register(name, plan, _foundation_network(plan.topology), opts)
        run_blocking(self._run_phases())

    @cached_property
    def kubeconfig(self) -> pulumi.Output[str]:
        """The secret admin kubeconfig. In every update it resolves after the rollout, once all nodes are healthy.

        The update fails if they are not healthy within ``rollout.timeout``.
        """
        return when_healthy(self.outputs["kubeconfig"], self._plan.topology, self._credentials)

    def _register(
        self, name: str, plan: Plan, network: FoundationNetwork | None, opts: pulumi.ResourceOptions | None
    ) -> None:
        """Register the components whose state migrations read the state."""
        state, renewal, addresses = PreviousState(), CertRenewal(), AddressMapping(plan.topology)
        migrations = pulumi.ResourceOptions(
            state_migrations=[state.read_during(renewal.migrate, remove_disk_gaps, addresses.read)]
        )
        super().__init__(tokens.CLUSTER, name, None, pulumi.ResourceOptions.merge(opts, migrations))
        current_program().cluster_name = name
        bring_up_state = StateReader()
        parent = BringUpParent("bring-up", bring_up_state, pulumi.ResourceOptions(parent=self))
        self._plan, self._network = plan, network
        self._readers = StateReaders(parent, state, bring_up_state, renewal, addresses)

    async def _run_phases(self) -> None:
        plan, readers = self._plan, self._readers
        module = PLATFORMS[plan.topology.platform.kind]()
        previous = await read_previous(plan, readers)
        send(ProgramReport(unplannable=_unplannable_changes(plan, previous)))
        if plan.topology.held and not previous.deployed.is_bootstrapped:
            pulumi.log.warn("`hold` has no effect until the cluster is in the state, so this update needs every node")
            plan = replace(plan, topology=plan.topology.ignoring_holds())
        if os.environ.get(CHECK_DELETION):
            plan = replace(plan, topology=with_deployed_api(plan.topology, StateIndex(previous.resources)))
        previous = await with_outage(plan, module, previous)
        if previous.outage.held:
            plan = replace(plan, topology=plan.topology.holding(previous.outage.held))
        previous = replace(previous, deployed=await with_unfinished_work(previous.deployed, plan.topology))
        change = await check_changes(self, in_machine_zones(plan, previous.deployed), module, previous)
        reject_obstacles(previous.deployed, change.replaced)
        await require_silence(change.rebuilt, previous.outage, plan.topology, previous.deployed)
        await require_direct_routes(plan.topology, previous.deployed, change.replacements.rejoining)
        await protect_steps(change.irreversible_steps, plan.topology, previous.deployed)
        shared = await create_shared(self, change, readers.bring_up, self._network)
        moved = await move_nodes(change, shared)
        machines = await create_machines(self, change, shared, moved)
        admin = bring_up(readers.bring_up, change, shared, machines)
        self._set_outputs(shared, admin, finish_update(change, shared, machines.rollout, admin))
        shared.erasures.check_deletions()

    async def unplannable_changes(self) -> list[str]:
        """Wait for the state migrations, and describe what this update does that an update plan cannot hold."""
        return _unplannable_changes(self._plan, await read_previous(self._plan, self._readers))

    def _set_outputs(self, shared: "SharedResources", admin: AdminConfigs, finished: pulumi.Input[Any]) -> None:
        topology, secrets = self._plan.topology, shared.secrets
        self._credentials = secrets.credentials
        self.endpoint = pulumi.Output.from_input(topology.endpoint.url)
        self.nodes = pulumi.Output.from_input(_node_table(self._plan))
        self.talosconfig = admin.talosconfig
        newest = secrets.kubeconfig(admin.kubeconfig) if isinstance(secrets, SecretsRotation) else admin.kubeconfig
        kubeconfig = self._readers.addresses.kubeconfig(newest)
        self.outputs = {
            "endpoint": self.endpoint,
            "nodes": self.nodes,
            "kubeconfig": kubeconfig,
            "talosconfig": self.talosconfig,
        }
        if topology.talos_access and (oidc := topology.api_server.oidc):
            self.outputs = {**self.outputs, "oidcKubeconfig": oidc_kubeconfig(topology, oidc, secrets.bundle)}
        # The commands read it here, because a program need not export it.
        self.register_outputs({"kubeconfig": kubeconfig, FINISHED: finished})


@dataclass(frozen=True)
class StateReaders:
    """The state migrations of ``Cluster`` and ``BringUp``. All have run once the URN of ``bring_up`` resolves."""

    bring_up: BringUpParent
    state: PreviousState
    bring_up_state: StateReader
    renewal: CertRenewal
    addresses: AddressMapping


@dataclass(frozen=True)
class Previous:
    """What the previous update left in the Pulumi state."""

    resources: Sequence[Resource]
    deployed: DeployedState
    machines: Mapping[str, StateResource]
    secrets_to_import: SecretsSource | None
    """The source of the machine secrets, or None once the state has them."""
    has_renewed_certificate: bool
    outage: HostOutage = field(default_factory=HostOutage)
    """What the platform's offline hosts mean for the machines in the state."""


async def read_previous(plan: Plan, readers: StateReaders) -> Previous:
    """Wait until Pulumi has passed in the state."""
    await readers.bring_up.urn.future()
    resources = readers.state.resources
    reject_newer_state(resources)
    state = StateIndex(resources)
    deployed = DeployedState.of(StateIndex(readers.bring_up_state.resources), state).with_import_of(plan.topology)
    # After a rename, the cluster has no state. The applied configurations do, and they depend on the secrets.
    source = None if readers.state.has_secrets or deployed.nodes else plan.secrets_source
    return Previous(resources, deployed, state.machines, source, readers.renewal.has_renewed)


def _unplannable_changes(plan: Plan, previous: Previous) -> list[str]:
    changes = {
        "renews a client certificate": previous.has_renewed_certificate,
        "removes a detached disk from the state": has_disk_gaps(previous.resources),
        # A plan records the import ID, which is a path of the process that made the plan.
        "imports the machine secrets": previous.secrets_to_import is not None,
        # A preview shows the current secrets, and the update passes new ones to every node.
        "rotates secrets": bool(PendingChanges(plan.topology, previous.deployed).rotations),
    }
    return [description for description, is_due in changes.items() if is_due]


async def with_outage(plan: Plan, module: PlatformModule, previous: Previous) -> Previous:
    """Ask the platform for offline hosts. Raises ``pulumi.RunError`` if the update needs one of them."""
    topology, resources = plan.topology, previous.resources
    is_destroy = bool(os.environ.get(CHECK_DELETION))
    replaced = requested_replacements(resources, set(module.replaced_nodes(topology, resources)))
    if any(check_platform_trust(topology, resources, os.environ)):
        return previous  # The credential must not go to that server. `check_changes` reports it.
    args = OutageArgs(topology, plan.config, resources, replaced, is_destroy, deployed=previous.deployed)
    outage, errors = await module.find_outage(args)
    if errors:
        raise validation_error(errors)
    report_outage(outage)
    if not is_destroy:
        bind_outage(outage)
        require_confirmation(outage, topology, resources, replaced)
    return replace(previous, outage=outage)


@dataclass(frozen=True)
class CheckedChange:
    """A plan that the deployed cluster can take."""

    plan: Plan
    module: PlatformModule
    previous: Previous
    recovery: Recovery | None
    unprotected: Sequence[Node]
    """The retiring nodes whose machines only lose their protection in this update."""
    replacements: ReplacementGuard
    irreversible_steps: Sequence[str]
    moves: Sequence[Move] = ()

    @cached_property
    def roster(self) -> Roster:
        """What the machines must report before this update changes them."""
        return update_roster(self.plan, self.previous.deployed)

    @property
    def schematic_ids(self) -> dict[str, str]:
        """The ID of the schematic to install, by node name."""
        topology = self.plan.topology
        return {node.name: installed_schematic(topology.image_of(node)) for node in topology.nodes}

    @property
    def replaced(self) -> frozenset[str]:
        """The nodes that join again: on request, or because they were reset or have lost their VM."""
        deployed = self.previous.deployed
        lost = deployed.memberships - self.previous.machines.keys() if self.module.creates_machines else set()
        names = {*self.replacements.rejoining, *deployed.reset_nodes, *deployed.replaced_nodes}
        nodes = [node for node in self.plan.topology.nodes if not node.hold]
        return frozenset(
            node.name for node in nodes if node.name in names or (node.name in lost and not node.is_imported)
        )

    @property
    def rebuilt(self) -> frozenset[str]:
        """The nodes whose machines are gone: given up, deleted on the platform, or by an unfinished replacement."""
        return _rebuilt_nodes(self.plan.topology, self.module, self.previous)

    @property
    def dropped_machines(self) -> set[str]:
        """The nodes that are no longer in the stack, and whose machines Pulumi deletes once the program has ended."""
        return self.previous.machines.keys() - {node.name for node in self.plan.topology.nodes}

    @property
    def leaving(self) -> list[Node | KubeadmNode]:
        """The control planes that retire at the end of this update, and the remaining kubeadm control planes."""
        topology, deployed = self.plan.topology, self.previous.deployed
        retiring = [node for node in topology.retiring if node.is_controlplane and node.name in deployed.memberships]
        kubeadm_nodes = topology.migration.control_planes if topology.migration else ()
        return [*retiring, *(node for node in kubeadm_nodes if node.name not in deployed.removed_kubeadm_nodes)]


async def check_changes(cluster: Cluster, plan: Plan, module: PlatformModule, previous: Previous) -> CheckedChange:
    """Raise ``pulumi.RunError`` before anything is changed if the running cluster cannot make the requested change."""
    topology, resources, deployed = plan.topology, previous.resources, previous.deployed
    if previous.has_renewed_certificate:
        pulumi.log.info("renewing a client certificate in the state: less than a third of its lifetime is left")
    if module.creates_machines and deployed.nodes and not resources:
        # A component that is not named after its cluster has an old name that only the user knows.
        old_name = deployed.cluster_name if deployed.cluster_name != topology.name else "OLD_NAME"
        raise renamed_cluster_error(str(await cluster.urn.future()), old_name)
    require_refresh_after_failure(resources, previous.outage)
    if deployed.kubeconfig:
        reject_leftover_key(plan.config)
    platform_errors = [
        *check_platform_trust(topology, resources, os.environ),
        *check_disk_sizes(module, topology, resources),
        *module.check_changes(topology, resources),
    ]
    stack_change = StackChange(
        deployed,
        plan,
        module,
        plan.secrets_source,
        offline_hosts=previous.outage.held,
        rebuild_obstacles=previous.outage.rebuild_obstacles,
    )
    guard = ReplacementGuard(resources, set(module.replaced_nodes(topology, resources)))
    platform_errors += check_ephemeral_disk(stack_change, guard.rejoining)
    rebuilt = _rebuilt_nodes(topology, module, previous)
    platform_errors += check_rebuilds(stack_change, {*guard.rejoining, *deployed.reset_nodes}, rebuilt)
    check_change_rules(stack_change, [*platform_errors, *check_replacements(stack_change, guard.rejoining)])
    source = previous.secrets_to_import
    if source and not deployed.is_bootstrapped and (errors := check_importable(source)):
        raise validation_error(errors)
    recovery = Recovery.from_topology(topology, plan.config)
    if recovery and not deployed.is_bootstrapped:
        await recovery.check(plan.secrets_source)
    # A protection that comes from the user's own options stays, and so blocks the retirement.
    unprotected = [] if cluster._protect else protected_retiring_nodes(topology, resources)
    check_invocation(stack_change.pending.moves, guard.rejoining)
    steps = irreversible_steps(stack_change, guard.rejoining)
    return CheckedChange(plan, module, previous, recovery, unprotected, guard, steps, stack_change.pending.moves)


def _rebuilt_nodes(topology: Topology, module: PlatformModule, previous: Previous) -> frozenset[str]:
    deployed = previous.deployed
    unfinished = deployed.nodes.keys() - deployed.configured
    rebuilt = set()
    for node in topology.nodes:
        if node.hold or node.name not in deployed.memberships:
            continue
        has_lost_vm = module.creates_machines and node.name not in previous.machines and not node.is_imported
        if has_lost_vm or node.name in unfinished or node.name in previous.outage.given_up:
            rebuilt.add(node.name)
    return frozenset(rebuilt)


@dataclass(frozen=True)
class SharedResources:
    """The resources that all nodes share, and the guards of the platform's machines."""

    talos_provider: talos.Provider
    secrets: MachineSecrets | SecretsRotation
    lifecycle_provider: LifecycleProvider
    images: BootImages
    platform: pulumi.ComponentResource
    importer: ResourceImporter
    replacements: ReplacementGuard
    obstacles: ObstacleCheck
    erasures: ErasureGuard
    roster: Roster
    configs: Mapping[str, pulumi.Output[str]]
    """The desired machine config of each node that is not held."""
    update: StoredUpdate

    @cached_property
    def credentials(self) -> pulumi.Output[Credentials]:
        """The os:admin credentials, for the machines of this stack only."""
        return _for_roster(self.secrets, self.roster)


def _for_roster(secrets: MachineSecrets | SecretsRotation, roster: Roster) -> pulumi.Output[Credentials]:
    expected = roster.for_updates()
    return secrets.credentials.apply(lambda credentials: replace(credentials, roster=expected))


async def create_shared(
    cluster: Cluster, change: CheckedChange, bring_up_parent: BringUpParent, network: FoundationNetwork | None
) -> SharedResources:
    """Register the providers, the secrets, the boot images and the platform, in the order in which they are needed."""
    plan, topology, module, previous = change.plan, change.plan.topology, change.module, change.previous
    provider = talos_provider("talos", topology.image_factory, cluster)
    with_talos = pulumi.ResourceOptions(parent=cluster, provider=provider)
    secrets_args = MachineSecretsArgs.with_source(topology, previous.secrets_to_import)
    initial = MachineSecrets("machine-secrets", replace(secrets_args, registers_outputs=False), with_talos)
    # The parent of a rotation is BringUp, so that its state migration reads the counters.
    below_bring_up = pulumi.ResourceOptions(parent=bring_up_parent)
    secrets: MachineSecrets | SecretsRotation = initial
    if topology.secrets.rotations:
        secrets = SecretsRotation(
            topology,
            initial,
            previous.deployed,
            below_bring_up,
            is_rebuilding=is_rebuilding(plan.config),
            roster=change.roster,
            gone=change.rebuilt,
        )
    # Registered early, so that its plugin starts while the rest is registered.
    lifecycle = LifecycleProvider(
        "machines",
        secrets.credentials,
        pulumi.ResourceOptions(parent=cluster),
        with_kubeadm_access=topology.migration is not None,
        cloud=module.cloud(topology, plan.config),
        health_checks=health_checks_of(topology),
        removal=removal_config(topology, StateIndex(previous.resources), change.replaced),
    )
    configs = {node.name: _config_of(node, plan, secrets) for node in topology.nodes if not node.hold}
    update = StoredUpdate(previous.deployed, topology, _growing_volumes(change))
    await update.begin(initial, configs)
    state, retiring = previous.resources, change.unprotected
    schematics = {**plan.schematics, **{node.name: Schematic.of(topology.image_of(node)) for node in retiring}}
    images = BootImages("boot-images", BootImagesArgs(schematics.values(), topology.image_factory), with_talos)
    await images.wait_until_registered()  # on bare metal, and for an upgrade, no resource depends on a schematic
    importer = ResourceImporter(state)
    failed_creates = replace_failed_creates(state, [node.name for node in retiring])
    guard = change.replacements
    erasures = ErasureGuard(state)
    platform = module.Platform(
        topology.platform.kind,
        PlatformArgs(
            topology.model_copy(update={"nodes": (*topology.nodes, *retiring)}) if retiring else topology,
            {name: schematic.id for name, schematic in schematics.items()},
            images.registered,
            plan.config,
            state,
            network,
            replaced=guard.requested,
            moving={*(move.node.name for move in change.moves), *previous.deployed.ahead.addresses},
            outage=previous.outage,
        ),
        pulumi.ResourceOptions(parent=cluster, transformations=[guard.transform, failed_creates, erasures.transform]),
    )
    credentials = _for_roster(secrets, change.roster)
    await module.identify(platform, MachineReports(topology, previous.machines, previous.deployed, credentials))
    obstacles = ObstacleCheck(module, platform)
    # Stop if the platform would keep a machine whose node this update resets. A command can ask about all.
    if os.environ.get(CHECK_DELETION):
        send(ProgramReport(deletion_obstacles=await obstacles.to_deletion(previous.machines)))
        raise pulumi.RunError("stopped after the deletion check")
    broken = {name for name, machine in previous.machines.items() if machine.creation_error}
    obstacles.rejections.raise_for(await obstacles.to_deletion(change.dropped_machines | broken | guard.requested))
    return SharedResources(
        provider,
        secrets,
        lifecycle,
        images,
        platform,
        importer,
        guard,
        obstacles,
        erasures,
        change.roster,
        configs,
        update,
    )


async def move_nodes(change: CheckedChange, shared: SharedResources) -> Mapping[str, ProvisionedNode]:
    """Give nodes their new addresses, and return their machines. A preview leaves those to `create_machines`."""
    if not change.moves or pulumi.runtime.is_dry_run():
        return {}
    topology = change.plan.topology

    def provision(node: Node, hooks: pulumi.ResourceHookBinding) -> ProvisionedNode:
        args = replace(_node_args(node, topology, shared, hooks), is_moving=True)
        return change.module.provision(node.name, args, pulumi.ResourceOptions(parent=shared.platform))

    configs = {node.name: _config_of(node, change.plan, shared.secrets) for node in topology.held}
    configs |= shared.configs
    moving = MovingNodes(topology, change.previous.deployed, provision, _power_behavior(change.module, shared))
    gaining_disks = nodes_gaining_disks(change.module, topology, change.previous.resources)
    return await moving.run(change.moves, configs, shared.credentials, change.replaced, gaining_disks)


@dataclass(frozen=True)
class Machines:
    """The machine and the machine config of each node, and the rollout that decides when they may change."""

    provisioned: Mapping[str, ProvisionedNode]
    configs: Mapping[str, pulumi.Output[str]]
    rollout: Rollout
    order: NodeOrder | MigrationOrder
    retained: Sequence[pulumi.Resource]
    """The empty components that nodes from earlier releases keep."""


async def create_machines(
    cluster: Cluster, change: CheckedChange, shared: SharedResources, moved: Mapping[str, ProvisionedNode] | None = None
) -> Machines:
    """Register each node's machine behind the rollout's gates, and generate its machine config."""
    plan, topology, module, previous = change.plan, change.plan.topology, change.module, change.previous
    deployed, rollout = previous.deployed, _create_rollout(change, shared)
    if rollout.growing and pulumi.runtime.is_dry_run():
        send(ProgramReport(growing=list(rollout.growing)))
        log_note(PlanNote(f"a larger disk needs a reboot of {', '.join(rollout.growing)}"))
    for line in describe_unfilled_disks(module, topology, previous.resources, deployed):
        pulumi.log.warn(line)
    reboots = RebootWarnings(topology, module.reboots)
    gates = prepend_hook(shared.obstacles.hook, prepend_hook(reboots.hook, rollout.machine_gates))
    machine_plan = MachinePlan(module, shared.platform, topology, previous.resources, shared.replacements.requested)
    await machine_plan.report_known()
    gates = machine_plan.watch(gates)
    migration = MigrationOrder(topology, topology.migration) if topology.migration else None
    node_order = NodeOrder(plan, rollout, deployed, change.replaced, change.rebuilt)
    if not migration:
        send(node_order.rebuilds.report())
    existing = deployed.nodes if module.reboots else ()
    machine_order = MachineOrder(topology, rollout, existing, None if migration else node_order)
    blank = blank_machines(topology, deployed.configured)
    for node in change.unprotected:
        _unprotect(node, change, shared)
    retained = retain_components(previous.resources, topology, cluster=cluster, platform=shared.platform)
    machines = {node.name: _held_machine(node, change, shared) for node in topology.held}
    configs = {name: pulumi.Output.secret(deployed.nodes[name].text) for name in machines}
    old_addresses = {move.node.name: move.old_address for move in change.moves} | dict(deployed.ahead.addresses)
    for node in (node for node in topology.nodes if not node.hold):
        name, is_member = node.name, node.name in deployed.memberships
        args = replace(
            _node_args(node, topology, shared, gates),
            protected=node.is_controlplane and name not in blank and not is_member,
            kubeadm_removals=migration.machine_dependencies(node) if migration else (),
            blank_machine=previous.machines.get(name) if name in blank else None,
            is_moving=name in old_addresses,
        )
        options = pulumi.ResourceOptions(parent=shared.platform, depends_on=machine_order.machine_dependencies(node))
        machine = (moved or {}).get(name) or module.provision(name, args, options)
        has_no_vm = bool(machine.resources) and name not in previous.machines and not node.is_imported
        machines[name] = replace(
            machine, succeeds_lost_machine=has_no_vm and is_member, moved_from=old_addresses.get(name, "")
        )
        configs[name] = shared.configs[name]
        await _yield_in_preview()
    resources = [resource for machine in machines.values() for resource in machine.resources]
    shared.importer.fail_preview_on_changes(resources)
    shared.replacements.rejections.fail_preview(resources)
    shared.obstacles.rejections.fail_preview(resources)
    reboots.warn_after_preview(resources)
    return Machines(machines, configs, rollout, migration or node_order, retained)


def bring_up(parent: BringUpParent, change: CheckedChange, shared: SharedResources, machines: Machines) -> AdminConfigs:
    """Register the resources that upgrade and configure the machines, bootstrap etcd and sync the manifests."""
    plan, previous, secrets = change.plan, change.previous, shared.secrets
    components = (component for machine in machines.provisioned.values() for component in machine.dependencies)
    args = BringUpArgs(
        plan,
        secrets.client_configuration,
        shared.credentials,
        secrets.bundle.apply(lambda bundle: bundle.os),
        machines=machines.provisioned,
        configurations=machines.configs,
        schematics=change.schematic_ids,
        leaving=change.leaving,
        order=machines.order,
        rollout=machines.rollout,
        causes=SourceLookup(plan, pulumi.get_stack(), current_program().origins),
        recovery=change.recovery,
        provider=shared.talos_provider,
        lifecycle_provider=shared.lifecycle_provider,
        protected_components=[shared.images, shared.platform, *components, *machines.retained],
        secrets={**change.module.kubernetes_secrets(shared.platform), **filled_secrets(plan)},
        irreversible_steps=change.irreversible_steps,
        roster=change.roster,
    )
    return register_bring_up(parent, previous.deployed, args)


def finish_update(
    change: CheckedChange, shared: SharedResources, rollout: Rollout, admin: AdminConfigs
) -> pulumi.Input[Any]:
    """Check the nodes once all have taken their steps. Return the output that says that the update has finished."""
    if pulumi.runtime.is_dry_run():
        return pulumi.UNKNOWN

    async def finish() -> Mapping[str, Any] | None:
        if change.previous.deployed.is_bootstrapped:
            await rollout.remove_leftover_cordons(is_early=True)
            await rollout.workload.warn_about_unchecked_systems()
        has_failed = not await admin.kubeconfig.future()  # only with --continue-on-error
        finished = await shared.update.finish(
            shared.credentials, rollout.remove_leftover_cordons, has_failed=has_failed
        )
        await rollout.report_faults()
        await rollout.workload.finish()
        # The rollout may have taken hours, and this is the last moment before Pulumi deletes these machines.
        shared.obstacles.rejections.raise_for(await shared.obstacles.to_deletion(change.dropped_machines))
        return finished

    return pulumi.Output.from_input(finish())


def _create_rollout(change: CheckedChange, shared: SharedResources) -> Rollout:
    module, credentials, deployed = change.module, shared.credentials, change.previous.deployed
    power = _power_behavior(module, shared)
    topology, causes = change.plan.topology, SourceLookup(change.plan, pulumi.get_stack(), current_program().origins)
    return Rollout(
        topology,
        change.schematic_ids,
        credentials,
        change.leaving,
        deployed,
        power=power,
        causes=causes,
        replaced=change.replaced,
        growing=_growing_volumes(change),
    )


def _growing_volumes(change: CheckedChange) -> dict[str, dict[str, int]]:
    """A move and a replacement boot the node anyway, and a kubeadm migration has its own order."""
    topology, previous = change.plan.topology, change.previous
    if topology.migration:
        return {}
    growing = growing_volumes(change.module, topology, previous.resources, previous.deployed)
    booting = {*change.replaced, *(move.node.name for move in change.moves)}
    return {name: volumes for name, volumes in growing.items() if name not in booting}


def _power_behavior(module: PlatformModule, shared: SharedResources) -> PowerBehavior:
    return PowerBehavior(
        lambda update: bool(reboot_causes(update.old_inputs, update.new_inputs, module.reboots, update.old_outputs)),
        module.starts_stopped_machines,
        shared.obstacles.is_running,
        shared.obstacles.check_update,
        rewires=module.rewires,
        is_unnoticed=module.is_unnoticed,
        confirm_update=shared.obstacles.confirm_update,
        is_kept_running=shared.obstacles.is_kept_running,
    )


def _config_of(node: Node, plan: Plan, secrets: MachineSecrets | SecretsRotation) -> pulumi.Output[str]:
    return config_text(MachineConfigArgs(plan.topology, node, secrets.bundle, plan.filled_patches(node)))


def _node_args(node: Node, topology: Topology, shared: SharedResources, hooks: pulumi.ResourceHookBinding) -> NodeArgs:
    providers = (shared.talos_provider, shared.lifecycle_provider)
    return NodeArgs(topology, node, shared.platform, False, hooks, shared.importer, providers)


def _unprotect(node: Node, change: CheckedChange, shared: SharedResources) -> None:
    """Register a retiring node's machine once more, which is the only way to lift its protection."""
    pulumi.log.warn(
        f"{node.name}: its VM is protected in the state, so this update only lifts the protection; run `up` once"
        " more to delete the VM"
    )
    _unchanged_machine(node, change, shared)


def _held_machine(node: Node, change: CheckedChange, shared: SharedResources) -> ProvisionedNode:
    held = HeldMachine(node.name, change.previous.resources)
    machine = _unchanged_machine(node, change, shared, held.transform)
    held.require_all()
    return machine


def _unchanged_machine(
    node: Node, change: CheckedChange, shared: SharedResources, *checks: pulumi.ResourceTransformation
) -> ProvisionedNode:
    args = _node_args(node, change.plan.topology, shared, pulumi.ResourceHookBinding())
    options = pulumi.ResourceOptions(parent=shared.platform, transformations=[*checks, keep_unchanged])
    return change.module.provision(node.name, args, options)


def _node_table(plan: Plan) -> list[NodeInfo]:
    return [
        NodeInfo(
            name=node.name,
            role=node.role,
            address=str(node.address),
            image=node.image,
            installer=effective_installer(plan, node),
        )
        for node in plan.topology.nodes
    ]


def state_check_result(changes: Sequence[str]) -> pulumi.RunError:
    """Report a state check, and return its error. Only a failed program keeps Pulumi from deleting the resources."""
    send(ProgramReport(unplannable=changes))
    return pulumi.RunError("stopped after the state check" if changes else "no state migration is due")


def _reject_second_cluster(name: str) -> None:
    if first := current_program().cluster_name:
        raise pulumi.RunError(
            f'cannot add Cluster "{name}": this stack already has Cluster "{first}", and a stack can hold only one;'
            " create a separate stack for each cluster"
        )


def _foundation_network(topology: Topology) -> FoundationNetwork | None:
    if not topology.platform.foundation_stack:
        return None
    from .foundation import find_network  # imports the large Scaleway SDK

    return run_blocking(find_network(topology))


async def _yield_in_preview() -> None:
    """In a preview, let Pulumi start on the registered resources and their plugins while the rest is registered.

    An update gives up this second of time. The SDK fails fast on a failed output only if no registration has started
    when the program returns. Otherwise it first waits for every pending call.
    """
    if pulumi.runtime.is_dry_run():
        await asyncio.sleep(0)
