"""What every platform module offers, so that the assembly needs no branch."""

from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any, Protocol, runtime_checkable

import pulumi

from talos_stacks.findings import Path
from talos_stacks.topology import Node as NodeModel
from talos_stacks.topology import Topology

from ..changes.analysis import Words
from .imports import Adoption


@dataclass(frozen=True)
class Ground:
    """What a cluster needs of its foundation: the ids of the private network and of the public gateway, if any."""

    network: pulumi.Input[str]
    gateway: pulumi.Input[str] | None


@dataclass(frozen=True)
class PlatformArgs:
    """``schematics``: the id of each node's schematic; ``registered``: the factory's answer for each id; ``state``: the
    resources that the last run left; ``ground``: what they are in, where that is a foundation's."""

    topology: Topology
    schematics: Mapping[str, str]
    registered: Mapping[str, pulumi.Output[str]]
    config: pulumi.Config
    state: Sequence[Mapping[str, Any]] = ()
    ground: Ground | None = None


@dataclass(frozen=True)
class NodeArgs:
    """``platform`` is the ``Platform`` of the same module; ``gates`` belong on the resource that
    reboots the machine, which has the node's name. ``protected``: it must not be deleted, as nothing would take it out
    of the cluster before. ``adoption`` is asked where it may be there already. ``providers`` are those of what stands
    on the machine: that goes before the machine is replaced, so what is replaced depends on them. ``before`` is what
    must have gone for its address to be free."""

    topology: Topology
    node: NodeModel
    platform: Any
    protected: bool
    gates: pulumi.ResourceHookBinding
    adoption: Adoption
    providers: Sequence[pulumi.ProviderResource]
    before: Sequence[pulumi.Input[pulumi.Resource]] = ()


@dataclass(frozen=True)
class ProvisionedNode:
    """A machine that waits for its configuration, as the later steps take it."""

    name: str
    address: pulumi.Input[str]
    """Where it is reached: the topology's address, or the one that the platform gave it."""
    resources: Sequence[pulumi.Resource]
    """What it is made of: where one of these is replaced, the machine is a new one, without a configuration."""
    component: pulumi.Resource
    """It is there when all of it is."""


Known = Callable[[str, str], Mapping[str, Any]]
"""Returns what the last run left of a resource, by its type, as `Server`, and name; nothing where there was none."""


@dataclass(frozen=True)
class Disk:
    """A disk of a machine, which grows where it is and never shrinks."""

    place: Path
    """Where the stack file says its size."""
    wanted: int
    has: float | None
    """Its size on record, in the same unit; None where it is not there yet."""


def patience(topology: Topology) -> pulumi.CustomTimeouts:
    """Return how long the platform may take to make, change or delete a machine: as long as every other wait."""
    seconds = f"{topology.rollout.timeout}s"
    return pulumi.CustomTimeouts(create=seconds, update=seconds, delete=seconds)


class NodeComponent(pulumi.ComponentResource):
    """A machine of any platform, up to the point where it waits for its configuration."""

    provisioned: ProvisionedNode
    _child: pulumi.ResourceOptions
    """What all resources of the machine have in common."""

    def _with(self, adopted: pulumi.ResourceOptions | None = None, **options: object) -> pulumi.ResourceOptions:
        """Return the options of one of them; ``adopted`` are those that import it."""
        own = pulumi.ResourceOptions.merge(self._child, pulumi.ResourceOptions(**options))  # type: ignore[arg-type]
        return pulumi.ResourceOptions.merge(own, adopted)


class PlatformModule(Protocol):
    """One module of ``components/nodes``."""

    @property
    def WORDS(self) -> Words:  # noqa: N802
        """What becomes of a machine whose entry is edited."""

    @property
    def Platform(self) -> Callable[[str, PlatformArgs, pulumi.ResourceOptions], pulumi.ComponentResource]:  # noqa: N802
        """What the nodes of a cluster share: the provider, the boot images."""

    @property
    def Node(self) -> Callable[[str, NodeArgs, pulumi.ResourceOptions], NodeComponent]:  # noqa: N802
        """One machine, up to the point where it waits for its configuration."""

    def disks(self, topology: Topology, node: NodeModel, known: Known) -> Iterable[Disk]:
        """Return the disks of a machine whose size the stack file says."""

    def environment(self, topology: Topology) -> Mapping[str, str | None]:
        """Return the variables that the provider would read: the value the stack gives it, None where it gives none."""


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
    """What a module has besides, on a platform where machines are stopped that this program did not make."""

    def cloud(self, topology: Topology, config: pulumi.Config) -> pulumi.Output[str] | None:
        """Return where they may be stopped, for the provider; None for nowhere."""


def cloud_of(module: PlatformModule, topology: Topology, config: pulumi.Config) -> pulumi.Output[str] | None:
    """Return where machines that this program did not make may be stopped, for its provider; None for nowhere."""
    return module.cloud(topology, config) if isinstance(module, StopsMachines) else None
