"""The gate that applies a node's network change in try mode, before the Talos provider applies the config."""

import asyncio
import contextlib
import math
from collections import defaultdict
from collections.abc import AsyncIterator
from functools import partial

import pulumi

from talos_stacks.clients.talos import NotReady
from talos_stacks.findings import join_names
from talos_stacks.lifecycle.health.kubelet import renewal_timeout
from talos_stacks.lifecycle.health.polling import label
from talos_stacks.lifecycle.node import config_trial
from talos_stacks.lifecycle.node.config_markers import trial_end
from talos_stacks.lifecycle.node.config_trial import ConfigTrial, Gate, TrialError
from talos_stacks.lifecycle.node.spec import NodeRef
from talos_stacks.lifecycle.rollout.health import HealthProbe
from talos_stacks.lifecycle.workload.spec import is_skipped
from talos_stacks.machineconfig import NodeFacts
from talos_stacks.machineconfig.diff import Change, parse_documents
from talos_stacks.machineconfig.immutable_fields import parse_pair
from talos_stacks.machineconfig.impact import effects_of_texts
from talos_stacks.machineconfig.ingress import CNI_CHANGE, is_cni_change_waived
from talos_stacks.machineconfig.network_changes import (
    is_firewall_change,
    left_after_revert,
    network_changes,
    reason_not_to_try,
    subject_of,
    trial_seconds,
)
from talos_stacks.machinery import parse_configuration
from talos_stacks.topology import Node

from ..changes.network_causes import describe_causes
from .context import RolloutContext, RolloutPart
from .effect_gate import EffectGate

_RECOVERY_SECONDS = 60.0
"""How long a node may take to become healthy before a trial, such as after the revert of an earlier one."""
_MAX_CAUSES = 5
_PROBES = 3
"""On how many nodes of a role the pod network is probed, as long as the probes prove nothing."""
_MANUAL = "docs/how-to/network-changes.md"


