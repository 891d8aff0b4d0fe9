"""The base class of every platform, so that ``Cluster`` does not depend on the platform."""

from abc import ABC, abstractmethod
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any, ClassVar, override

import pulumi

from talos_stacks.findings import Finding, Path, did_you_mean
from talos_stacks.machineconfig.cilium import CiliumSettings
from talos_stacks.machineconfig.schematic import DiskImage, disk_image
from talos_stacks.state import Resource, StateIndex, StateResource
from talos_stacks.state.deployed import DeployedState
from talos_stacks.state.machine_changes import MachineChange
from talos_stacks.state.proxmox import HostOutage
from talos_stacks.topology import Node as NodeModel
from talos_stacks.topology import Topology

from ..runtime.registry import FoundationNetwork
from .imports import ResourceImporter
from .machine_reports import MachineReports

_IMAGE_SECONDS = 3600


class ReplacementRejected(pulumi.RunError):
    """A machine was not registered, so that it stays. No step has failed, so Pulumi would still start other steps."""


@dataclass(frozen=True)
class PlatformMessages:
    """The platform-specific parts of the messages about a change. No rule depends on their text."""

    after_removal: str = ", and its machine is deleted"
    """What happens to a machine after its node is removed. It starts with the punctuation that joins it."""
    address_change: str = "its machine keeps the old address"
    """Why a node's address cannot change."""
    address_reuse: str = "the old machine keeps the address until it is deleted"
    """Why a new node cannot have the address of a removed one."""
    cluster_rename: str = "shared resources are renamed"
    """What a new cluster name changes on the platform."""


@dataclass(frozen=True)
class OutageArgs:
    """What a platform needs to decide about VMs on offline hosts."""

    topology: Topology
    config: pulumi.Config
    state: Sequence[Resource]
    replaced: Collection[str]
    """The nodes whose machines this update replaces."""
    deletes_all: bool = False
    """Whether the cluster is about to be destroyed."""
    deployed: DeployedState = field(default_factory=DeployedState, kw_only=True, repr=False)
    """The cluster that runs on the machines."""


@dataclass(frozen=True)
class PlatformArgs:
    """The arguments of a platform's ``Platform`` component."""

    topology: Topology
    schematics: Mapping[str, str]
    """The schematic ID of each node, by node name."""
    registered: Mapping[str, pulumi.Output[str]]
    """The ID that the Image Factory returned for each schematic ID."""
    config: pulumi.Config
    state: Sequence[Resource] = ()
    foundation_network: FoundationNetwork | None = None
    replaced: Collection[str] = ()
    """The nodes whose machines this update replaces."""
    moving: Collection[str] = ()
    outage: HostOutage = field(default_factory=HostOutage, kw_only=True)
    """The hosts that are offline, and what this update gives up on them."""
    cilium: CiliumSettings | None = field(default=None, kw_only=True)
    """The settings of the Cilium in the stack's manifests, which the security groups follow."""

    def disk_image(self, node: NodeModel, image_format: str = "qcow2") -> DiskImage:
        topology = self.topology
        return disk_image(
            topology.image_factory,
            topology.talos_platform_of(node),
            self.schematics[node.name],
            topology.talos_of(node),
            image_format=image_format,
            architecture=topology.architecture_of(node),
            secure_boot=topology.image_of(node).secure_boot,
        )


@dataclass(frozen=True)
class NodeArgs:
    """The arguments of a platform's ``Node`` component."""

    topology: Topology
    node: NodeModel
    platform: Any
    """The ``Platform`` component of the same module."""
    protected: bool
    """Whether to protect the machine, because it may be an etcd member and has no Membership to remove it."""
    hooks: pulumi.ResourceHookBinding
    """The hooks for the resource whose update reboots the machine. That resource must have the node's name."""
    importer: ResourceImporter
    providers: Sequence[pulumi.ProviderResource]
    """The providers of the resources that use the machine. Pulumi deletes those resources before it replaces the
    machine, so the machine must depend on their providers."""
    kubeadm_removals: Sequence[pulumi.Input[pulumi.Resource]] = ()
    """The removals of kubeadm nodes that must finish to free the machine's address."""
    blank_machine: StateResource | None = None
    """The machine's entry in the state, if the stack has created it and never configured it. It holds no data."""
    is_moving: bool = False


