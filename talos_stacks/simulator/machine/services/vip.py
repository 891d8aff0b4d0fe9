"""The shared address of the control planes: the one that holds a leased key in etcd serves it.

The holder keeps it while its API server is down, and steps down when its kubelet stops (Talos v1.13.9
controllers/network/operator/vip.go).
"""

import asyncio
import contextlib
from typing import TYPE_CHECKING

from talos_stacks.simulator.machine.services.etcd_client import EtcdError

if TYPE_CHECKING:
    from talos_stacks.simulator.machine.boot_session import Session
    from talos_stacks.simulator.machine.kubernetes.control_plane import ControlPlane
    from talos_stacks.simulator.machine.mini_apiserver.server import KubeApi

_LEASE = 10  # real seconds, as etcd keeps real time; Talos's own is longer
_BEAT = 0.5
_QUEUE = 3  # beats


class SharedAddress:
    """One control plane's part in the election for one address. Owns whether the address is held here."""

    def __init__(self, session: "Session", ip: str, kubeapi: "KubeApi | ControlPlane") -> None:
        """Take part once ``run`` is started."""
        self.ip = ip
        self.held = False
        self._session = session
        self._kubeapi = kubeapi
        self._key = f"talos:v1:vip:election:{ip}"
        self._lease = ""
        self._stopped = False
        self._yields = 0  # beats for which it leaves the address to others

    async def run(self) -> None:
        """Campaign, hold, lose, again; until stopped or cancelled."""
        while not self._stopped:
            try:
                await self._beat()
            except EtcdError:
                self.drop()
                self._lease = ""
            await asyncio.sleep(_BEAT)

    async def resign(self) -> None:
        """Give the address up so that another control plane has it at once."""
        self.stop()
        await self._give_up()

    async def _give_up(self) -> None:
        self.drop()
        lease, self._lease = self._lease, ""
        if lease and self._session.etcd:
            with contextlib.suppress(EtcdError):
                await self._session.etcd.cluster().call("/v3/lease/revoke", {"ID": lease})

    def step_down(self) -> None:
        """Give the address up, and campaign again behind the other control planes."""
        if self.held:
            self._yields = _QUEUE
            self.drop()
            self._session.spawn(self._give_up())

    def stop(self) -> None:
        """Take no further part."""
        self._stopped = True

    def drop(self) -> None:
        """Stop serving the address here."""
        if self.held:
            self.held = False
            self._kubeapi.release(self.ip)
            self._session.machine.record("vip-released", ip=self.ip)

    async def _beat(self) -> None:
        etcd = self._session.etcd
        if etcd is None or not etcd.healthy:
            return self.drop()
        self._yields = max(self._yields - 1, 0)
        if not self.held and (self._yields or not self._kubeapi.running):
            return await self._give_up()
        gateway = etcd.local()
        if self.held:
            alive = (await gateway.call("/v3/lease/keepalive", {"ID": self._lease})).get("result", {})
            return None if int(alive.get("TTL", 0)) > 0 else self.drop()
        own, holder = self._session.machine.hardware.uuid, await gateway.get(self._key)
        if holder == own.encode():
            await gateway.delete(self._key)  # of a boot whose power was cut: nobody keeps its lease
        elif holder:
            return None
        self._lease = str((await gateway.call("/v3/lease/grant", {"TTL": str(_LEASE)}))["ID"])
        holds = await gateway.claim(self._key, own, self._lease) == own
        if holds and not self._stopped and await self._kubeapi.hold(self.ip):
            self.held = True
            self._session.machine.record("vip-taken", ip=self.ip)
        return None