class NetworkGate(RolloutPart):
    """A failed trial fails the hook before the apply, so the state keeps the config that the node reverts to."""

    def __init__(self, context: RolloutContext, probe: HealthProbe, effects: EffectGate) -> None:
        super().__init__(context)
        self._probe, self._effects, self._causes = probe, effects, context.causes
        self._running: dict[str, str] = {}
        self._untried: set[str] = set()
        self._probing = asyncio.Lock()
        self._probes_left: dict[str, int] = defaultdict(lambda: _PROBES)
        self._reverted_on = ""

    async def record(self, node: Node) -> None:
        """Note a running node's config, once the trial of an interrupted update is over. Call this before any apply."""
        self._running[node.name] = await self._probe.wait_for_config(node)

    async def expect_untried(self, node: Node, config: str) -> None:
        """Prepare the gate after a recorded node's change for a network change that no trial has verified."""
        recorded = self._running.get(node.name)
        if recorded and _changes(recorded, config):
            self._untried.add(node.name)
            if node.is_controlplane:  # Its own kubelet needs no network to reach its API server.
                await (await self._probe.gates()).leases.record_dependents(node, self._topology.workers)

    async def try_change(self, node: Node, config: str, *, has_cluster: bool = True) -> None:
        """Try a config that changes the network of a recorded node, and keep it if it works. Raises RunError."""
        await self.expect_untried(node, config)
        recorded, leases = self._running.pop(node.name, ""), (await self._probe.gates()).leases
        if not self._needs_trial(node, recorded, config):
            return
        running = await self._probe.wait_for_config(node)  # The node may have rebooted into the config meanwhile.
        if not self._needs_trial(node, running, config):
            return
        gate = await self._choose_gate(node) if has_cluster else None
        minor = self._topology.talos_of(node).minor
        effects = effects_of_texts(running, config, minor)
        seconds = trial_seconds(self._topology.rollout, effects, is_control_plane=node.is_controlplane)
        if leases.is_required(node):
            seconds = max(seconds, math.ceil(config_trial.SETTLE + renewal_timeout(config)))
        self._untried.discard(node.name)
        trial = ConfigTrial(node, config, seconds, await self._credentials(), self._wait_options)
        try:
            async with self._with_pod_network(node, gate, _changes(running, config)) as whole_gate:
                await trial.run(whole_gate, lasting=left_after_revert(running, config, minor))
        except TrialError as error:
            causes = join_names(self._describe_causes(node, running, config), limit=_MAX_CAUSES)
            raise pulumi.RunError(
                f"{label(node)}: the network change from {causes} was not kept: {error}. Correct the change and run"
                f" `up` again, or see {_MANUAL}#if-a-correct-change-is-reverted"
            ) from None

    async def settle(self, node: Node) -> None:
        """Let a network change without a trial take effect, so that the health gate does not see the old network."""
        if node.name in self._untried:
            self._untried.remove(node.name)
            await asyncio.sleep(config_trial.SETTLE)

    def _needs_trial(self, node: Node, running: str, config: str) -> bool:
        """A tried config whose timer was stopped is still unproven, even if it equals the new one."""
        if not running or not (_changes(running, config) or trial_end(running)):
            return False
        effects = effects_of_texts(running, config, self._topology.talos_of(node).minor)
        return not reason_not_to_try(self._topology.rollout, effects)

    async def _choose_gate(self, node: Node) -> Gate:
        """A node that is unhealthy already need not recover, because that may take this change on other nodes too."""
        try:
            await self._probe.wait_until_healthy(node, timeout=min(_RECOVERY_SECONDS, self._wait_options.timeout))
        except NotReady:
            pulumi.log.warn(f"{node.name}: is unhealthy already, so its network change is kept even if it stays so")
            return partial(self._wait_for_effects, node)
        return partial(self._wait_for_health, node)

    @contextlib.asynccontextmanager
    async def _with_pod_network(
        self, node: Node, gate: Gate | None, changes: tuple[Change, ...]
    ) -> AsyncIterator[Gate | None]:
        """Add the pod network to the gate of a firewall change, until one node of this role has passed it."""
        from talos_stacks.lifecycle.node.pod_network import PodNetworkWatch  # not needed in a preview

        is_checked = self._topology.rollout.workload_check.enabled and not is_skipped()
        is_needed = gate is not None and is_checked and any(map(is_firewall_change, changes))
        if is_needed and is_cni_change_waived(self._topology):
            # The new CNI starts during the trial, and takes the routes of the probe pods whatever the rules say.
            pulumi.log.info(f"{node.name}: the pod network is not checked, because {CNI_CHANGE} is waived")
        elif gate and is_needed:
            async with self._probing:
                if self._reverted_on:
                    raise pulumi.RunError(f"stopped: {node.name} was not changed because {self._reverted_on} failed")
                if self._probes_left[node.role]:
                    servers = [NodeRef.of(server) for server in self._control_planes]
                    async with self._wait_options.client_pool(await self._credentials()) as client_pool:
                        watch = PodNetworkWatch(NodeRef.of(node), servers, client_pool, self._wait_options)
                        async with contextlib.aclosing(watch):
                            await watch.note()
                            self._reverted_on = node.name  # until its trial has passed
                            yield partial(_wait_in_turn, gate, watch.wait)
                            self._reverted_on = ""
                    self._probes_left[node.role] = 0 if watch.can_tell else self._probes_left[node.role] - 1
                    return
        yield gate

    async def _wait_for_health(self, node: Node, seconds: float) -> None:
        async def wait_until_healthy(timeout: float) -> None:
            await self._probe.wait_until_healthy(node, timeout=timeout)

        await _wait_in_turn(wait_until_healthy, partial(self._wait_for_effects, node), seconds)

    async def _wait_for_effects(self, node: Node, seconds: float) -> None:
        """The Lease comes first, so that its wait ends before the revert lets the kubelet renew it."""
        await (await self._probe.gates()).leases.wait(node, timeout=seconds)
        await self._effects.wait(node, timeout=seconds)

    def _describe_causes(self, node: Node, running: str, config: str) -> list[str]:
        changes = _changes(running, config)
        if not (changes and self._causes):
            return [*dict.fromkeys(map(subject_of, changes))] or ["an interrupted update"]
        facts = NodeFacts(self._topology, node)
        return describe_causes(changes, facts, parse_configuration(running, lenient=True), self._causes)


async def _wait_in_turn(first: Gate, second: Gate, seconds: float) -> None:
    clock = asyncio.get_running_loop().time
    deadline = clock() + seconds
    await first(seconds)
    await second(max(deadline - clock(), 1))


def _changes(running: str, config: str) -> tuple[Change, ...]:
    return network_changes(*(parse_pair(running, config) or (parse_documents(running), parse_documents(config))))
