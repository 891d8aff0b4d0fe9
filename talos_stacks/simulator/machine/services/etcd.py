"""The etcd service of one control plane: waits, bootstraps or joins, votes, leaves."""

import asyncio
import contextlib
import time
from collections.abc import Sequence
from typing import TYPE_CHECKING

from talos_stacks.simulator.machine.http import Client
from talos_stacks.simulator.machine.kubernetes.endpoints import api_servers
from talos_stacks.simulator.machine.pki import client_context
from talos_stacks.simulator.machine.services.etcd_client import EtcdError, EtcdUnreachableError, Gateway
from talos_stacks.simulator.machine.services.etcd_join import initial_cluster, join
from talos_stacks.simulator.machine.services.etcd_membership import Membership
from talos_stacks.simulator.machine.services.etcd_process import EtcdProcess, peer_url

if TYPE_CHECKING:
    from talos_stacks.simulator.machine.boot_session import Session

# Simulated seconds between Talos's attempts; real etcd is asked no more often than every _POLL real seconds.
_JOIN = 3.0
_JOIN_FOR = 1800.0  # after that the service has failed, until somebody bootstraps or reboots the machine
_AT_LEAST = 60.0  # real seconds, of both
_PROMOTE = 15.0
_PROMOTE_FOR = 600.0  # a learner that has not caught up by then stays one until the service starts again
_RESTART = 5.0
_HEALTH = 20.0
_POLL = 0.2
_LEAVE_ATTEMPTS = 30
# Service messages, from the recordings controlplane-learner and controlplane-quorum-lost.
_LEARNER = "etcdserver: rpc not supported for learner"
_STARTED = "Started task etcd"
_FIRST_CHECK = 4.0  # real seconds until the health check of a silent member times out
_NO_QUORUM = "context deadline exceeded"