@dataclass(frozen=True)
class ProvisionedNode:
    """A provisioned machine that is waiting for its machine config."""

    name: str
    address: pulumi.Input[str]
    """The address from the topology, or the one that the platform assigned."""
    resources: Sequence[pulumi.Resource]
    """The machine's resources. Replacing any of them results in a new, unconfigured machine."""
    component: pulumi.Resource | None = None
    """The ``Node`` component, if the platform creates the machine."""
    succeeds_lost_machine: bool = False
    """Whether the node is in the cluster, but its previous machine was deleted outside the stack."""
    moved_from: str = ""
    """The address that the node leaves in this update."""
    own: pulumi.CustomResource | None = None
    """The resource of a machine that the user's program has created."""

    @property
    def dependencies(self) -> list[pulumi.Resource]:
        return [self.component] if self.component else []


ChangedKey = tuple[str, object]
"""A key of a node's entry with its new value, which is ``NOTHING`` for a section or an absent key."""
SecretInputs = Mapping[str, pulumi.Input[Mapping[str, Any]]]
"""Kubernetes Secrets by ``namespace/name``."""
OutputsLookup = Callable[[str, str], Mapping[str, Any]]
"""Returns a resource's outputs in the state by kind (such as ``Server``) and name; empty for a new resource."""


@dataclass(frozen=True)
class ResizableDisk:
    """A disk that can grow in place but cannot shrink."""

    location: Path
    """The location of its size in the stack file."""
    desired_size: int
    current_size: float | None
    """The size in the state, in the same unit, or None for a new disk."""
    volume: str = ""
    """The ID of the Talos volume on a data disk, such as ``u-local``. Empty for the system disk."""
    unit: int = 2**30
    """The bytes in one unit of size."""


def image_seconds(topology: Topology) -> int:
    """Return the time limit for importing a boot image. The providers' own limits are as short as five minutes."""
    return max(_IMAGE_SECONDS, topology.rollout.timeout)


def image_timeouts(topology: Topology) -> pulumi.CustomTimeouts:
    seconds = f"{image_seconds(topology)}s"
    return pulumi.CustomTimeouts(create=seconds, delete=seconds)


def machine_timeouts(topology: Topology) -> pulumi.CustomTimeouts:
    """Return the timeouts for creating, updating and deleting a machine, which all equal ``rollout.timeout``."""
    seconds = f"{topology.rollout.timeout}s"
    return pulumi.CustomTimeouts(create=seconds, update=seconds, delete=seconds)


class NodeComponent(pulumi.ComponentResource):
    """The base class of each platform's ``Node``, which provisions one machine without configuring it.

    It calls ``register_outputs`` only if it has something new to store, because Pulumi then writes the whole state.
    """

    provisioned: ProvisionedNode
    _child: pulumi.ResourceOptions

    def _options(
        self, import_options: pulumi.ResourceOptions | None = None, **options: object
    ) -> pulumi.ResourceOptions:
        """Return the options of a child resource, merged with ``import_options`` from ``ResourceImporter.options``."""
        merged = pulumi.ResourceOptions.merge(self._child, pulumi.ResourceOptions(**options))  # type: ignore[arg-type]
        return pulumi.ResourceOptions.merge(merged, import_options)


