"""The interface that every platform implements, so that ``Cluster`` does not depend on the platform."""

from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any, Protocol, runtime_checkable

import pulumi

from talos_stacks.findings import Finding, Path
from talos_stacks.topology import Node as NodeModel
from talos_stacks.topology import Topology

from .imports import ResourceImporter


@dataclass(frozen=True)
class PlatformMessages:
    """The platform-specific parts of the messages about a change. An empty text turns its rule off."""

    after_removal: str
    """What happens to a machine after its node is removed. It starts with the punctuation that joins it."""
    address_change: str
    """Why a node's address cannot change. Empty if the platform assigns the addresses."""
    address_reuse: str = ""
    """Why a new node cannot have the address of a removed one. Empty if both are the same machine."""
    cluster_rename: str = ""
    """What a new cluster name changes on the platform."""
    reboots: Mapping[str, str] = field(default_factory=dict)
    """The stack file key for each machine property whose change needs a reboot. The node is drained for these."""
    starts_stopped_machines: bool = False
    """Whether the provider ends an update by starting a machine that is off, so that Talos may be shut down first."""


@dataclass(frozen=True)
class FoundationNetwork:
    """The IDs of a foundation's private network and of its public gateway, if it has one."""

    network: pulumi.Input[str]
    gateway: pulumi.Input[str] | None


@dataclass(frozen=True)
class PlatformArgs:
    """The arguments of a platform's ``Platform`` component."""

    topology: Topology
    schematics: Mapping[str, str]
    """The schematic ID of each node, by node name."""
    registered: Mapping[str, pulumi.Output[str]]
    """The ID that the Image Factory returned for each schematic ID."""
    config: pulumi.Config
    """The config namespace with the platform's credentials."""
    state: Sequence[Mapping[str, Any]] = ()
    """The cluster's resources in the Pulumi state."""
    foundation_network: FoundationNetwork | None = None
    """The foundation's network, if the cluster uses one."""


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
    """Imports the resources that existed before the stack."""
    providers: Sequence[pulumi.ProviderResource]
    """The providers of the resources that use the machine. Pulumi deletes those resources before it replaces the
    machine, so the machine must depend on their providers."""
    kubeadm_removals: Sequence[pulumi.Input[pulumi.Resource]] = ()
    """The removals of kubeadm nodes that must finish to free the machine's address."""
    blank_machine: Mapping[str, Any] = field(default_factory=dict)
    """The machine's entry in the state, if the stack has created it and never configured it. It holds no data."""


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

    @property
    def dependencies(self) -> list[pulumi.Resource]:
        """The ``depends_on`` value that waits for all the machine's resources."""
        return [self.component] if self.component else []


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


def machine_timeouts(topology: Topology) -> pulumi.CustomTimeouts:
    """Return the timeouts for creating, updating and deleting a machine, which all equal ``rollout.timeout``."""
    seconds = f"{topology.rollout.timeout}s"
    return pulumi.CustomTimeouts(create=seconds, update=seconds, delete=seconds)


class NodeComponent(pulumi.ComponentResource):
    """The base class of each platform's ``Node``, which provisions one machine without configuring it.

    It has no outputs and does not call ``register_outputs``, because each call makes Pulumi write the whole state.
    """

    provisioned: ProvisionedNode
    _child: pulumi.ResourceOptions
    """The options that all child resources share."""

    def _options(
        self, import_options: pulumi.ResourceOptions | None = None, **options: object
    ) -> pulumi.ResourceOptions:
        """Return the options of a child resource, merged with ``import_options`` from ``ResourceImporter.options``."""
        merged = pulumi.ResourceOptions.merge(self._child, pulumi.ResourceOptions(**options))  # type: ignore[arg-type]
        return pulumi.ResourceOptions.merge(merged, import_options)


class PlatformModule(Protocol):
    """The members of a platform module."""

    @property
    def WORDS(self) -> PlatformMessages:  # noqa: N802
        """Message fragments that describe what changing a node does to its machine."""

    @property
    def Platform(self) -> Callable[[str, PlatformArgs, pulumi.ResourceOptions], pulumi.ComponentResource]:  # noqa: N802
        """The component for resources that all nodes share, such as the provider and the boot images."""

    @property
    def Node(self) -> Callable[[str, NodeArgs, pulumi.ResourceOptions], NodeComponent]:  # noqa: N802
        """The component that provisions one machine."""

    def disks(self, topology: Topology, node: NodeModel, known: OutputsLookup) -> Iterable[ResizableDisk]:
        """Return the disks of a machine whose size the stack file sets. ``known`` looks up deployed outputs."""

    def environment(self, topology: Topology) -> Mapping[str, str | None]:
        """Return the provider's environment variables, each with the value that the stack file implies, or None."""


