"""The steps that run before and after a platform's provider changes a node's machine."""

from collections.abc import Awaitable, Callable
from dataclasses import dataclass, replace
from functools import partial

import pulumi

from talos_stacks.health.probes import NODE_PROBE
from talos_stacks.lifecycle.node.spec import Outage, PriorState
from talos_stacks.lifecycle.node.task_inputs import outage_fields
from talos_stacks.topology import Node

from .context import RolloutContext, RolloutPart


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
    """Drains and shuts down a node before its platform powers the machine off, and uncordons it afterwards."""

    def __init__(self, context: RolloutContext, power: PowerBehavior) -> None:
        super().__init__(context)
        self._power = power
        self._prior: dict[str, PriorState] = {}
        """For each node that `prepare` has made ready for a power-off, its state before."""

    async def prepare(self, args: pulumi.ResourceHookArgs, node: Node, *, holds_quorum_lock: bool = False) -> None:
        """Drain the node and shut it down, as far as the update needs and the provider allows."""
        from talos_stacks.lifecycle.node.power_off import prepare_power_off  # not needed in a preview

        if self._power.check_update:  # again, because the node may have waited long for its slot
            await self._power.check_update(args)
        if not self._power.powers_off(args):
            return
        is_running = partial(self._power.is_running, node.name) if self._power.is_running else None
        if self._power.starts_stopped_machines and is_running and await is_running() is None:
            raise pulumi.RunError(f"{node.name}: not drained, because the platform does not report its power state")
        self._prior[node.name] = await prepare_power_off(
            self._outage(node),
            await self._credentials(),
            self._wait_options.report,
            shut_down=self._power.starts_stopped_machines,
            is_running=is_running,
            holds_quorum_lock=holds_quorum_lock,
        )

    def prior_state(self, node: Node) -> PriorState | None:
        """Return the node's state before its power-off, if it had one."""
        return self._prior.get(node.name)

    async def is_running_again(self, node: Node) -> bool | None:
        """Return whether a machine runs after a change that may have powered it off, or None if that is unknown."""
        if node.name not in self._prior:
            return True
        return await self._power.is_running(node.name) if self._power.is_running else None

    def warn_if_left_off(self, node: Node) -> None:
        """After the provider has failed, warn that nothing has started the machine again."""
        if node.name in self._prior:
            pulumi.log.warn(describe_stopped_machine(node))

    async def uncordon(self, node: Node, *, wait: bool) -> None:
        """Remove the cordon of this or an interrupted change. ``wait`` gives the Kubernetes API the full timeout."""
        from talos_stacks.lifecycle.node.staged_config import uncordon_node

        if self._prior.pop(node.name, None) is None:
            return
        wait_options = self._wait_options if wait else replace(self._wait_options, timeout=NODE_PROBE.timeout)
        if not await uncordon_node(self._outage(node), await self._credentials(), wait_options):
            pulumi.log.warn(f"{node.name}: may still be cordoned; the next successful update uncordons it")

    def _outage(self, node: Node) -> Outage:
        return Outage(**outage_fields(self._topology, node, self._control_planes))


def describe_stopped_machine(node: Node) -> str:
    """Describe a machine that a change has left off."""
    return (
        f"{node.name}: its machine was stopped for this change, and the platform does not report it as running again;"
        " start it there, or run `talos-stacks up --refresh`"
    )