class Etcd:
    """The service while the machine runs. Owns the child process and this machine's place in the cluster."""

    def __init__(self, session: "Session") -> None:
        """Prepare; ``run`` does the work."""
        self._session = session
        self._machine = session.machine
        self._world = session.machine.world
        self.process = EtcdProcess(self._world.etcd, session.machine.directory)
        self.state, self.message, self.healthy = "Waiting", 'Waiting for service "cri" to be "up"', False
        self._bootstrap = asyncio.Event()
        self.bootstrap_failed = False
        self._recover = self._unchecked = self._left = False
        self._client: Client | None = None
        self._learner = 0
        self._membership = Membership(self._machine, self._world.members, session.settings.etcd_ca)

    @property
    def member(self) -> int:
        """This machine's member id, 0 while it has none."""
        return self._machine.member

    def local(self) -> Gateway:
        """This member alone; raises EtcdError when it does not run."""
        return self._gateway([self._session.address])

    def cluster(self) -> Gateway:
        """Every control plane's member, this one first."""
        others = [host for host in self._others() if host != self._session.address]
        return self._gateway([self._session.address, *others] if self.process.alive else others)

    def at(self, hosts: Sequence[str]) -> Gateway:
        """The members at these hosts, the first that answers counts."""
        return self._gateway(hosts)

    @property
    def bootstrapping(self) -> bool:
        """Whether a bootstrap was asked for in this boot."""
        return self._bootstrap.is_set()

    def bootstrap(self, *, recover: bool = False, unchecked: bool = False) -> None:
        """Start a new cluster here, from the snapshot if that is wanted; the caller has checked that there is no data.

        ``unchecked`` takes a snapshot without a hash.
        """
        self._recover, self._unchecked = recover, unchecked
        if self.state == "Failed":  # BootstrapEtcd replaces the service before the call returns
            self.state, self.message = "Preparing", "Running pre state"
        self._bootstrap.set()

    async def run(self) -> None:
        """Bring the member up and keep it up, until cancelled."""
        while self._machine.fault("clock-skew"):
            self.message = "Waiting for time sync"
            await self._world.clock.sleep(_JOIN, at_least=_POLL)
        self.state, self.message = "Preparing", "Running pre state"
        pair = self.process.write_certificates(
            self._session.settings.etcd_ca, self._session.hostname, self._session.address
        )
        self._client = Client(client_context(self._session.settings.etcd_ca.crt, pair))
        initial = {} if self.process.has_data else await self._initial()
        while True:
            await self.process.start(self._session.hostname, self._session.address, initial)
            self.state, self.message = "Running", _STARTED
            stall = self.process.stall(lambda: self._machine.fault_value("etcd-slow", "stalls"))
            watch = asyncio.gather(self._watch_health(), self._promote(), stall)
            try:
                code = await self.process.wait()
            finally:
                watch.cancel()
                await asyncio.gather(watch, return_exceptions=True)
                self._down("stopped")
            if self._left:
                return
            failure = f'task "etcd" failed: exit code {128 - code if code < 0 else code}'
            self.state, self.message = "Waiting", f"Error running Containerd(etcd), going to restart forever: {failure}"
            await self._world.clock.sleep(_RESTART, at_least=1.0)

    async def stop(self, *, cut: bool) -> None:
        """End the child: politely, or as a power cut does."""
        await (self.process.kill() if cut else self.process.stop())
        if self._client:
            self._client.close()
        self._down("power" if cut else "stopped")
        self.state, self.message = "Finished", "Service finished successfully"

    async def leave(self) -> None:
        """Leave the cluster, stop and lose the data; raises EtcdError when the others do not let it go."""
        if self.member:
            await self._be_removed()
        self._left = True
        await self.stop(cut=False)
        self.process.wipe()
        self._machine.member = 0
        if self._session.kubeapi:
            self._session.kubeapi.close()  # it knows no other member than the one that was here

    async def _be_removed(self) -> None:
        for left in reversed(range(_LEAVE_ATTEMPTS)):
            try:
                await self.remove(self.member)
                return
            except EtcdError as error:
                if "member not found" in str(error):  # an attempt whose answer was lost
                    self._membership.left(self.member)
                    return
                if not left or not any(word in str(error) for word in ("unhealthy cluster", "server stopped")):
                    raise
            await asyncio.sleep(1.0)  # etcd wants every member connected for five real seconds

    async def remove(self, member: int) -> None:
        """Take any member out of the cluster; raises EtcdError."""
        await self.cluster().requiring_leader().remove(member)
        self._membership.left(member)

    def _others(self) -> list[str]:
        peers = self._world.control_planes(self._session.settings)
        sessions = [peer.session for peer in peers if peer.session and peer.session is not self._session]
        return [session.address for session in sessions if session.etcd and session.etcd.process.alive]

    async def _known(self) -> list[str]:
        """Where members may be: the machines that discovery knows, and the API servers of a cluster that has real ones.

        Another cluster's etcd is stacked on them, as kubeadm's is, or it cannot be joined.
        """
        found = self._others()
        if self._world.kubernetes:
            found += [host for host in await api_servers(self._session.settings) if host != self._session.address]
        return list(dict.fromkeys(found))

    def _gateway(self, hosts: Sequence[str]) -> Gateway:
        if not self._client or not hosts:
            raise EtcdUnreachableError("etcd does not run")
        return Gateway(hosts, self._client)

    async def _initial(self) -> dict[str, str]:
        """Join or, once that is asked for, make a cluster; returns what etcd is told about that."""
        clock = self._world.clock
        # The engine is no faster in a lab, and with hundreds of machines it comes to the bootstrap minutes later.
        until = time.monotonic() + clock.real(_JOIN_FOR, at_least=max(_AT_LEAST, 3 * len(self._world.machines)))
        while True:
            if self._bootstrap.is_set() and (made := await self._make()) is not None:
                return made
            if self.state != "Failed" and time.monotonic() > until:
                self._fail("etcd-failed", "failed to build initial etcd cluster")
            if self.state == "Failed":
                await self._bootstrap.wait()
                continue
            with contextlib.suppress(EtcdError):
                return await self._join()
            with contextlib.suppress(TimeoutError):
                await asyncio.wait_for(self._bootstrap.wait(), clock.real(_JOIN, at_least=_POLL))

    async def _make(self) -> dict[str, str] | None:
        session, cluster = self._session, self._membership.cluster
        if self._recover:
            if not self._machine.snapshot.exists():  # recording controlplane-bootstrap-recover-without-snapshot
                why = "error verifying snapshot: stat /var/lib/etcd.snapshot: no such file or directory"
                self._fail("etcd-restore-failed", why)
                return None
            where = (self._world.etcdutl, self._machine.snapshot, session.hostname, session.address)
            if why := await self.process.restore(*where, unchecked=self._unchecked):
                self._fail("etcd-restore-failed", f"error recovering from the snapshot: {why}")
                return None
            self._machine.snapshot.unlink()
            self._machine.restored = True
            self._machine.record("etcd-restored", cluster=cluster)
            return {}
        self._machine.record("etcd-bootstrap", cluster=cluster)
        own = f"{session.hostname}={peer_url(session.address)}"
        return {"initial-cluster": own, "initial-cluster-state": "new"}

    def _fail(self, event: str, why: str) -> None:
        """Fail the service before etcd starts. Talos does not retry: only a bootstrap or a reboot starts it again."""
        self.bootstrap_failed = self.bootstrap_failed or self.bootstrapping
        self.state, self.message = "Failed", f"Failed to run pre stage: {why}"
        self._bootstrap.clear()
        self._machine.record(event, why=why)

    async def _join(self) -> dict[str, str]:
        name, url = self._session.hostname, peer_url(self._session.address)
        gateway = self._gateway(await self._known())
        self._learner = await join(gateway, name, url, self._membership.left)
        self._membership.is_member(self._learner)
        self._machine.record("etcd-member-added", member=f"{self._learner:016x}", learner=True)
        return await initial_cluster(gateway, name, self._learner)

    async def _promote(self) -> None:
        clock = self._world.clock
        until = time.monotonic() + clock.real(_PROMOTE_FOR, at_least=_AT_LEAST)
        while time.monotonic() < until:
            await clock.sleep(_PROMOTE, at_least=_POLL)
            behind = self._machine.fault("etcd-behind")
            for host in await self._known() if self._learner and not behind else ():
                with contextlib.suppress(EtcdError):
                    await self._gateway([host]).promote(self._learner)
                    self._learner = 0
                    self._membership.up()
                    self._machine.record("etcd-voting", cluster=self._membership.cluster)
                    break

    async def _watch_health(self) -> None:
        first_check = time.monotonic() + _FIRST_CHECK
        while True:
            if self.message == _STARTED and time.monotonic() > first_check:
                self.message = _NO_QUORUM  # a member that has never had a leader serves no client
            with contextlib.suppress(EtcdError):
                status = await self.local().status()
                self._membership.is_member(int(status["header"]["member_id"]))
                self._membership.up()
                if status.get("isLearner"):  # also one that was cut off before it could vote
                    self._learner = self.member
                self.healthy = await self._membership.check(self.local())
                failure = _LEARNER if status.get("isLearner") else _NO_QUORUM
                self.message = "Health check successful" if self.healthy else failure
            await self._world.clock.sleep(_HEALTH if self.healthy else 1.0, at_least=_POLL if not self.healthy else 1.0)

    def _down(self, why: str) -> None:
        self._membership.down(why)
        self.healthy = False
