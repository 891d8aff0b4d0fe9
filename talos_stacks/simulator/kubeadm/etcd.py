"""The etcd that is stacked on one control plane of a kubeadm cluster."""

import asyncio
import contextlib
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from urllib.parse import urlsplit

from talos_stacks.simulator.clock import Clock
from talos_stacks.simulator.machine import durations
from talos_stacks.simulator.machine.child import Child
from talos_stacks.simulator.machine.http import Client
from talos_stacks.simulator.machine.pki import Authority, Pair, client_context
from talos_stacks.simulator.machine.services.etcd_client import EtcdError, Gateway
from talos_stacks.simulator.machine.services.etcd_join import initial_cluster
from talos_stacks.simulator.machine.services.etcd_membership import Host, Membership

_POLL = 0.2  # real seconds: etcd keeps real time
_CLIENT = "apiserver-etcd-client"


class StackedEtcd:
    """Owns the process and what the journal says of this member. ``healthy``: a majority answers it."""

    def __init__(
        self, host: Host, members: dict[int, str], child: Child, pki: Path, address: str, *, founder: bool
    ) -> None:
        """Nothing runs yet; ``pki`` is kubeadm's folder, ``members`` as ``Membership`` wants it.

        One of the members that begin together is the ``founder``: there is one bootstrap of a cluster.
        """
        self._host, self._child, self._founder = host, child, founder
        pair = Pair((pki / f"{_CLIENT}.crt").read_bytes(), (pki / f"{_CLIENT}.key").read_bytes())
        authority = Authority((pki / "etcd/ca.crt").read_bytes())
        self._client = Client(client_context(authority.crt, pair))
        self._membership = Membership(host, members, authority)
        self._local = self._others = Gateway([address], self._client)
        self._joins = False
        self._known: dict[int, str] = {}  # where the members are, by id
        self.healthy = False

    @property
    def cluster(self) -> str:
        """What the journal calls the cluster."""
        return self._membership.cluster

    @property
    def alive(self) -> bool:
        """Whether the process runs."""
        return self._child.alive

    def join(self, hosts: Sequence[str]) -> None:
        """Be a new member when it runs next, let in by those at ``hosts``; its data is gone."""
        self._founder, self._joins, self._others = False, True, Gateway(hosts, self._client)

    async def run(self, arguments: Mapping[str, str], clock: Clock, stalls: Callable[[], float]) -> None:
        """Keep the member up until cancelled, as a kubelet does with its static pod: also one that was removed.

        It stands still for the part ``stalls`` of every second.
        """
        while self._joins:
            with contextlib.suppress(EtcdError):
                arguments = {**arguments, **await self._let_in(arguments["name"], arguments["listen-peer-urls"])}
                self._joins = False
            await asyncio.sleep(_POLL)
        while True:
            await self._child.start(arguments.items())
            watch = asyncio.gather(self._watch(), self._child.stall(stalls))
            try:
                await self._child.wait()
            finally:
                watch.cancel()
                await asyncio.gather(watch, return_exceptions=True)
            await self._look(Gateway([*self._known.values()], self._client))
            self._down("stopped")
            await clock.sleep(durations.RETRY, at_least=1.0)

    async def cut(self) -> None:
        """End it as a lost power supply does."""
        await self._child.kill()
        self._client.close()
        self._down("power")

    async def _let_in(self, name: str, url: str) -> dict[str, str]:
        """Have the others add a learner, as `kubeadm join` does; return what its manifest says of that."""
        known = next((member.id for member in await self._others.members() if url in member.peer_urls), 0)
        return await initial_cluster(self._others, name, known or await self._others.add_learner(url))

    async def _watch(self) -> None:
        while True:
            with contextlib.suppress(EtcdError):
                status = await self._local.status()
                member, first = int(status["header"]["member_id"]), not self._host.member
                if status.get("isLearner"):
                    await self._others.promote(member)  # refused until it has caught up
                self._membership.is_member(member)
                self._membership.up()
                if first:
                    self._host.record("etcd-bootstrap" if self._founder else "etcd-voting", cluster=self.cluster)
                self.healthy = await self._membership.check(self._local)
                await self._look(self._local)
            await asyncio.sleep(1.0 if self.healthy else _POLL)

    async def _look(self, gateway: Gateway) -> None:
        """See who left: somebody may have removed a member with kubeadm or etcdctl, of which nobody tells the lab."""
        with contextlib.suppress(EtcdError):
            found = await gateway.members()
            for member in self._known.keys() - {member.id for member in found}:
                self._membership.left(member)
            hosts = {member.id: urlsplit(url).hostname for member in found for url in member.client_urls}
            self._known = {member: host for member, host in hosts.items() if host}

    def _down(self, why: str) -> None:
        self._membership.down(why)
        self.healthy = False