@runtime_checkable
class HasProvider(Protocol):
    """A platform module that creates machines with a Pulumi provider, which the user can pass as a resource option."""

    @property
    def PROVIDER_PACKAGE(self) -> str:  # noqa: N802
        """The package name of that provider."""

    def lifecycle_secrets(self, topology: Topology) -> Collection[str]:
        """Return the config secrets that are required even if the user passes the provider."""


@runtime_checkable
class StopsMachines(Protocol):
    """A platform module whose cloud API can stop the machines of a kubeadm cluster."""

    def cloud(self, topology: Topology, config: pulumi.Config) -> pulumi.Output[str] | None:
        """Return the cloud connection settings for the talos-lifecycle provider, or None if it needs none."""


@runtime_checkable
class ChecksChanges(Protocol):
    """A platform module with its own rules for changes to deployed machines."""

    def check_changes(self, topology: Topology, state: Sequence[Mapping[str, Any]]) -> Iterable[Finding]:
        """Return an error for each change that the resources in the Pulumi state cannot take."""


@runtime_checkable
class ReplacesMachines(Protocol):
    """A platform module with stack file keys whose change replaces a machine."""

    def replaced_nodes(self, topology: Topology, state: Sequence[Mapping[str, Any]]) -> Iterable[str]:
        """Return the names of the nodes whose machines the stack file asks to replace."""


@runtime_checkable
class ProvidesSecrets(Protocol):
    """A ``Platform`` component that passes what it has created to workloads in the cluster."""

    def kubernetes_secrets(self) -> SecretInputs:
        """Return the Secrets to write in addition to those of the stack's manifests."""


@runtime_checkable
class QueriesMachines(Protocol):
    """A ``Platform`` component that asks its platform about the machines in the state, by node name."""

    async def is_running(self, name: str) -> bool | None:
        """Return whether the platform reports the machine as running, or None if it does not answer."""

    async def obstacles(self, name: str, update: pulumi.ResourceHookArgs | None) -> Sequence[str]:
        """Return why the platform would reject this update of the machine, or its deletion if ``update`` is None.

        Each reason continues a sentence that starts with the node's name, and ends with the fix. If the platform does
        not answer, log a warning and return none.
        """


@runtime_checkable
class HasExistingMachines(Protocol):
    """A platform module that creates no machines, so that ``Cluster`` need not register a ``Node`` for each."""

    def existing_machine(self, name: str, args: NodeArgs) -> ProvisionedNode:
        """Return a node's machine without registering a resource."""


def provision(module: PlatformModule, name: str, args: NodeArgs, opts: pulumi.ResourceOptions) -> ProvisionedNode:
    """Return a node's machine. Its ``Node`` component is registered only if the platform creates the machine."""
    if isinstance(module, HasExistingMachines):
        return module.existing_machine(name, args)
    return module.Node(name, args, opts).provisioned


def platform_errors(
    module: PlatformModule, topology: Topology, state: Sequence[Mapping[str, Any]]
) -> Iterable[Finding]:
    """Return the errors from the platform's own rules for changes, if it has any."""
    return module.check_changes(topology, state) if isinstance(module, ChecksChanges) else ()


def replaced_nodes(module: PlatformModule, topology: Topology, state: Sequence[Mapping[str, Any]]) -> set[str]:
    """Return the names of the nodes whose machines the stack file asks to replace."""
    return set(module.replaced_nodes(topology, state) if isinstance(module, ReplacesMachines) else ())


def cloud_settings(module: PlatformModule, topology: Topology, config: pulumi.Config) -> pulumi.Output[str] | None:
    """Return the cloud connection settings for stopping kubeadm machines, or None if there are none."""
    return module.cloud(topology, config) if isinstance(module, StopsMachines) else None


def platform_secrets(platform: pulumi.ComponentResource) -> SecretInputs:
    """Return the Kubernetes Secrets of a ``Platform`` component, if it has any."""
    return platform.kubernetes_secrets() if isinstance(platform, ProvidesSecrets) else {}
