"""Take the steps that share one drain, in the gate of the first. Their own resources then find nothing left to do.

A rollout slot cannot pass from one resource to the next: Pulumi may not start the next one before other nodes' steps,
which wait for that slot.
"""

from collections.abc import Collection
from dataclasses import replace

import pulumi

from talos_stacks.clients.talos import ApplyMode, Code, TalosError
from talos_stacks.core.errors import OperationError
from talos_stacks.lifecycle.health.polling import QUICK_PROBE, label
from talos_stacks.lifecycle.node.config_change import ConfigChange
from talos_stacks.lifecycle.node.config_trial import MARK, running_early_config, unstage
from talos_stacks.lifecycle.node.etcd_restart import guarding_etcd_restart
from talos_stacks.lifecycle.node.reboot import NodeReboot
from talos_stacks.lifecycle.node.spec import Outage, PriorState
from talos_stacks.lifecycle.rollout.operation import NodeOperation
from talos_stacks.lifecycle.rollout.plan import StepKind
from talos_stacks.lifecycle.talos_upgrade.run import upgrade_node
from talos_stacks.machineconfig.derived_patches import grub_arguments
from talos_stacks.machineconfig.impact import effects_of_texts
from talos_stacks.machinery import parse_configuration
from talos_stacks.machinery.releases.versions import parse_tag
from talos_stacks.topology import Node

from ..resources.node import talos_installation
from .context import Planner, RolloutContext, RolloutPart, warn_of_deviation
from .early_config import PullSettings, installer_amendment, version_amendment, with_installer_settings
from .gates import Gates


