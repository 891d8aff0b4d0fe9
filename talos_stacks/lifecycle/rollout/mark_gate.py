"""Give a Node the labels and taints of its config. The node holds its rollout slot, because a taint can evict pods."""

from collections.abc import Sequence, Set
from contextlib import suppress
from dataclasses import dataclass, field

from talos_stacks.clients.kubernetes import Client, KubernetesError, nodes
from talos_stacks.clients.talos import NotReady, TalosError
from talos_stacks.clients.talos.pool import Addressable, ClientPool
from talos_stacks.core import progress
from talos_stacks.lifecycle.health.conditions import Unmet
from talos_stacks.lifecycle.health.polling import WaitOptions, label
from talos_stacks.lifecycle.health.probes import ONE_TRY, QUICK_PROBE
from talos_stacks.lifecycle.health.try_mode import is_on_trial
from talos_stacks.lifecycle.inspection.node_marks import CHANGING, Mark, MarkChanges, marks_in, record_of
from talos_stacks.lifecycle.node.kubernetes_node import poll_api
from talos_stacks.topology import Node, Topology

_WAITING_FOR = "its Node to have the labels and taints of its config"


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
                return Unmet(error.message, error.hint, _WAITING_FOR)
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
            raise NotReady(label(node), _WAITING_FOR, str(error), "fix the cause, and run `talos-stacks up`") from None

    async def _change(self, api: Client, node: Node, config: str, wait_options: WaitOptions) -> Unmet | None:
        found = await _find(api, node)
        if found is None:
            return Unmet("its Node is not registered", f"see `talosctl -n {node.address} logs kubelet`", _WAITING_FOR)
        changes = MarkChanges.of(self.topology, node, config, found, self.changing)
        if changes.actions or changes.released:
            self.is_required = True
            wait_options.report(progress.activity(node, "setting the labels and taints of its Node"))
            found = await nodes.patch(api, found.name, changes.patch(found))
        if remaining := MarkChanges.of(self.topology, node, config, found, self.changing).actions:
            hint = "look for an admission policy that changes Nodes"
            return Unmet(f"Kubernetes ignores the request to {', '.join(remaining)}", hint, _WAITING_FOR)
        if CHANGING in found.annotations:
            await nodes.annotate(api, found.name, {CHANGING: None})
        return None


async def _find(api: Client, node: Node) -> nodes.Node | None:
    """A kubeadm machine can have its successor's address."""
    found = await nodes.node_at(api, str(node.address), node.name)
    return None if found is None or found.is_foreign else found
