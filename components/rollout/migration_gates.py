"""What must hold before a machine joins or leaves a kubeadm cluster, or takes the address of its API."""

import asyncio
from collections.abc import Awaitable, Callable, Collection, Sequence

from talos_stacks.clients.talos import Credentials, etcd, https
from talos_stacks.clients.talos.cluster import wait_to_join
from talos_stacks.clients.talos.conditions import Unmet
from talos_stacks.clients.talos.kubernetes import PORT
from talos_stacks.clients.talos.polling import Patience, until_met
from talos_stacks.clients.talos.pool import has_talos
from talos_stacks.lifecycle.node.spec import Machine
from talos_stacks.topology import KubeadmNode, Node, Topology

from .etcd_backup import keep_snapshot

_STOP_KEEPALIVED = "stop it there (`sudo systemctl stop keepalived`): the nodes of Talos's take the address at once"


class BeforeTakingOver:
    """Owns whether this run has begun to move machines, and whether it has looked for some that went back."""

    def __init__(
        self,
        topology: Topology,
        planes: Sequence[Node | KubeadmNode],
        credentials: Callable[[], Awaitable[Credentials]],
        patience: Patience,
        departures: Collection[str] = (),
    ) -> None:
        """Ask nobody yet; ``planes`` are the control planes of both kinds, ``departures`` who has gone by the state."""
        self._topology = topology
        self._planes = planes
        self._credentials = credentials
        self._patience = patience
        old = topology.kubeadm.nodes if topology.kubeadm else ()
        self._gone = [each for each in old if each.name in departures]
        self._looked: asyncio.Task[None] | None = None
        self._begun: asyncio.Task[None] | None = None
        self._old = [str(plane.address) for plane in planes if not has_talos(plane)]

    async def nobody_went_back(self) -> None:
        """Look once a run. Raises ``pulumi.RunError`` with the machines that are kubeadm's again."""
        if self._looked is None:
            self._looked = asyncio.create_task(self._look())
        await asyncio.shield(self._looked)

    async def _look(self) -> None:
        from .reverted_nodes import refuse_gone_back  # a preview asks no machine

        if self._gone:
            await refuse_gone_back(self._gone, self._planes, await self._credentials())

    async def taking_the_vip(self, node: Node) -> None:
        """Wait until keepalived has let the address go: two owners are worse than none. Raises NotReady."""
        vip = str(self._topology.network.vip)

        async def look() -> Unmet | None:
            at_vip, *own = await asyncio.gather(*(https.certificate(each, PORT) for each in (vip, *self._old)))
            if at_vip is None or at_vip not in own:
                return None
            holder = self._old[own.index(at_vip)]
            return Unmet(f"{holder} holds {vip}", _STOP_KEEPALIVED, f"keepalived to let {vip} go")

        await until_met(node, look, self._patience)

    async def joining(self, node: Node) -> None:
        """Wait until the cluster may have one more. Raises what `begin` does.

        A control plane waits until every member of etcd is up and votes.
        """
        if node.is_controlplane:
            await wait_to_join(node, self._planes, await self._credentials(), patience=self._patience)
        await self.begin()

    async def serving(self, node: Node) -> None:
        """Wait until a control plane that kept its address serves as the others do. Raises NotReady.

        One at a new address is compared with the machine that it replaces, right before that one goes.
        """
        from talos_stacks.lifecycle.kubeadm_removal.verify import serves_alike  # a preview asks no machine

        async def another() -> Machine | Unmet:
            views = await etcd.views(fleet, self._planes)
            if others := [view for view in views if view.up and view.address != str(node.address)]:
                return Machine.of(min(others, key=has_talos))
            return Unmet("none is up", "restore the quorum first", "another control plane to compare it with")

        async with self._patience.fleet(await self._credentials()) as fleet:
            other = await until_met(node, another, self._patience)
            await serves_alike(other, Machine.of(node), fleet, self._patience)

    async def begin(self) -> None:
        """Ask once a run whether the first machine may move, unless one did before, and keep a snapshot.

        Raises ``pulumi.RunError`` with everything that a preflight finds, NotReady, KubernetesError and SnapshotError.
        """
        if self._begun is None:
            self._begun = asyncio.create_task(self._begin())
        await asyncio.shield(self._begun)

    async def _begin(self) -> None:
        from .migration_preflight import passed  # a preview asks no machine

        await self.nobody_went_back()
        planes = [Machine.of(each) for each in sorted(self._planes, key=has_talos)]
        credentials = await self._credentials()
        async with passed(self._topology, planes, credentials, self._patience):
            await keep_snapshot(self._topology, self._planes, credentials, self._patience, before="move")
