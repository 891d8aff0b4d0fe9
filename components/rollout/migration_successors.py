"""The gate that ends a step of a kubeadm migration only when its Talos node can take pods."""

import asyncio
import contextlib
from collections.abc import AsyncIterator, Sequence
from dataclasses import replace

from talos_stacks.clients.kubernetes import Client, KubernetesError, nodes
from talos_stacks.clients.talos import NotReady
from talos_stacks.findings import join_names
from talos_stacks.lifecycle.health.polling import WaitOptions, warn
from talos_stacks.lifecycle.kubeadm_removal.successors import save_labels, wait_for_successor, wait_until_connected
from talos_stacks.lifecycle.node.kubernetes_node import has_ready_node, poll_api
from talos_stacks.lifecycle.node.spec import NodeRef
from talos_stacks.lifecycle.workload.spec import SKIP, is_skipped
from talos_stacks.machinery.sections import parse_shared
from talos_stacks.topology import KubeadmNode, Migration, Node

from .context import RolloutContext, RolloutPart


class SuccessorGate(RolloutPart):
    """Methods raise NotReady and KubernetesError.

    Pulumi records a join even if the wait after it fails. So each removal waits again for the nodes before it, and so
    does the end of the update. A change of a node that has joined passes none of these waits, as it may be the repair.
    """

    def __init__(self, context: RolloutContext, migration: Migration) -> None:
        super().__init__(context)
        self._migration = migration
        self._connected: set[str] = set()  # the nodes whose pod network this update has checked

    def api_servers(self, node: Node) -> list[NodeRef]:
        """Return the control planes that are in the cluster when a node's step begins, those with Talos first."""
        earlier = self._earlier(node)
        replaced = {other.replaces for other in earlier}
        members: list[Node | KubeadmNode] = [other for other in earlier if other.is_controlplane]
        remaining = [old for old in self._migration.control_planes if old.name not in replaced]
        members += sorted(remaining, key=lambda old: old.name == node.replaces)  # That one may be off already.
        return [NodeRef.of(member) for member in members]

    async def save_labels(self, node: Node, old: KubeadmNode) -> bool:
        """Save the labels of the kubeadm Node that a node replaces. Return whether that Node still exists."""
        config = await self._registry.config_of(node.name)
        configured = parse_shared(config, lenient=True).find("machine", "nodeLabels") if config else None

        async def save(api: Client) -> bool:
            found = await nodes.node_at(api, str(old.address), old.name)
            if found is None or not found.is_foreign:
                return False
            await save_labels(api, found, node.name, configured or ())
            return True

        async with self._wait_options.client_pool(await self._credentials()) as client_pool:
            return await poll_api(client_pool, self.api_servers(node), NodeRef.of(old), self._wait_options, save)

    @contextlib.asynccontextmanager
    async def joining(self, node: Node) -> AsyncIterator[None]:
        """Label the Node as soon as it registers during the block, and wait for it afterward."""
        servers = self._api_servers_after(node)

        async def label_early() -> None:
            with contextlib.suppress(NotReady, KubernetesError):  # The wait after the block reports these.
                await self._wait([node], servers, replace(self._wait_options, report=lambda _: None))

        labeling = asyncio.create_task(label_early())
        try:
            yield
        finally:
            labeling.cancel()
            await asyncio.wait([labeling])
        await self._wait([node], servers, self._wait_options)

    async def wait_for_earlier(self, node: Node) -> None:
        """Wait for every node that comes before this one, whichever update has joined it.

        A machine that is down has no pod to move, so its removal does not need the pod network.
        """
        earlier, servers, old = self._earlier(node), self.api_servers(node), self._migration.replaced_by(node)
        await self._wait_unless_skipped(earlier, servers)
        if earlier and old and await has_ready_node(old, servers, await self._credentials()) is not False:
            await self._wait_until_connected(earlier, servers)

    async def wait_for_all(self) -> None:
        """Wait for every node up to ``kubeadm.upTo``."""
        joined = self._migration.now
        servers = self._api_servers_after(joined[-1])
        await self._wait_unless_skipped(joined, servers)
        await self._wait_until_connected(joined, servers)

    def _earlier(self, node: Node) -> Sequence[Node]:
        names = [other.name for other in self._migration.order]
        return self._migration.order[: names.index(node.name)]

    def _api_servers_after(self, node: Node) -> list[NodeRef]:
        own = [NodeRef.of(node)] if node.is_controlplane else []
        return [*self.api_servers(node), *own]

    async def _wait_unless_skipped(self, joined: Sequence[Node], servers: Sequence[NodeRef]) -> None:
        if joined and is_skipped():
            names = join_names([node.name for node in joined], limit=3)
            warn(self._wait_options.report, f"not waiting for the Nodes of {names}, because {SKIP} is set")
            return
        await self._wait(joined, servers, self._wait_options)

    async def _wait_until_connected(self, joined: Sequence[Node], servers: Sequence[NodeRef]) -> None:
        unchecked = [NodeRef.of(node) for node in joined if node.name not in self._connected]
        if unchecked and self._topology.rollout.workload_check.enabled:
            async with self._wait_options.client_pool(await self._credentials()) as client_pool:
                await wait_until_connected(unchecked, servers, client_pool, self._wait_options)
            self._connected.update(node.name for node in unchecked)

    async def _wait(self, joined: Sequence[Node], servers: Sequence[NodeRef], wait_options: WaitOptions) -> None:
        async with wait_options.client_pool(await self._credentials()) as client_pool:
            for node in joined:
                await wait_for_successor(NodeRef.of(node), servers, client_pool, wait_options)
