"""The steps that run before and after a platform's provider changes a node's machine."""

from collections.abc import Awaitable, Callable
from dataclasses import dataclass
from functools import partial

import pulumi

from talos_stacks.lifecycle.node.spec import Outage
from talos_stacks.lifecycle.node.task_inputs import outage_fields
from talos_stacks.topology import Node

from .context import NodeTurn, RolloutContext, RolloutPart


@dataclass(frozen=True)
class PowerBehavior:
    """How a platform's provider treats the power of a machine in an update."""

    powers_off: Callable[[pulumi.ResourceHookArgs], bool] = lambda _: False
    """Returns whether an update powers the machine off."""
    starts_stopped_machines: bool = False
    """Whether an update ends by starting a machine that is off. Only then may Talos be shut down first."""
    is_running: Callable[[str], Awaitable[bool | None]] | None = None
    """Returns whether the platform reports a node's machine as running, or None if that is unknown."""
    check_update: Callable[[pulumi.ResourceHookArgs], Awaitable[None]] | None = None
    """Raises ``pulumi.RunError`` if the platform would reject an update."""


class MachineChangeSteps(RolloutPart):
    """Drains and shuts down a node before its platform powers the machine off."""

    def __init__(self, context: RolloutContext, power: PowerBehavior) -> None:
        super().__init__(context)
        self._power = power

    async def prepare(self, args: pulumi.ResourceHookArgs, node: Node, turn: NodeTurn) -> None:
        """Drain the node and shut it down, as far as the update needs and the provider allows."""
        from talos_stacks.lifecycle.node.power_off import prepare_power_off  # not needed in a preview

        if self._power.check_update:  # again, because the node may have waited long for its slot
            await self._power.check_update(args)
        if not self._power.powers_off(args):
            return
        is_running = partial(self._power.is_running, node.name) if self._power.is_running else None
        if self._power.starts_stopped_machines and is_running and await is_running() is None:
            raise pulumi.RunError(f"{node.name}: not drained, because the platform does not report its power state")
        turn.prior = await prepare_power_off(
            Outage(**outage_fields(self._topology, node, self._control_planes)),
            await self._credentials(),
            self._wait_options.report,
            shut_down=self._power.starts_stopped_machines,
            is_running=is_running,
            holds_quorum_lock=turn.holds_quorum_lock,
        )
        turn.is_powered_off = turn.may_be_cordoned = True

    async def is_running_again(self, node: Node, turn: NodeTurn) -> bool | None:
        """Return whether a machine runs after a change that may have powered it off, or None if that is unknown."""
        if not turn.is_powered_off:
            return True
        return await self._power.is_running(node.name) if self._power.is_running else None


def describe_stopped_machine(node: Node) -> str:
    """Describe a machine that a change has left off."""
    return (
        f"{node.name}: its machine was stopped for this change, and the platform does not report it as running again;"
        " start it there, or run `talos-stacks up --refresh`"
    )
