"""Wait until a node's config has taken effect. Only a fault that the change has caused stops a rollout."""

import asyncio
import math
from collections.abc import Iterable, Sequence, Set
from contextlib import suppress
from dataclasses import dataclass, field, replace

from talos_stacks.clients.kubernetes import Client, KubernetesError, nodes
from talos_stacks.clients.talos import NotReady, TalosError
from talos_stacks.clients.talos.pool import Addressable, ClientPool
from talos_stacks.core import progress
from talos_stacks.lifecycle.health.polling import (
    ONE_SLOW_TRY,
    ONE_TRY,
    QUICK_PROBE,
    WaitOptions,
    all_of,
    label,
    poll_until,
)
from talos_stacks.lifecycle.health.unmet import Unmet
from talos_stacks.lifecycle.inspection.effects import GATED, SECURE_BOOT, Inspection, RunningNode, inspect_node
from talos_stacks.lifecycle.inspection.fit import SECURE_BOOT_OFF
from talos_stacks.lifecycle.inspection.node_marks import CHANGING, Mark, MarkChanges, marks_in, record_of
from talos_stacks.lifecycle.node.config_trial import is_on_trial
from talos_stacks.lifecycle.node.kubernetes_node import poll_api
from talos_stacks.lifecycle.node.spec import with_moved
from talos_stacks.lifecycle.rollout.health import GetCredentials
from talos_stacks.machinery import ConfigError, parse_configuration
from talos_stacks.topology import KubeadmNode, Node, Topology

_WAITING_FOR_MARKS = "its Node to have the labels and taints of its config"


@dataclass
class MarkGate:
    """One node's change of labels and taints."""

    topology: Topology
    desired: str = field(default="", repr=False)
    """The config that the node has at the end of the rollout, or "" if it keeps its active one."""
    changing: Set[Mark] = frozenset()
    """The marks that this config adds or drops."""
    is_required: bool = False
    """Whether the Node is known to need a change. Otherwise the gate passes without Kubernetes, as a repair must."""

    async def record(self, node: Node, control_planes: Sequence[Addressable], client_pool: ClientPool) -> None:
        """Store ``changing`` for the run after an interruption, if Kubernetes accepts that."""

        async def annotate(api: Client) -> None:
            if found := await _find(api, node):
                await nodes.annotate(api, found.name, record_of(self.changing, found))

        with suppress(NotReady, KubernetesError):
            await poll_api(client_pool, control_planes, node, QUICK_PROBE, annotate)

    async def wait(
        self, node: Node, control_planes: Sequence[Addressable], client_pool: ClientPool, wait_options: WaitOptions
    ) -> None:
        """Change the Node until it matches the node's active config. Raises NotReady."""

        async def converge(api: Client) -> Unmet | None:
            try:
                configs = await (await client_pool.client(node)).machine_configurations()
            except TalosError as error:
                return Unmet(error.message, error.hint, _WAITING_FOR_MARKS)
            active = configs.get("v1alpha1", "")
            if is_on_trial(configs) or marks_in(active) != marks_in(self.desired or configs.get("persistent", active)):
                return None  # The gate of a later step or of a reboot follows the final config.
            return await self._change(api, node, active, wait_options)

        if not self.is_required:
            with suppress(NotReady, KubernetesError):
                return await poll_api(client_pool, control_planes, node, ONE_TRY, converge)
        try:
            if self.is_required:
                await poll_api(client_pool, control_planes, node, wait_options, converge)
        except KubernetesError as error:
            raise NotReady(
                label(node), _WAITING_FOR_MARKS, str(error), "fix the cause, and run `talos-stacks up`"
            ) from None

    async def _change(self, api: Client, node: Node, config: str, wait_options: WaitOptions) -> Unmet | None:
        found = await _find(api, node)
        if found is None:
            return Unmet(
                "its Node is not registered", f"see `talosctl -n {node.address} logs kubelet`", _WAITING_FOR_MARKS
            )
        changes = MarkChanges.of(self.topology, node, config, found, self.changing)
        if changes.actions or changes.released:
            self.is_required = True
            wait_options.report(progress.activity(node, "setting the labels and taints of its Node"))
            found = await nodes.patch(api, found.name, changes.patch(found))
        if remaining := MarkChanges.of(self.topology, node, config, found, self.changing).actions:
            hint = "look for an admission policy that changes Nodes"
            return Unmet(f"Kubernetes ignores the request to {', '.join(remaining)}", hint, _WAITING_FOR_MARKS)
        if CHANGING in found.annotations:
            await nodes.annotate(api, found.name, {CHANGING: None})
        return None


async def _find(api: Client, node: Node) -> nodes.Node | None:
    """A kubeadm machine can have its successor's address."""
    found = await nodes.node_at(api, str(node.address), node.name)
    return None if found is None or found.is_foreign else found


RETRY_SECONDS = 35.0
"""How long a failure must last to be final. Talos retries a failed volume every 30 s (block/volume_manager.go)."""
_CONCURRENCY = 20
_NO_FAULTS = Inspection({}, {})
_WAITING_FOR = "its config to take effect"


