"""How the desired cluster differs from the deployed one. It has no machine config and no secret."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass


@dataclass(frozen=True)
class Group:
    """Nodes that may be down together, at most ``limit`` of them. ``roles`` has the role of each node, in order.

    The control planes are one group. So are the workers of a zone, except that a role with its own limit is another.
    """

    roles: Mapping[str, str]
    limit: int = 1
    zone: str = ""


@dataclass(frozen=True)
class ConfigChange:
    """What a new machine config needs, apart from the images that the upgrades roll out."""

    reboots: bool = False
    is_tried: bool = False
    may_need_new_kubernetes: bool = False
    boots_with_upgrade: bool = False
    """Whether the reboot of the node's Talos upgrade can apply it too."""
    restarts_etcd: bool = False
    """Whether Talos restarts etcd for it, while the node stays up."""


@dataclass(frozen=True)
class NodeDifference:
    """The changes that one node needs. Pulumi may be told to make only some of them."""

    is_deployed: bool = False
    is_desired: bool = False
    has_data: bool = False
    is_kubeadm: bool = False
    is_renamed: bool = False
    """Whether its machine stays in the cluster under another name."""
    moves: bool = False
    upgrades_talos: bool = False
    upgrades_kubernetes: bool = False
    config: ConfigChange | None = None
    """The change from the config in the state."""
    running_config: ConfigChange | None = None
    """The change from the config that the node runs. It is ``config``, unless a manual edit is known."""
    boots_other_talos: bool = False
    """Whether its upgrade first reboots it into another Talos, which an unfinished upgrade has installed."""


@dataclass(frozen=True)
class ClusterDifference:
    """The changes of all nodes in rollout order, and the settings that decide how they are rolled out."""

    nodes: Mapping[str, NodeDifference]
    platform: str
    groups: Sequence[Group]
    soak: int
    held: Sequence[str]
    evicts: bool
    tries_moves: bool
    is_migration: bool


@dataclass(frozen=True)
class ChangedValue:
    """The fields of a ``ValueChange`` of one node, as JSON can hold them."""

    path: str
    text: str
    impact: str
    cause: str
    setting: Sequence[str | int]
    document: str
    stack_keys: Sequence[Sequence[str | int]] = ()
    """The keys that may be the cause, if the stack file is. In a lab, only the command knows their lines."""


@dataclass(frozen=True)
class Differences:
    """All that a command needs to know about the nodes and their configs in order to show an update."""

    cluster: ClusterDifference
    values: Mapping[str, Sequence[ChangedValue]] = frozendict()
    """The redacted changes of each node that has some, and is not held."""
    values_with_upgrade: Mapping[str, Sequence[ChangedValue]] = frozendict()
    """The same for the nodes on which a Talos upgrade in this update gives a value another effect."""
    moving_back: Mapping[str, Sequence[str]] = frozendict()
    """The current and the desired address of each node that an unfinished update has moved."""
    has_configs: bool = True
    """False if the preview does not know the configs, so that only Pulumi's steps say which of them may change."""
