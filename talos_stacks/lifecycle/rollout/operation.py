"""What a caller of `NodeRunner` supplies: one change of one node."""

from collections.abc import Awaitable, Callable, Collection, Mapping
from contextlib import AsyncExitStack
from dataclasses import dataclass, field

from talos_stacks.lifecycle.node.spec import PriorState
from talos_stacks.lifecycle.rollout.plan import RolloutStep, StepKind
from talos_stacks.lifecycle.rollout.scheduler import NodeChange
from talos_stacks.topology import Node

Action = Callable[["NodeOperation"], Awaitable[None]]


@dataclass(repr=False)
class NodeOperation:
    """The steps that one node takes in one rollout slot."""

    node: Node
    """The node, at the address where it is now."""
    kind: StepKind | None = None
    """The first step. None for a plain reboot, which is in no plan."""
    action: Action | None = None
    """Changes the node, or prepares it for the provider that does."""
    follow_up: Action | None = None
    """Completes the change after the provider's part, if the node holds a slot."""
    config: str = ""
    """The machine config that the node gets, if any."""
    shared: Mapping[StepKind, RolloutStep] = frozendict()
    """The steps of the plan that the action and the follow-up take, because they share a drain."""

    change: NodeChange = field(default_factory=NodeChange)
    """How the scheduler orders and soaks the node."""
    interrupted: Collection[str] = ()
    """The nodes that an interrupted run has drained. They go first."""
    is_live: bool = False
    """The node only gets a config that needs no reboot."""
    has_later_step: bool = False
    """The node takes another step in this update, which may be what its pods need."""
    needs_slot: bool = True
    """False if there is no working cluster to protect. No gate then waits for any node's health."""
    is_repair: bool = False
    """The operation completes an earlier one, so it waits for no other node."""
    gains_disks: bool = False
    """The machine gets disks during the action, so only the effect gate can tell whether its config fits them."""
    locks_quorum: bool = False
    """A provider stops the machine after the action, which etcd cannot foresee."""

    prior: PriorState = field(default_factory=PriorState)
    """The node's state before it went down, if it did."""
    has_restarted: bool = False
    """The whole change takes effect with a reboot, so any renewal of the Lease since then counts."""
    is_powered_off: bool = False
    may_be_cordoned: bool = False
    holds_quorum_lock: bool = False
    provider_step: AsyncExitStack = field(default_factory=AsyncExitStack)
    """Holds what lasts until the provider has made its change."""

    @property
    def is_joining(self) -> bool:
        """Whether the node gets its first config."""
        return self.kind is StepKind.JOIN

    def note_outage(self, prior: PriorState) -> None:
        """Remember the best state that the node had before any of its reboots."""
        self.prior = PriorState(self.prior.was_ready or prior.was_ready, self.prior.was_serving or prior.was_serving)
