"""The assembly: the only file that knows all the components."""

import asyncio

import pulumi
import pulumiverse_talos as talos

from talos_stacks.machineconfig import NodeFacts
from talos_stacks.machineconfig.provenance.lookup import Causes
from talos_stacks.migration.secrets_source import SecretsSource
from talos_stacks.topology import KubeadmNode, Node

from .bring_up import BringUp, BringUpArgs
from .changes.analysis import Edits
from .images import BootImages
from .machine_config import MachineConfig
from .machine_secrets import MachineSecrets, not_importable
from .nodes import PLATFORMS
from .nodes.base import Ground, NodeArgs, PlatformArgs, ProvisionedNode, cloud_of
from .nodes.disks import too_small
from .nodes.imports import Adoption, first_asked
from .nodes.reboots import Reboots
from .plan import Plan, accept, refuse
from .recovery import Recovery
from .resources.node import Machines
from .rollout.hooks import Rollout
from .rollout.migration_order import Takeover
from .rollout.unhealthy_first import SickFirst
from .secrets_rotation import SecretsRotation, is_rotation_due
from .state.cert_renewal import Renewal
from .state.deployed import Record
from .state.endpoint_migration import Ways


class Cluster(pulumi.ComponentResource):
    """Owns a whole cluster. The number and the names of its resources follow from the topology alone."""

    nodes: list[dict[str, str]]
    """A table of the nodes, in the order of the stack file."""
    kubeconfig: pulumi.Output[str]
    """The cluster admin's, a secret."""
    talosconfig: pulumi.Output[str]
    """os:admin, a secret; its endpoints are the control planes' own addresses."""

    def __init__(self, plan: Plan, ground: Ground | None) -> None:
        """Ask for what is on record; ``bring_up`` does the rest.

        ``plan`` is a checked topology and the patches rendered from it, ``ground`` what a foundation gives.
        """
        self._renewal, self._ways = Renewal(), Ways(plan.topology)
        options = pulumi.ResourceOptions(state_migrations=[self._renewal.migrate, self._ways.migrate])
        super().__init__("talos-stacks:index:Cluster", plan.topology.name, None, options)
        self._plan, self._ground = plan, ground
        self._ids = {name: schematic.id for name, schematic in plan.schematics.items()}
        self._module = PLATFORMS[self._plan.topology.platform.kind]()
        self._record = Record()
        self._bring_up = BringUp("bring-up", self._record, pulumi.ResourceOptions(parent=self))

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
        return None if self._renewal.has_secrets or self._record.nodes else self._plan.secrets_source

    async def bring_up(self) -> None:
        """Compare with the record; make what all nodes share, add the nodes, bring them up; register the outputs.

        Raises ``pulumi.RunError`` before anything is changed, where the stack file asks a living cluster for what it
        cannot do.
        """
        await self._bring_up.urn.future()
        if self._renewal.done:
            pulumi.log.info("a client certificate in the state ends in less than a third of its time: it is made anew")
        accept(
            Edits(self._record, self._plan, self._module.WORDS, self._plan.secrets_source),
            too_small(self._module, self._plan.topology, self._renewal.state),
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
        self._sick_first.machines_are(machines)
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
        self.nodes = [self._row(node) for node in self._plan.topology.nodes]
        raw = self._bring_up.kubeconfig
        self.kubeconfig = self._ways.kubeconfig(self._rotation.kubeconfig(raw) if self._rotation else raw)
        self.talosconfig = self._bring_up.talosconfig
        self.register_outputs({})

    def _share(self) -> None:
        """Make what all nodes share, in the order of the work."""
        plan, topology = self._plan, self._plan.topology
        child = pulumi.ResourceOptions(parent=self)
        self._talos = talos.Provider("talos", image_factory_url=topology.image_factory, opts=child)
        first = MachineSecrets(topology, self._secrets_to_import, self._talos, child)
        self._rotation = self._rotated(first) if topology.secrets.rotations else None
        self._secrets = self._rotation or first
        # Early: its plugin starts meanwhile.
        self._own = Machines(
            "machines",
            self._secrets.credentials,
            child,
            opens_kubeadm=topology.move is not None,
            cloud=cloud_of(self._module, topology),
        )
        self._rollout = Rollout(topology, self._ids, self._secrets.credentials, self._leaving, self._record)
        self._reboots = Reboots(topology, self._module.WORDS.reboots)
        self._machine_gates = first_asked(self._reboots.hook, self._rollout.machine_gates)
        self._sick_first = SickFirst(self._rollout, self._record.nodes if self._module.WORDS.reboots else ())
        self._images = BootImages(plan.schematics.values(), self._talos, child)
        self._adoption = Adoption(self._renewal.state)
        self._platform = self._module.Platform(
            topology.platform.kind,
            PlatformArgs(topology, self._ids, self._images.registered, self._renewal.state, self._ground),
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
        options = pulumi.ResourceOptions(parent=self._platform, depends_on=self._sick_first.before(node))
        return self._module.Node(node.name, args, options).provisioned

    def _machine_config(self, node: Node) -> MachineConfig:
        options, patches = pulumi.ResourceOptions(parent=self), self._plan.filled_patches(node)
        return MachineConfig(self._plan.topology, node, self._secrets.bundle, patches, options)

    def _row(self, node: Node) -> dict[str, str]:
        return {
            "name": node.name,
            "role": node.role,
            "address": str(node.address),
            "image": node.image,
            "installer": NodeFacts(self._plan.topology, node).installer,
        }


async def _pause() -> None:
    """Let the engine begin with what is registered, and start the plugins, while the rest is assembled: in previews.

    An update has more to lose than this second: it ends at the first failed output only as long as nothing has begun
    when all is assembled. Otherwise the SDK waits for every call before it looks at an output.
    """
    if pulumi.runtime.is_dry_run():
        await asyncio.sleep(0)
