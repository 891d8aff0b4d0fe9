"""The gates that check the effect of a config, and that apply a network change in try mode first."""

import asyncio
import contextlib
import math
from collections import defaultdict
from collections.abc import AsyncIterator, Iterable, Iterator
from functools import partial
from typing import override

import pulumi

from talos_stacks.clients.talos import NotReady, TalosError
from talos_stacks.core.concurrency import Once
from talos_stacks.findings import join_names, parse_path
from talos_stacks.lifecycle.health.lease import renewal_timeout
from talos_stacks.lifecycle.health.polling import NODE_PROBE, label, retry_unknown
from talos_stacks.lifecycle.health.unmet import Unknown
from talos_stacks.lifecycle.inspection.effects import GATED, Inspection
from talos_stacks.lifecycle.inspection.node_marks import marks_in
from talos_stacks.lifecycle.node import config_trial
from talos_stacks.lifecycle.node.config_trial import MARK, ConfigTrial, Gate, TrialError, trial_end
from talos_stacks.lifecycle.node.spec import NodeRef
from talos_stacks.lifecycle.rollout.effects import EffectCheck, MarkGate
from talos_stacks.lifecycle.rollout.health import HealthProbe
from talos_stacks.lifecycle.workload.spec import is_skipped
from talos_stacks.machineconfig import NodeFacts
from talos_stacks.machineconfig.checks.expected_settings import UNAPPLIED_CHECKS, Setting
from talos_stacks.machineconfig.diff import Change, parse_documents
from talos_stacks.machineconfig.immutable_fields import parse_pair
from talos_stacks.machineconfig.impact import effects_of_texts
from talos_stacks.machineconfig.ingress import CNI_CHANGE, is_cni_change_waived
from talos_stacks.machineconfig.network_changes import (
    is_firewall_change,
    is_same_except_for_rules,
    left_after_revert,
    network_changes,
    reason_not_to_try,
    subject_of,
    trial_seconds,
)
from talos_stacks.machineconfig.provenance.lookup import SourceLookup
from talos_stacks.machineconfig.provenance.trace import Origin
from talos_stacks.machinery import ConfigError, Configuration, parse_configuration
from talos_stacks.topology import Node
lazy from talos_stacks.lifecycle.node.pod_network import PodNetworkWatch

from .context import RolloutContext, RolloutPart

_RECOVERY_SECONDS = 60.0
"""How long a node may take to become healthy before a trial, such as after the revert of an earlier one."""
_MAX_CAUSES = 5
_PROBES = 3
"""On how many nodes of a role the pod network is probed, as long as the probes prove nothing."""
_MANUAL = "docs/how-to/networking.md#if-a-correct-change-is-reverted"


