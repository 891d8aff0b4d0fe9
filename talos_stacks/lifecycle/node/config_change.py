"""Prepare a running node for a new machine config. If the config needs a reboot, stage it, drain and reboot.

Left to the apply, Talos would reboot at once with all pods on the node, or from 1.14 on not reboot at all.
"""

from talos_stacks.clients.kubernetes import KubernetesError
from talos_stacks.clients.talos import ApplyMode, Code, Credentials, NotReady, TalosError
from talos_stacks.clients.talos.errors import INTERRUPTED
from talos_stacks.clients.talos.models import Stage
from talos_stacks.core import progress
from talos_stacks.lifecycle.health.installation import unattended_installation
from talos_stacks.lifecycle.health.polling import FAST_BACKOFF, NODE_PROBE, Report, WaitOptions, poll_until
from talos_stacks.lifecycle.health.unmet import Unmet
from talos_stacks.lifecycle.node.kubernetes_node import MachineNode
from talos_stacks.lifecycle.node.outage import NodeOutage
from talos_stacks.lifecycle.node.reboot import GOING_DOWN
from talos_stacks.lifecycle.node.spec import NodeRef, NodeTask, Outage, PriorState
from talos_stacks.machineconfig.diff import compare, parse_documents
from talos_stacks.machineconfig.impact import effects_of_texts, with_apply_mode
from talos_stacks.machineconfig.impact_table import Impact
from talos_stacks.machinery import ConfigError
from talos_stacks.machinery.releases.versions import Version


async def stage_and_reboot(
    task: Outage, configuration: str, credentials: Credentials, report: Report, *, has_cluster: bool = True
) -> PriorState:
    """Drain the node, stage the config and reboot. Return the node's state before.

    This succeeds once the node has rebooted, healthy or not: a bad config must reach the Pulumi state, or reverting it
    would be no change.
    Raises NotReady, TalosError, KubernetesError, DrainError and OperationError.
    """
    wait_options = WaitOptions(timeout=task.timeout, backoff=FAST_BACKOFF, report=report)
    async with wait_options.client_pool(credentials) as client_pool:
        outage = NodeOutage(task, client_pool, wait_options, has_cluster=has_cluster)
        return await outage.reboot(await outage.calls.current_boot(), configuration)


async def uncordon_node(
    task: NodeTask, credentials: Credentials, wait_options: WaitOptions, *, is_starting: bool = False
) -> bool:
    """Remove the cordon of this or an earlier update. Return False if it may still be there.

    That is so if Kubernetes is unreachable, or if the node ``is_starting`` and has to stay out of the load balancers.
    """
    async with wait_options.client_pool(credentials) as client_pool:
        try:
            return await MachineNode(task, client_pool, wait_options).release_cordon(is_starting=is_starting)
        except NotReady, KubernetesError:
            return False


class ConfigChange:
    """A pending config change of one node."""

    def __init__(
        self,
        task: Outage,
        config: str,
        credentials: Credentials,
        wait_options: WaitOptions,
        *,
        has_cluster: bool = True,
    ) -> None:
        """Without ``has_cluster``, no control plane has etcd, so that there is neither quorum nor a Node."""
        self._has_cluster = has_cluster
        self._task = task
        self._config = config
        self._credentials = credentials
        self._wait_options = wait_options
        self.is_uncordoned = False
        """Whether the cordon of this or an interrupted update is known to be gone."""
        self.dry_run_error = ""
        """Why the node could not report whether it needs a reboot."""
        self.prior = PriorState()
        """The node's state before its reboot, if it was rebooted."""

    async def reboot_if_needed(self, talos: Version, *, for_any_change: bool) -> bool:
        """Stage the config and reboot the node if that is needed. The apply that follows then changes nothing.

        Args:
            talos: The Talos version to assume if the node's own cannot be parsed.
            for_any_change: Reboot even for a change that Talos can apply live.

        Returns:
            False if the node cannot report whether it needs a reboot, so that the apply may still cause one.
        """
        reasons = await self._find_reboot_reasons(talos, for_any_change=for_any_change)
        if reasons is None:
            return False
        if reasons:
            report = self._wait_options.report
            report(progress.activity(self._task.machine, f"its configuration needs a reboot: {', '.join(reasons)}"))
            self.prior = await stage_and_reboot(
                self._task, self._config, self._credentials, report, has_cluster=self._has_cluster
            )
        if not self._has_cluster:
            return True
        # Without a reboot, do not wait for the Kubernetes API: this config may be what repairs it.
        wait_options = self._wait_options if reasons else NODE_PROBE
        self.is_uncordoned = await uncordon_node(self._task, self._credentials, wait_options, is_starting=True)
        return True

    async def _find_reboot_reasons(self, talos: Version, *, for_any_change: bool) -> list[str] | None:
        """Return the config paths that need a reboot, or None if that is unknown.

        An interrupted update may have left the node rebooting. It is queried once it is back.
        """
        machine = self._task.machine

        async def query() -> list[str] | Unmet | None:
            client = await client_pool.client(machine)
            try:
                stage = (await client.machine_status()).stage
                if stage.is_going_down:
                    return GOING_DOWN
                if stage is Stage.INSTALLING or (stage is Stage.BOOTING and await unattended_installation(client)):
                    return []  # The installation ends with a reboot, and an earlier one would lose the config.
                dry_run = await client.apply(self._config, mode=ApplyMode.AUTO, dry_run=True)
                running = (await client.version()).release or talos
                effects = effects_of_texts(await client.machine_configuration(), self._config, running.minor)
            except TalosError as error:
                if error.code is Code.INVALID_ARGUMENT:
                    raise
                if error.code in INTERRUPTED:
                    return Unmet(error.message, error.hint, "the node to report whether the change needs a reboot")
                self.dry_run_error = error.message
                return None  # The node was reset, or its current config is what needs fixing.
            effects = with_apply_mode(effects, "reboot" if for_any_change else "auto", running.minor)
            reasons = [effect.subject for effect in effects if effect.impact is Impact.REBOOT]
            if not reasons and dry_run.mode is ApplyMode.REBOOT:
                reasons = ["reported by Talos"]
            return reasons

        async with self._wait_options.client_pool(self._credentials) as client_pool:
            return await poll_until(machine, query, self._wait_options)


async def has_config(machine: NodeRef, config: str, credentials: Credentials) -> bool:
    """Return whether a node is known to run a config. A rotation or talosctl may have written it in another layout."""
    try:
        async with NODE_PROBE.client_pool(credentials) as client_pool:
            running = await (await client_pool.client(machine)).machine_configuration()
        return running == config or not compare(parse_documents(running), parse_documents(config))
    except TalosError, ConfigError:
        return False
