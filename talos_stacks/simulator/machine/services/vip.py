"""The VIP election: the control plane node that holds a leased key in etcd serves the VIP.

The holder keeps the VIP while its API server is down, and steps down when its kubelet stops (Talos v1.13.9
controllers/network/operator/vip.go). It resigns through its own etcd member. If that is gone or cut off, as after a
change of the node's address, the VIP has no holder until the lease expires (seen on Talos v1.14.0-rc.1).
"""

import asyncio
import contextlib

from talos_stacks.simulator.journal import JournalEvent
from talos_stacks.simulator.machine.context import BootContext
from talos_stacks.simulator.machine.etcd_client import EtcdError
from talos_stacks.simulator.machine.views import ApiServerView

_LEASE = 10  # real seconds, because etcd runs in real time; Talos uses a longer lease
_ROUND_INTERVAL = 0.5
_STEP_DOWN_ROUNDS = 3  # rounds that a node sits out after it steps down


class VipElection:
    """One control plane node's part in the election for one VIP. ``held`` is whether this node serves it."""

    def __init__(self, session: BootContext, ip: str, kubeapi: ApiServerView) -> None:
        self.ip = ip
        self.held = False
        self._session = session
        self._kubeapi = kubeapi
        self._key = f"talos:v1:vip:election:{ip}"
        self._lease = ""
        self._stopped = False
        self._rounds_to_skip = 0  # remaining rounds in which this node does not campaign

    async def run(self) -> None:
        """Campaign for the VIP and renew its lease, until stopped or canceled."""
        while not self._stopped:
            try:
                await self._run_round()
            except EtcdError:
                self.drop()
                self._lease = ""
            await asyncio.sleep(_ROUND_INTERVAL)

    async def resign(self) -> None:
        """Leave the election and revoke the lease, so that another node takes the VIP immediately."""
        self._stopped = True
        await self._revoke_lease()

    async def _revoke_lease(self) -> None:
        self.drop()
        lease, self._lease = self._lease, ""
        if lease and self._session.etcd and not self._is_cut_off():
            with contextlib.suppress(EtcdError):
                await self._session.etcd.local().call("/v3/lease/revoke", {"ID": lease})

    def step_down(self) -> None:
        """Release the VIP, and campaign again after the other nodes have had their chance."""
        if self.held:
            self._rounds_to_skip = _STEP_DOWN_ROUNDS
            self.drop()
            self._session.spawn(self._revoke_lease())

    def drop(self) -> None:
        if self.held:
            self.held = False
            self._kubeapi.release(self.ip)
            self._session.record(JournalEvent.VIP_RELEASED, ip=self.ip)

    def _is_cut_off(self) -> bool:
        """Return whether the node's member has lost all others. The lab's etcd processes themselves never do."""
        session = self._session
        peers = [peer for peer in session.control_planes() if peer.hardware.uuid != session.hardware.uuid]
        members = [peer.address for peer in peers if peer.etcd and peer.etcd.alive]
        if not members:
            return False
        has_moved = session.etcd is not None and session.etcd.address != session.address
        return has_moved or not any(map(session.can_send_to, members))

    async def _run_round(self) -> None:
        etcd = self._session.etcd
        if etcd is None or not etcd.healthy or self._is_cut_off():
            return self.drop()
        client = etcd.local()
        if self._rounds_to_skip and await client.get(self._key) != self._session.hardware.uuid.encode():
            self._rounds_to_skip -= 1  # only once its own key is gone, which takes a while if etcd is slow
        if not self.held and (self._rounds_to_skip or not self._kubeapi.running):
            return await self._revoke_lease()
        if self.held:
            alive = (await client.call("/v3/lease/keepalive", {"ID": self._lease})).get("result", {})
            return None if int(alive.get("TTL", 0)) > 0 else self.drop()
        own_id, holder = self._session.hardware.uuid, await client.get(self._key)
        if holder == own_id.encode():
            await client.delete(self._key)  # left by a boot that lost power, so nothing renews its lease
        elif holder:
            return None
        self._lease = str((await client.call("/v3/lease/grant", {"TTL": str(_LEASE)}))["ID"])
        holds = await client.claim(self._key, own_id, self._lease) == own_id
        if holds and not self._stopped and await self._kubeapi.hold(self.ip):
            self.held = True
            self._session.record(JournalEvent.VIP_TAKEN, ip=self.ip)
        return None