class EffectGate(EffectCheck):
    """Keeps a config that has failed on one node from the others, also in later updates."""

    def __init__(self, context: RolloutContext) -> None:
        super().__init__(context.topology, context.control_planes, context.credentials, context.wait_options)
        self._state = context.state
        self._registry = context.registry
        self._unchanged = Once(self._inspect_unchanged_nodes)

    @override
    async def record(self, node: Node, *, is_new: bool = False) -> None:
        await super().record(node, is_new=is_new)
        if is_new and node.name in self._state.nodes:
            self.record_unknown(node)

    async def reject_known_failure(self, node: Node, config: str) -> None:
        """Raise RunError if the node would get a change that has failed on another node. Call `record` first.

        Pulumi records an apply as done even if its gate fails, so each repeated update would break one more node.
        """
        before = self._before[node.name]
        desired = (await self._inspect_with_retry([node], config))[node.name]
        pending = desired.new_since(before)
        if not (pending or before.unknown or desired.unknown):
            return
        for name, other in (await self._unchanged()).items():
            if name == node.name:
                continue
            if reason := next(_objections(before, desired, name, other), None):
                raise pulumi.RunError(f"{node.name} was not changed, because {reason}")
            # A node that is down must not block the others, whose change may be its repair.
            if any(fault in pending for effect in other.unknown for fault in desired.faults.get(effect, ())):
                pulumi.log.warn(f"{node.name}: cannot check whether its change has already failed on {name}")

    async def wait_for_new_cluster(self) -> None:
        """Wait for the nodes that were configured without a rollout slot, in this update or in an interrupted one."""
        has_run_before = self._state.kubeconfig or self._state.is_import(self._topology)
        if not has_run_before:
            self._before, self._after = {}, {}
            gates = {node.name: await self._mark_gate(node, is_new=True) for node in self._topology.nodes}
            self._mark_gates = {name: gate for name, gate in gates.items() if gate.is_required}
        nodes = (node for node in self._topology.nodes if node.name in self._before or not has_run_before)
        await self.wait(*(node for node in nodes if node.name not in self._after))

    async def report(self) -> None:
        """Warn about the faults that remain on any node. Call this once every node has finished."""
        others = await self.inspect_all(node for node in self._topology.nodes if node.name not in self._after)
        for name, inspection in (self._after | others).items():
            for fault in inspection.all_faults:
                pulumi.log.warn(f"{name}: {fault}")

    @override
    async def _desired_config(self, node: Node) -> str:
        return await self._registry.config_of(node.name)

    @override
    async def _mark_gate(self, node: Node, *, is_new: bool) -> MarkGate:
        desired = await self._desired_config(node)
        if is_new or node.name not in self._state.nodes:
            return MarkGate(self._topology, desired, is_required=bool(marks_in(desired)))
        changing = marks_in(self._state.nodes[node.name].text) ^ marks_in(desired)
        has_drift = node.name in self._state.ahead.drift and node.name in self._state.ahead.configs
        return MarkGate(self._topology, desired, changing, is_required=bool(changing) or has_drift)

    async def _inspect_unchanged_nodes(self) -> dict[str, Inspection]:
        nodes = [node for node in self._topology.nodes if node.name in self._state.nodes]
        queries = (retry_unknown(partial(self._has_new_config, node), self._wait_options) for node in nodes)
        configured, silent = [], {}
        for node, answer in zip(nodes, await asyncio.gather(*queries), strict=True):
            if isinstance(answer, Unknown):
                silent[node.name] = Inspection({}, {effect.name: answer.seen for effect in GATED})
            elif answer:
                configured.append(node)
        return await self._inspect_with_retry(configured) | silent

    async def _has_new_config(self, node: Node) -> bool | Unknown:
        """A shared drain and a move give a node its config before the state has it."""
        desired = await self._desired_config(node)
        if self._state.nodes[node.name].text == desired:
            return True
        async with NODE_PROBE.client_pool(await self._credentials()) as client_pool:
            try:
                active = await (await client_pool.client(node)).machine_configuration()
            except TalosError as error:
                return Unknown.from_error(error)
        if active.startswith(MARK):
            return True
        try:
            return is_same_except_for_rules(parse_configuration(active, lenient=True), parse_configuration(desired))
        except ConfigError:
            return False


def _objections(before: Inspection, desired: Inspection, name: str, other: Inspection) -> Iterator[str]:
    """Describe each fault of the node ``name`` that a change repeats, or may repeat because a probe has failed."""
    pending = desired.new_since(before)
    unknown = before.unknown | desired.unknown
    for effect, faults in other.faults.items():
        for fault in (fault for fault in faults if fault.blocks):
            may_be_requested = effect in desired.unknown or any(map(fault.is_like, desired.faults.get(effect, ())))
            if any(map(fault.is_like, pending)):
                yield f"the change fails on {name}: {fault}"
            elif effect in unknown and may_be_requested:
                yield (
                    f"its {effect} cannot be checked ({unknown[effect]}), and the change may be what fails on {name}:"
                    f" {fault}; try again, or fix or waive that fault"
                )


def describe_causes(
    changes: Iterable[Change], facts: NodeFacts, running: Configuration, lookup: SourceLookup
) -> list[str]:
    """Return each patch with its first changed line and the stack file keys behind it, and then the removals."""
    settings = [setting for find in UNAPPLIED_CHECKS.values() for setting in find(facts) if setting.key]
    has_own_link = getattr(facts.node, "link", None) is not None
    traced = [(change, lookup.origin_of(facts.node.name, change)) for change in changes]

    def name_keys(found: Iterable[Setting]) -> str:
        keys = dict.fromkeys(
            "platform.link" if setting.key == "link" and not has_own_link else setting.key for setting in found
        )
        files = dict.fromkeys(lookup.file_of(parse_path(key)) for key in keys)
        return f"{join_names(keys)} in {join_names(files)}" if keys else ""

    def describe_patch(origin: Origin) -> str:
        keys = name_keys(setting for setting in settings if setting.patch == origin.file and not setting.is_in(running))
        return f"{keys} through {origin}" if keys else str(origin)

    def describe_removal(subject: str) -> str:
        keys = name_keys(setting for setting in settings if setting.forms[0].document == subject)
        return f"the removal of a value from {subject}" + (f", which follows {keys}" if keys else "")

    patches = {origin.file: origin for _, origin in reversed(traced) if origin}
    replaced = {change.document.partition("/")[0] for change, origin in traced if origin}
    removed = (subject_of(change) for change, _ in traced if change.document.partition("/")[0] not in replaced)
    return [
        *(describe_patch(patches[file]) for file in sorted(patches)),
        *map(describe_removal, dict.fromkeys(removed)),
    ]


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
                f" `up` again, or see {_MANUAL}"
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