class SharedDrain(RolloutPart):
    """The action of an operation with shared steps. Their config has passed the runner's gates by then."""

    def __init__(self, context: RolloutContext, planner: Planner, gates: Gates) -> None:
        super().__init__(context)
        self._planner = planner
        self._gates = gates
        self.pull_settings = PullSettings(context, planner)

    async def prepare_upgrade(self, node: Node) -> None:
        """Give a node the parts of its new config that its installer and its first boot need."""
        desired, applied = await self._registry.config_of(node.name), self._state.nodes.get(node.name)
        if not (desired and applied):
            return
        amendments = [installer_amendment(desired, applied.text, grub_arguments(self._topology, node))]
        installed, talos = self._state.releases.get(node.name), self._topology.talos_of(node).contract
        running = parse_tag(installed.version) if installed else None
        if running and running.contract < talos:
            old = parse_configuration(applied.text, str(running), lenient=True)
            # This comes last, because any other amendment would drop an empty list of search domains again.
            amendments.append(version_amendment(desired, old, talos))
        for amendment in filter(None, amendments):
            await amendment.apply(node, await self._credentials(), self._wait_options)

    async def run(self, operation: NodeOperation) -> None:
        """Take the shared steps. The runner uncordons the node afterward."""
        node = operation.node
        config = operation.config
        operation.may_be_cordoned = True
        if config:
            await self._gates.network.expect_untried(node, config)
        if StepKind.UPGRADE in operation.shared:
            await self._upgrade(operation, await self._config_for_upgrade(operation))
        if config and await self._would_change(node, config):
            await self._gates.check_hardware(node, is_new=False)
            change = await self._reboot_into(node, config, _within(operation, self._outage(node)))
            operation.note_outage(change.prior)

    async def has_booted(self, node: Node, config: str) -> bool:
        """Return whether a node runs an early config that its ConfigurationApply does not change."""
        running = await running_early_config(node, await self._credentials(), QUICK_PROBE)
        return bool(running) and not effects_of_texts(running, config, self._topology.talos_of(node).minor)

    async def repair(self, interrupted: Collection[str]) -> None:
        """Correct the early config that has left a node unhealthy. Its upgrade, which comes first, would never end."""
        credentials = await self._credentials()
        for node in self._topology.nodes:
            # Only Kubernetes knows the interrupted nodes, and it may be down with a control plane.
            if (
                node.hold
                or node.name not in self._state.nodes
                or not (node.is_controlplane or node.name in interrupted)
            ):
                continue
            if not await running_early_config(node, credentials, QUICK_PROBE):
                continue
            config = await self._planner.early_config(node)
            if await self._would_change(node, config) and not await self._gates.probe.is_ready(node):
                pulumi.log.info(f"{label(node)}: is not ready since a failed update, so its config is corrected first")
                await self.correct(node, config)

    async def correct(self, node: Node, config: str) -> None:
        """Give a broken node an early config at once, with a reboot if the config needs one."""
        await self._gates.runner.run(
            NodeOperation(node, StepKind.CONFIG, self._correct_config, config=config, needs_slot=False)
        )

    async def _correct_config(self, operation: NodeOperation) -> None:
        node = operation.node
        await self._reboot_into(node, operation.config, self._outage(node))
        credentials = await self._credentials()
        async with (
            guarding_etcd_restart(self._outage(node), operation.config, credentials, self._wait_options),
            self._wait_options.client_pool(credentials) as client_pool,
        ):
            await (await client_pool.client(node)).apply(MARK + operation.config, mode=ApplyMode.NO_REBOOT)

    async def _would_change(self, node: Node, config: str) -> bool:
        return not await self.has_booted(node, self._for_installer(node, config))

    async def _config_for_upgrade(self, operation: NodeOperation) -> str:
        """Return the config if the upgrade's reboot can boot it, and otherwise an empty string."""
        step = operation.shared.get(StepKind.CONFIG)
        if step is None or step.reboots:
            return ""
        if not await self._gates.hardware.fits(operation.node):
            _warn_of_second_reboot(operation.node, "it does not pass the hardware check before the upgrade")
            return ""
        return operation.config

    async def _upgrade(self, operation: NodeOperation, config: str) -> None:
        """Upgrade the node and leave it cordoned. ``config`` is staged last, so that no other boot can find it."""
        node = operation.node

        async def before_reboot(reboot: NodeReboot, prior: PriorState) -> None:
            operation.note_outage(prior)
            if not config:
                return
            try:
                await reboot.stage_config(MARK + self._for_installer(node, config))
            except TalosError as error:
                if error.code is not Code.INVALID_ARGUMENT:
                    raise
                _warn_of_second_reboot(node, "its running Talos version rejects that config")

        await self.pull_settings.apply(node)  # It may have been down when the other nodes got them.
        await self.prepare_upgrade(node)
        credentials, report = await self._credentials(), self._wait_options.report
        release = talos_installation(self._topology, node, self._schematics[node.name], self._control_planes)
        try:
            await upgrade_node(
                _within(operation, release), credentials, report, adopt=False, in_shared_drain=before_reboot
            )
        except OperationError:
            await unstage(node, credentials, QUICK_PROBE)
            raise

    def _for_installer(self, node: Node, config: str) -> str:
        """A staged upgrade installs with the config that the node boots."""
        if not self._topology.rollout.staged:
            return config
        parsed = parse_configuration(config)
        extended = with_installer_settings(parsed, parsed, grub_arguments(self._topology, node))
        return extended.text if extended != parsed else config

    async def _reboot_into(self, node: Node, config: str, task: Outage) -> ConfigChange:
        change = ConfigChange(task, MARK + config, await self._credentials(), self._wait_options)
        for_any_change = self._topology.rollout.apply_mode == "reboot"
        await change.reboot_if_needed(self._topology.talos_of(node), for_any_change=for_any_change)
        return change


def _within[T: Outage](operation: NodeOperation, task: T) -> T:
    """Drop the health checks once the node is drained. They have passed before, and need not pass without it."""
    return replace(task, health_checks=task.health_checks.passed()) if operation.prior.was_serving else task


def _warn_of_second_reboot(node: Node, reason: str) -> None:
    warn_of_deviation(node, f"reboots once more for its config, in the same drain, because {reason}")
