"""The Cluster component, which creates all other components and connects them."""

import asyncio
import json
import os
from collections.abc import Mapping, Sequence
from dataclasses import replace
from functools import cached_property
from typing import Any, TypedDict

import pulumi

from talos_stacks.deprecated.signatures import legacy_signature
from talos_stacks.lifecycle.node.blank_machines import blank_machines
from talos_stacks.machineconfig.provenance.lookup import SourceLookup
from talos_stacks.machineconfig.schematic import Schematic, installed_schematic
from talos_stacks.migration.secrets_source import SecretsSource
from talos_stacks.pulumi_state import machines_by_node
from talos_stacks.topology import KubeadmNode, Node, Topology
from talos_stacks.topology.platform_trust import check_platform_trust
from talos_stacks.topology.state_check import CHECK_DELETION, DELETION_PREFIX, ONLY_STATE, RESULT_PREFIX

from .bring_up import BringUp, BringUpArgs
from .changes.change import StackChange
from .changes.pinned_images import effective_installer
from .cluster_args import ClusterArgs
from .health import when_healthy
from .images import BootImages, BootImagesArgs
from .machine_config import MachineConfigArgs, config_text
from .machine_secrets import MachineSecrets, MachineSecretsArgs, check_importable
from .nodes import PLATFORMS
from .nodes.base import FoundationNetwork, NodeArgs, PlatformArgs, ProvisionedNode
from .nodes.disks import check_disk_sizes
from .nodes.imports import ResourceImporter, prepend_hook
from .nodes.obstacles import ObstacleCheck
from .nodes.reboots import RebootWarnings, reboot_causes
from .nodes.replacements import ReplacementGuard
from .oidc_kubeconfig import oidc_kubeconfig
from .plan import Plan, check_changes, filled_secrets, validation_error
from .providers import talos_provider
from .recovery import Recovery
from .registry import current_program
from .resources.node import LifecycleProvider
from .rollout.dependencies import MachineOrder
from .rollout.hooks import Rollout
from .rollout.machine_change import PowerBehavior
from .rollout.migration_order import MigrationOrder
from .sdk_patches import run_blocking
from .secrets_rotation import SecretsRotation, is_rotation_due
from .state.address_mapping import AddressMapping
from .state.cert_renewal import CertRenewal
from .state.deployed import DeployedState
from .state.failed_creates import replace_failed_creates
from .state.failed_updates import require_refresh_after_failure
from .state.previous import PreviousState, renamed_cluster_error
from .state.protected_machines import keep_unchanged, protected_retiring_nodes
from .state.retained_components import retain_components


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

    def _init_from_plan(self, plan: Plan, ground: FoundationNetwork | None) -> None:
        self._register(plan.topology.name, plan, ground, None)

    @legacy_signature(_init_from_plan)
    def __init__(self, name: str, args: ClusterArgs, opts: pulumi.ResourceOptions | None = None) -> None:
        """Validate the cluster, compare it with the Pulumi state and register all its resources.

        Pulumi passes in the state when the component is registered, so this blocks until the resources in
        ``opts.depends_on`` exist.

        Raises:
            pulumi.RunError: The topology is invalid, or the running cluster cannot make the requested change.
        """
        _reject_second_cluster(name)
        plan = args.validate(opts=opts)
        if os.environ.get(ONLY_STATE):
            self._register(name, plan, None, opts)
            raise state_check_result(run_blocking(self.unplannable_changes()))
        self._register(name, plan, _foundation_network(plan.topology), opts)
        run_blocking(self._create_children())

    @cached_property
    def kubeconfig(self) -> pulumi.Output[str]:
        """The secret admin kubeconfig. In every update it resolves after the rollout, once all nodes are healthy.

        The update fails if they are not healthy within ``rollout.timeout``.
        """
        return when_healthy(self.outputs["kubeconfig"], self._plan.topology, self._secrets.credentials)

    def _register(
        self, name: str, plan: Plan, network: FoundationNetwork | None, opts: pulumi.ResourceOptions | None
    ) -> None:
        """Register the components whose state migrations read the state."""
        self._previous, self._renewal, self._addresses = (
            PreviousState(),
            CertRenewal(),
            AddressMapping(plan.topology),
        )
        migrations = pulumi.ResourceOptions(
            state_migrations=[self._previous.read_during(self._renewal.migrate, self._addresses.read)]
        )
        super().__init__("talos-stacks:index:Cluster", name, None, pulumi.ResourceOptions.merge(opts, migrations))
        current_program().cluster_name = name
        self._plan, self._network = plan, network
        self._schematic_ids = {
            node.name: installed_schematic(plan.topology.image_of(node)) for node in plan.topology.nodes
        }
        self._platform_module = PLATFORMS[self._plan.topology.platform.kind]()
        self._record = DeployedState()
        self._bring_up = BringUp("bring-up", self._record, pulumi.ResourceOptions(parent=self))

    async def bring_up(self) -> None:
        """Register the resources after the deprecated ``Cluster(plan, ground)``, whose ``nodes`` is a plain list."""
        if "outputs" not in vars(self):
            await self._create_children()
            vars(self).update(nodes=self._node_table(), kubeconfig=self.outputs["kubeconfig"])

    async def unplannable_changes(self) -> list[str]:
        """Wait for the state migrations, and describe what this update does that an update plan cannot hold."""
        await self._bring_up.urn.future()
        changes = {
            "renews a client certificate": self._renewal.has_renewed,
            # A plan records the import ID, which is a path of the process that made the plan.
            "imports the machine secrets": self._secrets_to_import is not None,
            # A preview shows the current secrets, and the update passes new ones to every node.
            "rotates secrets": is_rotation_due(self._plan.topology, self._record),
        }
        return [description for description, is_due in changes.items() if is_due]

    @property
    def _secrets_to_import(self) -> SecretsSource | None:
        """The source of the machine secrets, or None once the state has them.

        After a rename, this component has no state. The applied configurations do, and they depend on the secrets.
        """
        return None if self._previous.has_secrets or self._record.nodes else self._plan.secrets_source

    async def _create_children(self) -> None:
        """Compare the topology with the state, then register the shared resources, the machines and the rollout.

        Raises ``pulumi.RunError`` before anything is changed if the running cluster cannot make the requested change.
        """
        await self._bring_up.urn.future()
        if self._renewal.has_renewed:
            pulumi.log.info("renewing a client certificate in the state: less than a third of its lifetime is left")
        if self._platform_module.creates_machines and self._record.nodes and not self._previous.resources:
            # A component that is not named after its cluster has an old name that only the user knows.
            is_renamed = self._record.cluster_name != self._plan.topology.name
            raise renamed_cluster_error(
                str(await self.urn.future()), self._record.cluster_name if is_renamed else "OLD_NAME"
            )
        require_refresh_after_failure(self._previous.resources)
        self._machines = machines_by_node(self._previous.resources)
        self._record.machines = set(self._machines)
        self._record.protected_machines = {name for name, machine in self._machines.items() if machine.get("protect")}
        check_changes(
            StackChange(self._record, self._plan, self._platform_module, self._plan.secrets_source),
            [
                *check_platform_trust(self._plan.topology, self._previous.resources, os.environ),
                *check_disk_sizes(self._platform_module, self._plan.topology, self._previous.resources),
                *self._platform_module.check_changes(self._plan.topology, self._previous.resources),
            ],
        )
        source = self._secrets_to_import
        if source and not self._record.is_bootstrapped and (errors := check_importable(source)):
            raise validation_error(errors)
        recovery = Recovery.from_topology(self._plan.topology, self._plan.config)
        if recovery and not self._record.is_bootstrapped:
            await recovery.check()
        # A protection that comes from the user's own options stays, and so blocks the retirement.
        protected = [] if self._protect else protected_retiring_nodes(self._plan.topology, self._previous.resources)
        self._create_shared_resources()
        self._create_platform(protected)
        await self._check_deletions()
        self._create_rollout()
        for node in protected:
            self._unprotect(node)
        retained = retain_components(
            self._previous.resources, self._plan.topology, cluster=self, platform=self._platform
        )
        move = self._plan.topology.move
        self._migration = MigrationOrder(self._plan.topology, move) if move else None
        machines, configurations = {}, {}
        for node in self._plan.topology.nodes:
            machines[node.name] = self._provision(node)
            configurations[node.name] = self._machine_config(node)
            await _yield_in_preview()
        machine_resources = [resource for machine in machines.values() for resource in machine.resources]
        self._adoption.fail_preview_on_changes(machine_resources)
        self._guard.rejections.fail_preview(machine_resources)
        self._obstacles.rejections.fail_preview(machine_resources)
        self._reboots.warn_after_preview(machine_resources)
        self._bring_up.run(
            BringUpArgs(
                self._plan,
                self._secrets.client_configuration,
                self._secrets.credentials,
                self._secrets.bundle.apply(lambda bundle: bundle.os),
                machines=machines,
                configurations=configurations,
                schematics=self._schematic_ids,
                leaving=self._leaving,
                takeover=self._migration,
                rollout=self._rollout,
                causes=SourceLookup(self._plan, pulumi.get_stack()),
                recovery=recovery,
                provider=self._talos_provider,
                own_provider=self._lifecycle_provider,
                everything=[
                    self._images,
                    self._platform,
                    *(component for machine in machines.values() for component in machine.dependencies),
                    *retained,
                ],
                secrets={**self._platform_module.kubernetes_secrets(self._platform), **filled_secrets(self._plan)},
            )
        )
        if not pulumi.runtime.is_dry_run():
            _: pulumi.Output[None] = pulumi.Output.from_input(self._finish_rollout())  # Pulumi awaits outputs
        self._set_outputs()

    async def _finish_rollout(self) -> None:
        await self._bring_up.kubeconfig.future()
        if self._machines and self._record.is_bootstrapped:
            await self._rollout.remove_leftover_cordons()
        await self._rollout.report_faults()

    def _set_outputs(self) -> None:
        self.endpoint = pulumi.Output.from_input(self._plan.topology.endpoint.url)
        self.nodes = pulumi.Output.from_input(self._node_table())
        self.talosconfig = self._bring_up.talosconfig
        original = self._bring_up.kubeconfig
        kubeconfig = self._addresses.kubeconfig(self._rotation.kubeconfig(original) if self._rotation else original)
        self.outputs = {
            "endpoint": self.endpoint,
            "nodes": self.nodes,
            "kubeconfig": kubeconfig,
            "talosconfig": self.talosconfig,
        }
        topology = self._plan.topology
        if topology.talos_access and (oidc := topology.api_server.oidc):
            self.outputs = {**self.outputs, "oidcKubeconfig": oidc_kubeconfig(topology, oidc, self._secrets.bundle)}
        # The commands read it here, because a program need not export it.
        self.register_outputs({"kubeconfig": kubeconfig})

    def _create_shared_resources(self) -> None:
        """Register the resources that all nodes share, in the order in which they are needed."""
        plan, topology = self._plan, self._plan.topology
        child = pulumi.ResourceOptions(parent=self)
        self._talos_provider = talos_provider("talos", topology.image_factory, self)
        with_talos = pulumi.ResourceOptions(parent=self, provider=self._talos_provider)
        secrets_args = MachineSecretsArgs.with_source(topology, self._secrets_to_import)
        initial_secrets = MachineSecrets("machine-secrets", secrets_args, with_talos)
        self._rotation = self._create_rotation(initial_secrets) if topology.secrets.rotations else None
        self._secrets = self._rotation or initial_secrets
        # Registered early, so that its plugin starts while the rest is registered.
        self._lifecycle_provider = LifecycleProvider(
            "machines",
            self._secrets.credentials,
            child,
            with_kubeadm_access=topology.move is not None,
            cloud=self._platform_module.cloud(topology, plan.config),
        )

    def _create_rollout(self) -> None:
        """Set up the gates and the order of the nodes' changes."""
        topology, module = self._plan.topology, self._platform_module
        power = PowerBehavior(
            lambda update: bool(
                reboot_causes(update.old_inputs, update.new_inputs, module.reboots, update.old_outputs)
            ),
            module.starts_stopped_machines,
            self._obstacles.is_running,
            self._obstacles.check_update,
        )
        self._rollout = Rollout(
            topology, self._schematic_ids, self._secrets.credentials, self._leaving, self._record, power=power
        )
        self._reboots = RebootWarnings(topology, module.reboots)
        gates = prepend_hook(self._reboots.hook, self._rollout.machine_gates)
        self._machine_gates = prepend_hook(self._obstacles.hook, gates)
        self._machine_order = MachineOrder(topology, self._rollout, self._record.nodes if module.reboots else ())
        self._blank_machines = blank_machines(topology, self._record.configured)

    def _create_platform(self, retiring: Sequence[Node]) -> None:
        """Register the boot images and the platform's shared resources, also for these retiring nodes."""
        plan, topology = self._plan, self._plan.topology
        schematics = {**plan.schematics, **{node.name: Schematic.of(topology.image_of(node)) for node in retiring}}
        with_talos = pulumi.ResourceOptions(parent=self, provider=self._talos_provider)
        self._images = BootImages(
            "boot-images", BootImagesArgs(schematics.values(), topology.image_factory), with_talos
        )
        self._adoption = ResourceImporter(self._previous.resources)
        failed_creates = replace_failed_creates(self._previous.resources, [node.name for node in retiring])
        state = self._previous.resources
        self._guard = ReplacementGuard(state, set(self._platform_module.replaced_nodes(topology, state)))
        self._platform = self._platform_module.Platform(
            topology.platform.kind,
            PlatformArgs(
                topology.model_copy(update={"nodes": (*topology.nodes, *retiring)}) if retiring else topology,
                {name: schematic.id for name, schematic in schematics.items()},
                self._images.registered,
                plan.config,
                self._previous.resources,
                self._network,
            ),
            pulumi.ResourceOptions(parent=self, transformations=[self._guard.transform, failed_creates]),
        )
        self._obstacles = ObstacleCheck(self._platform_module, self._platform)

    async def _check_deletions(self) -> None:
        """Stop if the platform would keep a machine whose node this update resets. A command can ask about all."""
        if os.environ.get(CHECK_DELETION):
            raise pulumi.RunError(DELETION_PREFIX + json.dumps(await self._obstacles.to_deletion(self._machines)))
        retiring = self._machines.keys() & {node.name for node in self._plan.topology.retiring}
        self._obstacles.rejections.raise_for(await self._obstacles.to_deletion(retiring | self._guard.requested))

    def _create_rotation(self, initial_secrets: MachineSecrets) -> SecretsRotation:
        """Return the rotated secrets. Their parent is ``BringUp``, so that its state migration reads them."""
        options = pulumi.ResourceOptions(parent=self._bring_up)
        return SecretsRotation(self._plan.topology, initial_secrets, self._record, options)

    @property
    def _leaving(self) -> list[Node | KubeadmNode]:
        """The control planes that retire at the end of this update, and the remaining kubeadm control planes."""
        topology, record = self._plan.topology, self._record
        retiring = [node for node in topology.retiring if node.is_controlplane and node.name in record.memberships]
        kubeadm_nodes = topology.move.control_planes if topology.move else ()
        return [*retiring, *(node for node in kubeadm_nodes if node.name not in record.removed_kubeadm_nodes)]

    def _provision(self, node: Node) -> ProvisionedNode:
        is_blank = node.name in self._blank_machines
        protected = node.is_controlplane and not is_blank and node.name not in self._record.memberships
        args = NodeArgs(
            self._plan.topology,
            node,
            self._platform,
            protected,
            self._machine_gates,
            self._adoption,
            (self._talos_provider, self._lifecycle_provider),
            self._migration.machine_dependencies(node) if self._migration else (),
            blank_machine=self._machines.get(node.name, {}) if is_blank else {},
        )
        options = pulumi.ResourceOptions(
            parent=self._platform, depends_on=self._machine_order.machine_dependencies(node)
        )
        machine = self._platform_module.provision(node.name, args, options)
        has_no_vm = bool(machine.resources) and node.name not in self._machines and not getattr(node, "adopt", None)
        return replace(machine, succeeds_lost_machine=has_no_vm and node.name in self._record.memberships)

    def _unprotect(self, node: Node) -> None:
        """Register a retiring node's machine once more, which is the only way to lift its protection."""
        pulumi.log.warn(
            f"{node.name}: its VM is protected in the state, so this update only lifts the protection; run `up` once"
            " more to delete the VM"
        )
        providers = (self._talos_provider, self._lifecycle_provider)
        args = NodeArgs(
            self._plan.topology, node, self._platform, False, pulumi.ResourceHookBinding(), self._adoption, providers
        )
        options = pulumi.ResourceOptions(parent=self._platform, transformations=[keep_unchanged])
        self._platform_module.provision(node.name, args, options)

    def _machine_config(self, node: Node) -> pulumi.Output[str]:
        plan = self._plan
        return config_text(MachineConfigArgs(plan.topology, node, self._secrets.bundle, plan.filled_patches(node)))

    def _node_table(self) -> list[NodeInfo]:
        topology = self._plan.topology
        return [
            NodeInfo(
                name=node.name,
                role=node.role,
                address=str(node.address),
                image=node.image,
                installer=effective_installer(self._plan, node),
            )
            for node in topology.nodes
        ]


def state_check_result(changes: Sequence[str]) -> pulumi.RunError:
    """Return the error that ends a state check. Only a failed program keeps Pulumi from deleting the resources."""
    return pulumi.RunError(RESULT_PREFIX + " and ".join(changes) if changes else "no state migration is due")


def _reject_second_cluster(name: str) -> None:
    if first := current_program().cluster_name:
        raise pulumi.RunError(
            f'cannot add Cluster "{name}": this stack already has Cluster "{first}", and a stack can hold only one;'
            " create a separate stack for each cluster"
        )


def _foundation_network(topology: Topology) -> FoundationNetwork | None:
    if not topology.platform.stands_on:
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