class PlatformModule(ABC):
    """What a platform does in the Pulumi program. ``PlatformKind`` has the data that the commands need too.

    A subclass can have only the public members that are declared here, so a misspelled one cannot turn a guard off.
    """

    Platform: Callable[[str, PlatformArgs, pulumi.ResourceOptions], pulumi.ComponentResource]
    """The component for resources that all nodes share, such as the provider and the boot images."""
    Node: Callable[[str, NodeArgs, pulumi.ResourceOptions], NodeComponent]
    """The component that provisions one machine, unless the platform overrides `provision`."""
    messages: ClassVar[PlatformMessages] = PlatformMessages()
    creates_machines: ClassVar[bool] = True
    """Whether each node gets a new machine, which is deleted with the node."""
    assigns_addresses: ClassVar[bool] = False
    """Whether the platform chooses the nodes' addresses, so that those in the stack file may change."""
    moves_addresses: ClassVar[bool] = False
    """Whether a running node can take another address by a change of its config."""
    detaches_volumes: ClassVar[bool] = False
    """Whether a volume that is a resource of its own can be deleted while its machine stays."""
    uses_cluster_name: ClassVar[bool] = True
    """Whether resources on the platform are named after the cluster."""
    starts_stopped_machines: ClassVar[bool] = False
    """Whether the provider ends an update by starting a machine that is off, so that Talos may be shut down first."""
    reboots: ClassVar[Mapping[str, str]] = {}
    """The stack file key for each machine property whose change needs a reboot. The node is drained for these."""

    @override
    def __init_subclass__(cls) -> None:
        """Raise TypeError for a public member that overrides nothing."""
        members = {*vars(PlatformModule), *PlatformModule.__annotations__}
        for name in (name for base in cls.__mro__ if base is not PlatformModule for name in vars(base)):
            if not name.startswith("_") and name not in members:
                raise TypeError(f"{cls.__name__}.{name}: is not in PlatformModule{did_you_mean(name, members)}")

    def provision(self, name: str, args: NodeArgs, opts: pulumi.ResourceOptions) -> ProvisionedNode:
        """Register a node's ``Node`` component, and return its machine."""
        return self.Node(name, args, opts).provisioned

    @staticmethod
    @abstractmethod
    def disks(topology: Topology, node: NodeModel, known: OutputsLookup) -> Iterable[ResizableDisk]:
        """Return the disks of a machine whose size the stack file sets. ``known`` looks up deployed outputs."""

    @staticmethod
    @abstractmethod
    def environment(topology: Topology) -> Mapping[str, str | None]:
        """Return the provider's environment variables, each with the value that the stack file implies, or None."""

    @staticmethod
    def lifecycle_secrets(topology: Topology) -> Collection[str]:
        """Return the config secrets that are required even if the user passes the provider."""
        return ()

    @staticmethod
    def cloud(topology: Topology, config: pulumi.Config) -> pulumi.Output[str] | None:
        """Return the settings with which the talos-lifecycle provider stops kubeadm machines, or None."""
        return None

    @staticmethod
    async def read_security_groups(
        topology: Topology, config: pulumi.Config, state: StateIndex
    ) -> list[dict[str, Any]]:
        """Return the user's own security groups with their rules, for the preflight of a kubeadm migration."""
        return []

    @staticmethod
    def check_changes(topology: Topology, state: Sequence[Resource]) -> Iterable[Finding]:
        """Return an error for each change that the resources in the Pulumi state cannot take."""
        return ()

    @staticmethod
    def replaced_nodes(topology: Topology, state: Sequence[Resource]) -> Mapping[str, ChangedKey]:
        """Return why the stack file needs another machine, by the name of each such node."""
        return {}

    @staticmethod
    def undeclared_disks(node: NodeModel, machine: StateResource) -> Iterable[str]:
        """Return the name of each data disk that is no resource of its own, and that a node's entry no longer has."""
        return ()

    @staticmethod
    async def read_boot_images(topology: Topology, config: pulumi.Config, names: Collection[str]) -> dict[str, str]:
        """Return the name of the image that each of these imported nodes was created from, if that matters."""
        return {}

    @staticmethod
    def rewires(update: pulumi.ResourceHookArgs, /) -> bool:
        """Return whether a machine's update attaches it to another network, which may cut its node off."""
        return False

    @staticmethod
    def is_unnoticed(update: pulumi.ResourceHookArgs, /) -> bool:
        """Return whether a machine's update changes nothing that a running node uses. It then needs no gate."""
        return False

    @staticmethod
    async def find_outage(args: OutageArgs, /) -> tuple[HostOutage, Sequence[Finding]]:
        """Return what offline hosts mean for this update, and an error for each machine that they prevent."""
        return HostOutage(), ()

    @staticmethod
    def kubernetes_secrets(platform: Any, /) -> SecretInputs:
        """Return the Secrets that pass what the ``Platform`` component has created to workloads in the cluster."""
        return {}

    @staticmethod
    async def identify(platform: Any, reports: MachineReports, /) -> None:
        """Compare machines with what their nodes report. Raises ``pulumi.RunError`` if an import has a wrong one."""
        return

    @staticmethod
    async def compare_machine(platform: Any, name: str, /) -> MachineChange | None:
        """Ask the ``Platform`` component for a machine's old and new values. With None, the plan uses the state."""
        return None

    @staticmethod
    async def lost_devices(platform: Any, name: str, /) -> Sequence[str]:
        """Ask the ``Platform`` component for the devices and disks of a node's machine that a new one would lack."""
        return ()

    @staticmethod
    async def is_running(platform: Any, name: str, /) -> bool | None:
        """Ask the ``Platform`` component whether a node's machine runs. Return None if there is no answer."""
        return None

    @staticmethod
    async def is_kept_running(platform: Any, name: str, /) -> bool:
        """Ask the ``Platform`` component whether it would start a node's machine again after Talos has shut down.

        Talos then is not shut down, and the component stops the machine in a hook of its own.
        """
        return False

    @staticmethod
    async def unconfirmed_change(platform: Any, name: str, /) -> str:
        """Ask the ``Platform`` component for a change that the provider has made, and the machine does not show."""
        return ""

    @staticmethod
    async def obstacles(platform: Any, name: str, update: pulumi.ResourceHookArgs | None, /) -> Sequence[str]:
        """Ask the ``Platform`` component why a machine's update would fail, or its deletion if ``update`` is None.

        Each reason continues a sentence that starts with the node's name, and ends with the fix. A check that could not
        run has not passed, so a platform that does not answer is a reason too.
        """
        return ()

    @staticmethod
    async def guard_deletions(platform: Any, names: Collection[str], lifecycle: pulumi.ProviderResource, /) -> None:
        """Tell the lifecycle provider what to check between the removal of these nodes and their machines' deletion.

        Only a platform that reuses the IDs of deleted machines needs this.
        """
        return


class HeldMachine:
    """Rejects a stack file that would add a resource to the machine or delete one, such as a volume."""

    def __init__(self, name: str, state: Sequence[Resource]) -> None:
        self._name = name
        parts = (item for item in StateIndex(state) if item.exists and item.is_part_of_node(name))
        self._unregistered = {(item.type, item.name) for item in parts}

    def transform(self, args: pulumi.ResourceTransformationArgs) -> None:
        """Raise ``pulumi.RunError`` for a resource that the state does not have."""
        if isinstance(args.resource, pulumi.CustomResource) and (args.type_, args.name) not in self._unregistered:
            raise self._error("create", args.type_, args.name)
        self._unregistered.discard((args.type_, args.name))

    def require_all(self) -> None:
        """Raise ``pulumi.RunError`` if a resource of the state was not registered again."""
        if self._unregistered:
            raise self._error("delete", *min(self._unregistered))

    def _error(self, verb: str, token: str, name: str) -> pulumi.RunError:
        return pulumi.RunError(
            f"{self._name} is held, but this update would {verb} its {token.rpartition(':')[2]} {name}; undo that"
            " change for this node, or remove its `hold: true`"
        )