class EffectCheck:
    """Inspects a node before and after its change. A new node has no faults before."""

    def __init__(
        self,
        topology: Topology,
        control_planes: Sequence[Node | KubeadmNode],
        credentials: GetCredentials,
        wait_options: WaitOptions,
    ) -> None:
        self._topology = topology
        self._control_planes = control_planes
        self._credentials = credentials
        self._wait_options = wait_options
        self._slots = asyncio.Semaphore(_CONCURRENCY)
        self._before: dict[str, Inspection] = {}
        self._after: dict[str, Inspection] = {}
        self._mark_gates: dict[str, MarkGate] = {}

    async def record(self, node: Node, *, is_new: bool = False) -> None:
        """Note the faults that a node has before a change, and the labels and taints that change."""
        self._after.pop(node.name, None)
        self._before[node.name] = _NO_FAULTS if is_new else (await self._inspect_with_retry([node]))[node.name]
        gate = self._mark_gates[node.name] = await self._mark_gate(node, is_new=is_new)
        if gate.changing:
            async with ONE_SLOW_TRY.client_pool(await self._credentials()) as client_pool:
                await gate.record(node, self._control_planes, client_pool)

    def record_unknown(self, node: Node) -> None:
        """Note a node whose earlier faults nobody knows. It may have run without Secure Boot, which is no failure."""
        self._before[node.name] = Inspection({SECURE_BOOT.name: [SECURE_BOOT_OFF]}, {})

    async def wait(self, *nodes: Node, timeout: float | None = None) -> None:
        """Wait until the nodes have no new fault. Raises NotReady, early if Talos has given up.

        A node that has passed `record` also gets the labels and taints of its config.
        """
        wait_options = replace(self._wait_options, timeout=timeout or self._wait_options.timeout)

        async def wait_for(node: Node) -> None:
            self._after[node.name] = await poll_until(node, lambda: self._probe(client_pool, node), wait_options)
            if gate := self._mark_gates.get(node.name):
                await gate.wait(node, self._control_planes, client_pool, wait_options)

        async with self._wait_options.client_pool(await self._credentials()) as client_pool:
            await all_of(map(wait_for, nodes))

    def follow(self, moved: Node) -> None:
        self._control_planes = with_moved(self._control_planes, moved)

    async def _desired_config(self, node: Node) -> str:
        """Return the config that the node has at the end of the rollout, or "" if it keeps its active one."""
        return ""

    async def _mark_gate(self, node: Node, *, is_new: bool) -> MarkGate:
        return MarkGate(self._topology)

    async def _probe(self, client_pool: ClientPool, node: Node) -> Inspection | Unmet:
        before, now = self._before.get(node.name, _NO_FAULTS), await self._inspect(client_pool, node)
        faults = now.new_since(before)
        if faults:  # a VM's devices and image change before its config, which may then stop asking for them
            desired = await self._inspect(client_pool, node, await self._desired_config(node))
            faults = [fault for fault in faults if fault in desired.all_faults or desired.unknown]
        if faults:
            seen = "; ".join(f"{fault.subject}: {fault.problem}" for fault in faults)
            hint = "; ".join(dict.fromkeys(fault.hint for fault in faults))
            is_pending = all(fault.is_pending for fault in faults)
            return Unmet(seen, hint, _WAITING_FOR, final_after=math.inf if is_pending else RETRY_SECONDS)
        for name, error in now.unknown.items():
            if name not in before.unknown:
                return Unmet(f"cannot check the {name}: {error}", "see `talos-stacks status`", _WAITING_FOR)
        return now

    async def _inspect_with_retry(self, nodes: Sequence[Node], config: str = "") -> dict[str, Inspection]:
        """Repeat each incomplete inspection once, so that one lost call does not decide a gate."""
        inspections = await self.inspect_all(nodes, config)
        if incomplete := [node for node in nodes if inspections[node.name].unknown]:
            inspections |= await self.inspect_all(incomplete, config)
        return inspections

    async def inspect_all(self, nodes: Iterable[Node], config: str = "") -> dict[str, Inspection]:
        """Inspect each node once, and change nothing."""
        async with ONE_SLOW_TRY.client_pool(await self._credentials()) as client_pool:
            inspections = {node.name: self._inspect(client_pool, node, config) for node in nodes}
            return dict(zip(inspections, await asyncio.gather(*inspections.values()), strict=True))

    async def _inspect(self, client_pool: ClientPool, node: Node, config: str = "") -> Inspection:
        """Compare a node with ``config``, or else with its active config. A staged config is not due yet."""
        async with self._slots:
            client = await client_pool.client(node)
            try:
                parsed = parse_configuration(config or await client.machine_configuration(), lenient=True)
            except (TalosError, ConfigError) as error:
                reason = error.message if isinstance(error, TalosError) else "its machine config cannot be parsed"
                return Inspection({}, {effect.name: reason for effect in GATED})
            return await inspect_node(RunningNode(self._topology, node, client, parsed), GATED)
