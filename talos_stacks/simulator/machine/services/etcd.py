"""The etcd service of a control plane node up to Talos 1.14: wait, bootstrap or join, get promoted, and leave."""

import asyncio
import contextlib
import time
from collections.abc import Mapping, Sequence

from talos_stacks.simulator.journal import JournalEvent
from talos_stacks.simulator.machine import links, pulls
from talos_stacks.simulator.machine.context import BootContext, can_reach, is_synchronized
from talos_stacks.simulator.machine.etcd_client import CLIENT_PORT, EtcdClient, EtcdError, EtcdUnreachableError
from talos_stacks.simulator.machine.flags import extra_flags
from talos_stacks.simulator.machine.http import Client
from talos_stacks.simulator.machine.mini_apiserver import nodes
from talos_stacks.simulator.machine.pki import client_context
from talos_stacks.simulator.machine.services import etcd_member
from talos_stacks.simulator.machine.services.endpoints import api_servers
from talos_stacks.simulator.machine.services.etcd_member import EtcdProcess, MembershipRecorder, peer_url
from talos_stacks.simulator.machine.services.etcd_spec import select_addresses

# Talos's intervals and timeouts, in simulated seconds. The real etcd is polled at most every POLL real seconds.
JOIN_INTERVAL = 3.0
_JOIN_TIMEOUT = 1800.0  # then the service stays failed until a bootstrap or a reboot
_MIN_TIMEOUT = 60.0  # lower bound of the join timeout, in real seconds
_PROMOTE_INTERVAL = 15.0
_RESTART_DELAY = 5.0
_HEALTH_INTERVAL = 20.0
POLL = 0.2
_LEAVE_ATTEMPTS = 30
_QUOTA = "quota-backend-bytes"  # the only one of cluster.etcd.extraArgs that reaches the real etcd
# Service messages, from the recordings controlplane-learner and controlplane-quorum-lost.
_LEARNER = "etcdserver: rpc not supported for learner"
_STARTED = "Started task etcd"
_FIRST_CHECK = 4.0  # real seconds until the health check of an unresponsive member times out
_NO_QUORUM = "context deadline exceeded"


