"""The etcd of Talos 1.15, where controllers decide on the membership first, and then start and restart the service.

Sources: membership.go, service.go and pki.go in controllers/etcd, and internal/pkg/etcd/requests.go of Talos v1.15.0.
"""

import asyncio
import contextlib
import math
from typing import override

from talos_stacks.clients.talos.gen.resources_pb2 import EtcdMembershipStatusSpec as Membership
from talos_stacks.clients.talos.gen.resources_pb2 import EtcdPKIStatusSpec, EtcdServiceSpecSpec
from talos_stacks.simulator.journal import JournalEvent
from talos_stacks.simulator.machine import pulls
from talos_stacks.simulator.machine.context import BootContext, is_synchronized
from talos_stacks.simulator.machine.etcd_client import EtcdError, EtcdUnreachableError
from talos_stacks.simulator.machine.flags import flag_error
from talos_stacks.simulator.machine.services.etcd import JOIN_INTERVAL, POLL, Etcd
from talos_stacks.simulator.machine.services.etcd_spec import ServiceSpec, fingerprint
from talos_stacks.simulator.machine.settings import CERTIFICATES

_FAILED_CHECK_INTERVAL = 60.0  # simulated seconds until a failed service starts again
_LEARNER_MARKER = ".talos-learner"


class ManagedEtcd(Etcd):
    """The etcd of one boot. ``state`` is empty until the service is loaded, which Talos does to start it."""

    _promote_timeout = math.inf

    def __init__(self, session: BootContext) -> None:
        super().__init__(session)
        self.state = self.message = ""
        self.membership = Membership(phase=Membership.PREPARING)
        self.pki_status: EtcdPKIStatusSpec | None = None
        self._spec: ServiceSpec | None = None
        self._service: asyncio.Task[None] | None = None
        self._marker = self.process.data / _LEARNER_MARKER
        self._recovery_error = ""
        self._booted_with_data = self.process.has_data and not self._marker.exists()

    @property
    def service_spec(self) -> EtcdServiceSpecSpec | None:
        """What the service runs with, while it is supposed to run."""
        if self._spec is None:
            return None
        spec = self._spec
        return EtcdServiceSpecSpec(image=spec.image, args=spec.arguments, ca_fingerprint=spec.ca_fingerprint)

    @property
    @override
    def holds_boot(self) -> bool:
        """Whether the boot waits for etcd. It waits only for the services that are loaded when it gets there."""
        return self._booted_with_data and bool(self.state) and not self.healthy

    @property
    @override
    def can_leave(self) -> bool:
        return self.membership.phase != Membership.PREPARING

    @property
    @override
    def is_member(self) -> bool:
        return self.membership.phase in (Membership.LEARNER, Membership.MEMBER) or bool(self.membership.member_id)

    @property
    @override
    def not_ready(self) -> str:
        if self.membership.phase in (Membership.LEAVING, Membership.LEFT):
            return "etcd member left the cluster, the machine should be rebooted to join the cluster back"
        return "etcd is not ready yet" if self.membership.phase == Membership.PREPARING else ""

    @override
    def bootstrap(self, *, recover: bool = False, skip_hash_check: bool = False) -> None:
        """Store the request, which replaces an earlier one. An earlier recovery's error stays until etcd starts."""
        self._recover = recover
        self._skip_hash_check = skip_hash_check
        self._bootstrap.set()

    @override
    async def run(self) -> None:
        """Enter the cluster and run the member, until it leaves or the task is canceled."""
        while not is_synchronized(self._session):  # Talos issues no certificate before that.
            await self._session.clock.sleep(JOIN_INTERVAL, at_least=POLL)
        self._issue_certificates()
        while not self._left:
            initial = await self._decide_launch()
            if initial is not None:
                self._recovery_error = ""
                self._bootstrap.clear()
                await self._supervise(initial)

    @override
    async def leave(self) -> None:
        """Leave the cluster. Raises EtcdError, and then the request is withdrawn."""
        self._note_member_id()
        before = self.membership
        if self.process.has_data and not before.member_id:
            raise EtcdError("failed to leave etcd cluster: local etcd member ID is not known yet")
        self.membership = Membership(phase=Membership.LEAVING, member_id=before.member_id)
        state = self.state
        try:
            await super().leave()
        except BaseException:
            self.membership = before
            raise
        if self._service:
            self._service.cancel()
        self.state = self.state if state else ""
        self.membership = Membership(phase=Membership.LEFT)

    async def _decide_launch(self) -> dict[str, str] | None:
        """Make one attempt to enter the cluster. Return etcd's initial cluster arguments, or None after a failure."""
        try:
            if self._marker.exists():
                await self._resolve_learner()
            if self.process.has_data:
                initial: dict[str, str] | None = {}
            elif self._bootstrap.is_set():
                self._bootstrap.clear()
                initial = await self._create_cluster()
            else:
                return await self._join_as_learner()
        except EtcdError as error:
            self.membership.error = "; ".join(filter(None, (self._recovery_error, str(error))))
            with contextlib.suppress(TimeoutError):
                async with asyncio.timeout(self._session.clock.real(JOIN_INTERVAL, at_least=POLL)):
                    await (asyncio.Event() if self._marker.exists() else self._bootstrap).wait()
            self._follow_certificates()
            return None
        if initial is not None:
            self.membership = Membership(phase=Membership.MEMBER)
        return initial

    async def _join_as_learner(self) -> dict[str, str]:
        self.membership = Membership(phase=Membership.JOINING, error=self.membership.error)
        try:
            initial = await self._join()
        except EtcdUnreachableError as error:
            raise EtcdError("error getting etcd member list: context deadline exceeded") from error
        self.process.data.mkdir(parents=True, mode=0o700, exist_ok=True)
        self._marker.write_text(f"{self._learner:016x}\n")
        self.membership = Membership(phase=Membership.LEARNER, member_id=f"{self._learner:016x}")
        return initial

    async def _resolve_learner(self) -> None:
        """Remove an interrupted learner and its data, unless it was promoted. Raises EtcdError without a cluster."""
        learner = int(self._marker.read_text(), 16)
        self.membership = Membership(phase=Membership.JOINING, member_id=f"{learner:016x}")
        client = self.at(await self._candidate_hosts())
        listed = next((member for member in await client.members(local=True) if member.id == learner), None)
        self._learner = 0
        if listed and not listed.is_learner:
            self._marker.unlink()
            return
        if listed:
            await client.remove(learner)
            self._membership.record_left(learner)
        self.process.wipe()
        self._machine.member = 0

    @override
    def _fail(self, event: JournalEvent, reason: str) -> None:
        """Report a failed recovery, which is the only failure before the launch. No service shows it."""
        self._recovery_error = f"failed to recover etcd from the snapshot: {reason}"
        self.membership = Membership(phase=Membership.JOINING, error=self._recovery_error)
        self._machine.record(event, why=reason)

    async def _supervise(self, initial: dict[str, str]) -> None:
        """Run the service, and restart it for each new spec. Return when the member leaves, or a learner exits."""
        try:
            while not self._left:
                self._spec = ServiceSpec.of(self._session)
                self.state, self.message = pulls.PREPARING
                self._service = self._session.start_service(self._run_service(self._spec, initial))
                while not (self._service.done() or self._needs_restart()):
                    pause = self._session.clock.real(CERTIFICATES, at_least=POLL)
                    await asyncio.wait([self._service], timeout=pause)
                    self._note_member_id()
                    self._follow_certificates()
                has_ended = self._service.done()
                self._service.cancel()
                await asyncio.wait([self._service])
                if self._left:
                    return
                await self.stop(power_loss=False)
                self._issue_certificates()
                if has_ended:
                    return
        finally:
            self._spec = None

    def _needs_restart(self) -> bool:
        # The state outlasts the process, so that a learner that has just exited is not started with its old data.
        if self._left or (self._marker.exists() and self.state == "Running"):
            return False
        desired = ServiceSpec.of(self._session)
        return desired != self._spec and bool(desired.listen_addresses)

    async def _run_service(self, spec: ServiceSpec, initial: dict[str, str]) -> None:
        await self._pull_until_stored(spec.image)
        if self._session.address in spec.listen_addresses and self._session.address != self.address:
            self.address = self._session.address
            self._issue_certificates()
        # The lab's etcd gets a flag that the configured version rejects, so that it exits as that one would.
        rejected = {
            name: value for name, value in spec.extra_flags if flag_error("etcd", spec.version, ((name, value),))
        }
        while True:
            await self._run_process(initial | self._quota() | rejected)
            if self._left or self._marker.exists():
                return
            await self._wait_for_restart()

    async def _pull_until_stored(self, image: str) -> None:
        while True:
            self.state, self.message = pulls.PREPARING
            try:
                return await pulls.pull_for_service(self._session, "etcd", image)
            except pulls.PullError as error:
                reason = f'failed to pull image "{image}": {error}'
            self.state, self.message = "Failed", f"Failed to run pre stage: {reason}"
            self._machine.record(JournalEvent.ETCD_FAILED, why=reason)
            await self._session.clock.sleep(_FAILED_CHECK_INTERVAL, at_least=1.0)

    @override
    def _note_promotion(self) -> None:
        super()._note_promotion()
        self._marker.unlink(missing_ok=True)
        self.membership = Membership(phase=Membership.MEMBER, member_id=f"{self.member:016x}")

    def _note_member_id(self) -> None:
        """A member reports its ID only once it is healthy."""
        if self.healthy and self.membership.phase == Membership.MEMBER:
            self.membership.member_id = f"{self.member:016x}"

    def _follow_certificates(self) -> None:
        """Issue new certificates for other CAs. etcd reads them for each connection, but its CAs only at its start."""
        if not self._left and self.pki_status != self._desired_pki():
            self._issue_certificates()

    @override
    def _issue_certificates(self) -> None:
        super()._issue_certificates()
        self.pki_status = self._desired_pki()

    def _desired_pki(self) -> EtcdPKIStatusSpec:
        settings = self._session.settings
        return EtcdPKIStatusSpec(
            ready=True,
            ca_fingerprint=fingerprint(settings.accepted_etcd_cas),
            issuing_ca_fingerprint=fingerprint(settings.etcd_ca.crt),
        )
