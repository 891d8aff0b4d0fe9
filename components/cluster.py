"""The Cluster component, which creates all other components and connects them."""

import asyncio
import os
from collections.abc import Mapping, Sequence
from functools import cached_property
from typing import Any, TypedDict

import pulumi

from talos_stacks.deprecated.signatures import legacy_signature
from talos_stacks.machineconfig import NodeFacts
from talos_stacks.machineconfig.provenance.lookup import Causes
from talos_stacks.migration.secrets_source import SecretsSource
from talos_stacks.topology import KubeadmNode, Node, Topology
from talos_stacks.topology.state_check import ONLY_STATE, RESULT_PREFIX

from .bring_up import BringUp, BringUpArgs
from .changes.change import StackChange
from .cluster_args import ClusterArgs
from .health import when_healthy
from .images import BootImages, BootImagesArgs
from .machine_config import MachineConfig, MachineConfigArgs
from .machine_secrets import MachineSecrets, MachineSecretsArgs, not_importable
from .nodes import PLATFORMS
from .nodes.base import Ground, NodeArgs, PlatformArgs, ProvisionedNode, cloud_of
from .nodes.disks import too_small
from .nodes.imports import Adoption, first_asked
from .nodes.reboots import Reboots
from .plan import Plan, accept, refuse
from .providers import talos_provider
from .recovery import Recovery
from .registry import current_program
from .resources.node import Machines
from .rollout.dependencies import MachineOrder
from .rollout.hooks import Rollout
from .rollout.migration_order import Takeover
from .sdk_patches import run_blocking
from .secrets_rotation import SecretsRotation, is_rotation_due
from .state.cert_renewal import Renewal
from .state.deployed import Record
from .state.endpoint_migration import Ways
from .state.previous import PreviousState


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
    """

    def _init_from_plan(self, plan: Plan, ground: Ground | None) -> None:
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

    def _register(self, name: str, plan: Plan, network: Ground | None, opts: pulumi.ResourceOptions | None) -> None:
        """Register the components whose state migrations read the state."""
        self._previous, self._renewal, self._ways = PreviousState(), Renewal(), Ways(plan.topology)
        migrations = pulumi.ResourceOptions(
            state_migrations=[self._previous.read_during(self._renewal.migrate), self._ways.migrate]
        )
        super().__init__("talos-stacks:index:Cluster", name, None, pulumi.ResourceOptions.merge(opts, migrations))
        current_program().cluster_name = name
        self._plan, self._ground = plan, network
        self._ids = {node: schematic.id for node, schematic in plan.schematics.items()}
        self._module = PLATFORMS[self._plan.topology.platform.kind]()
        self._record = Record()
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
            "renews a client certificate": self._renewal.done,
            "changes the endpoints of the nodes": self._ways.has_migrated,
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
        """Compare with the record; make what all nodes share, add the nodes, bring them up; register the outputs.

        Raises ``pulumi.RunError`` before anything is changed, where the stack file asks a living cluster for what it
        cannot do.
        """
        await self._bring_up.urn.future()
        if self._renewal.done:
            pulumi.log.info("a client certificate in the state ends in less than a third of its time: it is made anew")
        accept(
            StackChange(self._record, self._plan, self._module.WORDS, self._plan.secrets_source),
            too_small(self._module, self._plan.topology, self._previous.resources),
        )
        source = self._secrets_to_import
        if source and not self._record.lives and (faults := not_importable(source)):
            raise refuse(faults)
        recovery = Recovery.of(self._plan.topology, self._plan.config)
        if recovery and not self._record.lives:
            await recovery.check()
        self._share()
        move = self._plan.topology.move
        self._takeover = Takeover(self._plan.topology, move) if move else None
        machines, configurations = {}, {}
        for node in self._plan.topology.nodes:
            machines[node.name] = self._machine(node)
            configurations[node.name] = self._machine_config(node)
            await _pause()
        made = [resource for machine in machines.values() for resource in machine.resources]
        self._adoption.end(made)
        self._reboots.sum_up(made)
        self._bring_up.run(
            BringUpArgs(
                self._plan,
                self._secrets.client_configuration,
                self._secrets.credentials,
                self._secrets.bundle.apply(lambda bundle: bundle.os),
                machines=machines,
                configurations={name: configuration.text for name, configuration in configurations.items()},
                schematics=self._ids,
                leaving=self._leaving,
                takeover=self._takeover,
                rollout=self._rollout,
                causes=Causes(self._plan, pulumi.get_stack()),
                recovery=recovery,
                provider=self._talos,
                own_provider=self._own,
                everything=[
                    self._images,
                    self._platform,
                    *(machine.component for machine in machines.values()),
                    *configurations.values(),
                ],
            )
        )
        self._set_outputs()

    def _set_outputs(self) -> None:
        self.endpoint = pulumi.Output.from_input(self._plan.topology.endpoint.url)
        self.nodes = pulumi.Output.from_input(self._node_table())
        self.talosconfig = self._bring_up.talosconfig
        original = self._bring_up.kubeconfig
        kubeconfig = self._ways.kubeconfig(self._rotation.kubeconfig(original) if self._rotation else original)
        self.outputs = {
            "endpoint": self.endpoint,
            "nodes": self.nodes,
            "kubeconfig": kubeconfig,
            "talosconfig": self.talosconfig,
        }
        # The commands read it here, because a program need not export it.
        self.register_outputs({"kubeconfig": kubeconfig})

    def _share(self) -> None:
        """Make what all nodes share, in the order of the work."""
        plan, topology = self._plan, self._plan.topology
        child = pulumi.ResourceOptions(parent=self)
        self._talos = talos_provider("talos", topology.image_factory, self)
        with_talos = pulumi.ResourceOptions(parent=self, provider=self._talos)
        secrets_args = MachineSecretsArgs.with_source(topology, self._secrets_to_import)
        first = MachineSecrets("machine-secrets", secrets_args, with_talos)
        self._rotation = self._rotated(first) if topology.secrets.rotations else None
        self._secrets = self._rotation or first
        # Early: its plugin starts meanwhile.
        self._own = Machines(
            "machines",
            self._secrets.credentials,
            child,
            opens_kubeadm=topology.move is not None,
            cloud=cloud_of(self._module, topology, plan.config),
        )
        self._rollout = Rollout(topology, self._ids, self._secrets.credentials, self._leaving, self._record)
        self._reboots = Reboots(topology, self._module.WORDS.reboots)
        self._machine_gates = first_asked(self._reboots.hook, self._rollout.machine_gates)
        self._machine_order = MachineOrder(
            topology, self._rollout, self._record.nodes if self._module.WORDS.reboots else ()
        )
        self._images = BootImages("boot-images", BootImagesArgs(plan.schematics.values()), with_talos)
        self._adoption = Adoption(self._previous.resources)
        self._platform = self._module.Platform(
            topology.platform.kind,
            PlatformArgs(
                topology, self._ids, self._images.registered, plan.config, self._previous.resources, self._ground
            ),
            child,
        )

    def _rotated(self, first: MachineSecrets) -> SecretsRotation:
        """Return what was made of the first secrets. `BringUp` owns it, whose record has it before anything changes."""
        options = pulumi.ResourceOptions(parent=self._bring_up)
        return SecretsRotation(self._plan.topology, first, self._record, options)

    @property
    def _leaving(self) -> list[Node | KubeadmNode]:
        """The control planes that retire at the end of the run, and those of the kubeadm cluster that is taken over."""
        topology, record = self._plan.topology, self._record
        retiring = [node for node in topology.retiring if node.is_controlplane and node.name in record.memberships]
        old = topology.move.control_planes if topology.move else ()
        return [*retiring, *(node for node in old if node.name not in record.departures)]

    def _machine(self, node: Node) -> ProvisionedNode:
        protected = node.is_controlplane and node.name not in self._record.memberships
        args = NodeArgs(
            self._plan.topology,
            node,
            self._platform,
            protected,
            self._machine_gates,
            self._adoption,
            (self._talos, self._own),
            self._takeover.leaving(node) if self._takeover else (),
        )
        options = pulumi.ResourceOptions(
            parent=self._platform, depends_on=self._machine_order.machine_dependencies(node)
        )
        return self._module.Node(node.name, args, options).provisioned

    def _machine_config(self, node: Node) -> MachineConfig:
        args = MachineConfigArgs(self._plan.topology, node, self._secrets.bundle, self._plan.filled_patches(node))
        return MachineConfig(node.name, args, pulumi.ResourceOptions(parent=self))

    def _node_table(self) -> list[NodeInfo]:
        topology = self._plan.topology
        return [
            NodeInfo(
                name=node.name,
                role=node.role,
                address=str(node.address),
                image=node.image,
                installer=NodeFacts(topology, node).installer,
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


def _foundation_network(topology: Topology) -> Ground | None:
    if not topology.platform.stands_on:
        return None
    from .foundation import find_network  # imports the large Scaleway SDK

    return run_blocking(find_network(topology))


async def _pause() -> None:
    """Let the engine begin with what is registered, and start the plugins, while the rest is assembled: in previews.

    An update has more to lose than this second: it ends at the first failed output only as long as nothing has begun
    when all is assembled. Otherwise the SDK waits for every call before it looks at an output.
    """
    if pulumi.runtime.is_dry_run():
        await asyncio.sleep(0)