class Etcd:
    """The etcd service of one boot. It manages the etcd process and this machine's cluster membership."""

    _promote_timeout = 600.0
    """A learner that has not caught up by then stays a learner until the service restarts."""

    def __init__(self, session: BootContext) -> None:
        self._session = session
        self._machine = session.machine
        self._simulation = session.simulation
        self.process = EtcdProcess(self._simulation.etcd, session.machine.directory)
        self.state, self.message, self.healthy = "Waiting", 'Waiting for service "cri" to be "up"', False
        self._bootstrap = asyncio.Event()
        self._bootstrap_failed = self.has_run = False
        self._pulling: asyncio.Task[None] | None = None
        self._recover = self._skip_hash_check = self._left = False
        self._leaving = asyncio.Lock()
        self._http: Client | None = None
        self._learner = 0
        self._is_promoted = False  # the member itself learns of it later
        self.address = session.address  # etcd listens only on the address that the machine had at its start
        self._advertised: list[str] = []
        self._membership = MembershipRecorder(self._machine, session.settings.etcd_ca)

    @property
    def member(self) -> int:
        """This machine's member ID, or 0 if it is not a member."""
        return self._machine.member

    @property
    def alive(self) -> bool:
        return self.process.alive

    @property
    def holds_boot(self) -> bool:
        """Whether the boot waits for etcd. It does not after a failed bootstrap (services/etcd.go, BootstrapEtcd)."""
        return not (self.healthy or self._bootstrap_failed)

    @property
    def can_leave(self) -> bool:
        """Whether a graceful reset tries to leave the cluster."""
        return self.alive

    @property
    def is_member(self) -> bool:
        """Whether a bootstrap is rejected because there is data, or soon will be."""
        return self.process.has_data or self.bootstrapping

    @property
    def not_ready(self) -> str:
        """Why a bootstrap is not possible now, or an empty string."""
        return ""

    def local(self) -> EtcdClient:
        """Return a client for this member. Raises EtcdError if the service has not started."""
        return self.at([self.address])

    def cluster(self) -> EtcdClient:
        """Return a client for the running members on all control plane nodes, this one first."""
        others = [host for host in self._peer_hosts() if host != self._session.address]
        return self.at([self.address, *others] if self.process.alive else others)

    @property
    def bootstrapping(self) -> bool:
        """Whether a bootstrap is creating etcd's data. During the pull, the request is only in memory."""
        return self._bootstrap.is_set() and self._pulling is None

    def bootstrap(self, *, recover: bool = False, skip_hash_check: bool = False) -> None:
        """Start a new cluster, from the uploaded snapshot if ``recover`` is set. There must be no etcd data.

        ``skip_hash_check`` accepts a snapshot without a hash.
        """
        self._recover, self._skip_hash_check = recover, skip_hash_check
        if self.state == "Failed":  # BootstrapEtcd replaces the service before the call returns
            self.state, self.message = pulls.PREPARING
        self._bootstrap.set()
        if self._pulling:
            self._pulling.cancel()

    async def run(self) -> None:
        """Start the member, and restart it whenever it exits, until canceled."""
        while not is_synchronized(self._session):
            self.message = "Waiting for time sync"
            await self._session.clock.sleep(JOIN_INTERVAL, at_least=POLL)
        await self._pull()
        self._issue_certificates()
        quota = self._quota()
        initial = {} if self.process.has_data else await self._join_or_bootstrap()
        while True:
            await self._run_process(initial | quota)
            if self._left:
                return
            await self._wait_for_restart()

    def _issue_certificates(self) -> None:
        settings = self._session.settings
        accepted = settings.accepted_etcd_cas
        pair = self.process.write_certificates(settings.etcd_ca, self._session.hostname, self.address, accepted)
        self._membership.accept(accepted)
        if self._http:
            self._http.close()
        self._http = Client(client_context(accepted, pair))

    def _quota(self) -> dict[str, str]:
        return {name: value for name, value in extra_flags(self._session.settings.component("etcd")) if name == _QUOTA}

    async def _run_process(self, arguments: Mapping[str, str]) -> None:
        """Run etcd with its health check, until it exits."""
        await self.process.start(self._session.hostname, self.address, arguments)
        self.state, self.message, self.has_run = "Running", _STARTED, True
        stall = self.process.stall(lambda: self._machine.fault_value("etcd-slow", "stalls"))
        watch = asyncio.gather(*map(self._session.spawn, (self._watch_health(), self._promote(), stall)))
        try:
            await self.process.wait()
            # A removed member exits, possibly before `leave` has its response. It is no lost voter by then.
            async with self._leaving:
                pass
        finally:
            watch.cancel()
            await asyncio.gather(watch, return_exceptions=True)
            self._mark_down("stopped")

    async def _wait_for_restart(self) -> None:
        code = await self.process.wait()
        failure = f'task "etcd" failed: exit code {128 - code if code < 0 else code}'
        self.state, self.message = "Waiting", f"Error running Containerd(etcd), going to restart forever: {failure}"
        await self._session.clock.sleep(_RESTART_DELAY, at_least=1.0)

    async def stop(self, *, power_loss: bool) -> None:
        """Stop the process: gracefully, or immediately on a power loss."""
        await (self.process.kill() if power_loss else self.process.stop())
        if self._http:
            self._http.close()
        self._mark_down("power" if power_loss else "stopped")
        self.state, self.message = "Finished", "Service finished successfully"

    async def leave(self) -> None:
        """Leave the cluster, stop, and delete the data. Raises EtcdError if the cluster rejects the removal."""
        async with self._leaving:
            if self.member:
                await self._remove_self()
            self._left = True
        await self.stop(power_loss=False)
        self.process.wipe()
        self._machine.member = 0
        if self._session.kubeapi:
            self._session.kubeapi.close()  # the API server uses only the local member

    async def _pull(self) -> None:
        """Pull the image. A bootstrap replaces the service, and so starts the pull again, even after it has failed."""
        session = self._session

        async def pull() -> None:
            try:
                await pulls.pull_for_service(session, "etcd", image)
            except pulls.PullError as error:
                self._fail(JournalEvent.ETCD_FAILED, f'failed to pull image "{image}": {error}')
                await asyncio.Event().wait()

        while self._pulling is None or self._pulling.cancelled():
            self.state, self.message = pulls.PREPARING
            image = pulls.etcd_image(session)
            self._pulling = session.start_service(pull())
            await asyncio.wait([self._pulling])
        self._pulling = None

    async def _remove_self(self) -> None:
        for attempts_left in reversed(range(_LEAVE_ATTEMPTS)):
            try:
                await self.remove(self.member)
                return
            except EtcdError as error:
                if "member not found" in str(error):  # an earlier attempt succeeded, but its response was lost
                    self._membership.record_left(self.member)
                    return
                if not attempts_left or not any(text in str(error) for text in ("unhealthy cluster", "server stopped")):
                    raise
            await asyncio.sleep(1.0)  # etcd requires every member to have been connected for five real seconds

    async def remove(self, member: int) -> None:
        """Remove any member from the cluster. Raises EtcdError."""
        await self.cluster().requiring_leader().remove(member)
        self._membership.record_left(member)

    def _peer_hosts(self) -> list[str]:
        peers = (peer for peer in self._session.control_planes() if peer is not self._session)
        return self._reachable([peer.address for peer in peers if peer.etcd and peer.etcd.alive])

    def _reachable(self, hosts: Sequence[str]) -> list[str]:
        """Leave out the nodes whose firewall blocks this one. Traffic between running members is not filtered."""
        session = self._session
        blocked = {peer.address for peer in session.control_planes() if not can_reach(session, peer, CLIENT_PORT)}
        return [host for host in dict.fromkeys(hosts) if host not in blocked]

    async def _candidate_hosts(self) -> list[str]:
        """Return the hosts that may run members: discovered nodes and, with a real Kubernetes, the API servers.

        An existing cluster can be joined only if its etcd is stacked on the API server hosts, as with kubeadm.
        """
        hosts = self._peer_hosts()
        if self._simulation.kubernetes:
            hosts += [host for host in await api_servers(self._session.settings) if host != self._session.address]
        return self._reachable(hosts)

    def at(self, hosts: Sequence[str]) -> EtcdClient:
        """Return a client that tries these hosts in order."""
        if not self._http or not hosts:
            raise EtcdUnreachableError("etcd does not run")
        return EtcdClient(hosts, self._http)

    async def _join_or_bootstrap(self) -> dict[str, str]:
        """Join a cluster, or create one once a bootstrap is requested. Return etcd's initial cluster arguments."""
        clock = self._session.clock
        # Pulumi does not run faster in the lab. With hundreds of machines, it takes minutes to reach the bootstrap.
        deadline = time.monotonic() + clock.real(
            _JOIN_TIMEOUT, at_least=max(_MIN_TIMEOUT, 3 * len(self._simulation.machines))
        )
        while True:
            if self._bootstrap.is_set() and (arguments := await self._create_cluster()) is not None:
                return arguments
            if self.state != "Failed" and time.monotonic() > deadline:
                self._fail(JournalEvent.ETCD_FAILED, "failed to build initial etcd cluster")
            if self.state == "Failed":
                await self._bootstrap.wait()
                continue
            with contextlib.suppress(EtcdError):
                return await self._join()
            with contextlib.suppress(TimeoutError):
                await asyncio.wait_for(self._bootstrap.wait(), clock.real(JOIN_INTERVAL, at_least=POLL))

    async def _create_cluster(self) -> dict[str, str] | None:
        session, cluster = self._session, self._membership.cluster
        if self._recover:
            if not self._machine.snapshot.exists():  # recording controlplane-bootstrap-recover-without-snapshot
                error = "error verifying snapshot: stat /var/lib/etcd.snapshot: no such file or directory"
                self._fail(JournalEvent.ETCD_RESTORE_FAILED, error)
                return None
            arguments = (self._simulation.etcdutl, self._machine.snapshot, session.hostname, session.address)
            if error := await self.process.restore(*arguments, skip_hash_check=self._skip_hash_check):
                self._fail(JournalEvent.ETCD_RESTORE_FAILED, f"error recovering from the snapshot: {error}")
                return None
            self._machine.snapshot.unlink()
            self._machine.restored = True
            self._machine.record(JournalEvent.ETCD_RESTORED, cluster=cluster)
            return {}
        self._machine.record(JournalEvent.ETCD_BOOTSTRAP, cluster=cluster)
        only_member = f"{session.hostname}={peer_url(session.address)}"
        return {"initial-cluster": only_member, "initial-cluster-state": "new"}

    def _fail(self, event: JournalEvent, reason: str) -> None:
        """Fail the service before etcd starts. Talos does not retry: only a bootstrap or a reboot starts it again."""
        self._bootstrap_failed = self._bootstrap_failed or self.bootstrapping
        self.state, self.message = "Failed", f"Failed to run pre stage: {reason}"
        self._bootstrap.clear()
        self._machine.record(event, why=reason)

    async def _join(self) -> dict[str, str]:
        name, url = self._session.hostname, peer_url(self._session.address)
        client = self.at(await self._candidate_hosts())
        self._learner = await etcd_member.join(client, name, url, self._membership.record_left)
        self._membership.set_member_id(self._learner)
        self._machine.record(JournalEvent.ETCD_MEMBER_ADDED, member=f"{self._learner:016x}", learner=True)
        return await etcd_member.initial_cluster(client, name, self._learner)

    async def _promote(self) -> None:
        clock = self._session.clock
        deadline = time.monotonic() + self._promote_timeout  # real seconds, like the timeouts of an update
        while time.monotonic() < deadline:
            await clock.sleep(_PROMOTE_INTERVAL, at_least=POLL)
            behind = self._machine.fault("etcd-behind")
            for host in await self._candidate_hosts() if self._learner and not behind else ():
                with contextlib.suppress(EtcdError):
                    await self.at([host]).promote(self._learner)
                    self._note_promotion()
                    break

    def _note_promotion(self) -> None:
        self._learner, self._is_promoted = 0, True
        self._membership.record_up()
        self._machine.record(JournalEvent.ETCD_VOTING, cluster=self._membership.cluster)

    async def _watch_health(self) -> None:
        first_check = time.monotonic() + _FIRST_CHECK
        while True:
            if self.message == _STARTED and time.monotonic() > first_check:
                self.message = _NO_QUORUM  # a member that has never had a leader does not serve clients
            with contextlib.suppress(EtcdError):
                status = await self.local().status()
                self._membership.set_member_id(int(status["header"]["member_id"]))
                self._membership.record_up()
                has_alarm = any("alarm:" in error for error in status.get("errors", ()))
                if has_alarm:
                    nodes.freeze(self._session)
                if status.get("isLearner") and not self._is_promoted:  # also one that an earlier boot has added
                    self._learner = self.member
                self.healthy = await self._membership.check_health(self.local())
                failure = _LEARNER if status.get("isLearner") else _NO_QUORUM
                self.message = "Health check successful" if self.healthy else failure
                if self.healthy and not has_alarm:
                    nodes.thaw(self._session)
                if self.healthy:
                    await self._advertise()
            await self._session.clock.sleep(
                _HEALTH_INTERVAL if self.healthy else 1.0, at_least=1.0 if self.healthy else POLL
            )

    async def _advertise(self) -> None:
        """Update the peer URLs, which Talos does only for a healthy member (controllers/etcd/advertised_peer.go).

        On real Talos, a member is cut off from the others while the address that it listens on is gone.
        """
        urls = [peer_url(address) for address in _advertised_addresses(self._session)]
        if not urls or urls == self._advertised:
            return
        members = await self.local().members()
        if len(members) > 1 and not _has_address(self._session, self.address):
            return
        if any(member.id == self.member and set(member.peer_urls) != set(urls) for member in members):
            await self.local().set_peer_urls(self.member, urls)
        self._advertised = urls

    def _mark_down(self, reason: str) -> None:
        self._membership.record_down(reason)
        self.healthy = False


def _advertised_addresses(session: BootContext) -> list[str]:
    subnets = session.settings.component("etcd").get("advertisedSubnets")
    return select_addresses(session, subnets) if subnets else [session.address]


def _has_address(session: BootContext, address: str) -> bool:
    return address in (*session.addresses, *links.loopback_addresses(session.settings.documents))
