"""Take the snapshot that precedes a step that cannot be undone, and limit how many of them a stack keeps."""

import asyncio
from collections.abc import Awaitable, Callable, Iterable, Sequence
from contextlib import suppress
from dataclasses import dataclass, field

from talos_stacks.clients.talos import Credentials
from talos_stacks.clients.talos.pool import Addressable
from talos_stacks.core import progress
from talos_stacks.lifecycle.health.polling import WaitOptions, warn
from talos_stacks.lifecycle.snapshots.create import (
    StoredSnapshot,
    copy_database,
    newest_data_first,
    require_voter,
    take_snapshot,
)
from talos_stacks.lifecycle.snapshots.settings import SnapshotTarget
from talos_stacks.lifecycle.snapshots.storage import (
    AUTOMATIC,
    PLAIN,
    NoHealthyVoterError,
    SnapshotError,
    UnreachableError,
    snapshot_name,
    time_in,
)

_KEPT = 5


def expired_snapshots(cluster: str, names: Iterable[str]) -> list[str]:
    """Return all automatic snapshots but the newest ones, and the first one of each of the latest days that have any.

    The first of a day is kept so that the repetitions of a failing update cannot displace the snapshot before it.
    """
    times = {name: time for name in sorted(names) if (time := time_in(name, cluster, AUTOMATIC))}
    first_of_day = {time.date(): name for name, time in reversed(times.items())}
    kept = {*list(times)[-_KEPT:], *(first_of_day[day] for day in sorted(first_of_day)[-_KEPT:])}
    return [name for name in times if name not in kept]


RETRY_DELAYS = (0.0, 2.0, 4.0)
"""The seconds before each attempt to find a healthy voter. Together they outlast a leader election."""
_OPT_OUT = "set `backup: false` in the stack file to continue without one"


@dataclass(frozen=True)
class Precaution:
    """The snapshot before one step. The methods raise SnapshotError if the step must not start."""

    step: str
    target: SnapshotTarget
    control_planes: Sequence[Addressable]
    candidates: Sequence[Credentials] = field(repr=False)
    """The credentials that the nodes may accept."""
    wait_options: WaitOptions
    needs_etcd: bool = False
    """Whether the step also stops if etcd is down. Any other step may be the repair."""

    async def require_lasting_storage(self) -> None:
        """Ask for a bucket if the snapshot would be lost with a pipeline's job, unless etcd cannot give one anyway."""
        if self.target.storage.is_lost_with_job and (self.needs_etcd or await self._may_have_voter()):
            try:
                self.target.storage.require_lasting()
            except SnapshotError as error:
                raise SnapshotError(f"{error}\n{self._describe_stop()}") from None

    async def require_voter(self) -> None:
        """Raise NoHealthyVoterError unless a member could give a snapshot."""
        await self._with_any_credentials(self._require_voter, RETRY_DELAYS)

    async def store(self, name: str) -> StoredSnapshot:
        """Store and report the snapshot. Raises NoHealthyVoterError if no member can give one."""
        snapshot = await self._with_any_credentials(lambda admin: self._store(admin, name), RETRY_DELAYS)
        self.wait_options.report(progress.notice("", str(snapshot)))
        return snapshot

    async def take(self) -> bool:
        """Store a snapshot that expires like the other automatic ones, and return whether etcd gave one."""
        name = self._name(self.target.cluster)
        try:
            await self.store(name)
        except NoHealthyVoterError as error:
            if self.needs_etcd:
                fix = "restore the connection" if isinstance(error, UnreachableError) else "repair etcd"
                raise SnapshotError(
                    f"{error}\nthe {self.step} needs an etcd snapshot first; {fix}, and run `up` again"
                ) from None
            if isinstance(error, UnreachableError) or not await self._copy_database():
                warn(self.wait_options.report, f"the {self.step} continues without an etcd snapshot: {error}")
            return False
        except SnapshotError as error:
            raise SnapshotError(f"{error}\n{self._describe_stop()}") from None
        self._prune(self.target.cluster, name)
        return True

    async def _may_have_voter(self) -> bool:
        try:
            await self._with_any_credentials(self._require_voter, RETRY_DELAYS[:1])
        except NoHealthyVoterError as error:
            return isinstance(error, UnreachableError)
        return True

    async def _copy_database(self) -> bool:
        """Save a member's database file, which needs no quorum. A failure must not block the repair."""
        target, prefix = self.target, f"{self.target.cluster}-without-quorum"
        name = self._name(prefix)
        for credentials in () if target.storage.is_lost_with_job else self.candidates:
            for node in await newest_data_first(self.control_planes, credentials, self.wait_options):
                with suppress(SnapshotError):
                    copy = await copy_database(
                        node, credentials, target.storage, target.recipients, wait_options=self.wait_options, name=name
                    )
                    self.wait_options.report(progress.notice("", f"etcd has no healthy voter; copied its file: {copy}"))
                    self._prune(prefix, name)
                    return True
        return False

    def _name(self, prefix: str) -> str:
        return snapshot_name(prefix, AUTOMATIC if self.target.storage.is_default else PLAIN)

    def _prune(self, prefix: str, newest: str) -> None:
        """The newest file is named, because it is not the last one by its time if the clock was set back."""
        storage = self.target.storage
        if storage.is_default:
            storage.remove(set(expired_snapshots(prefix, storage.names())) - {newest})

    async def _store(self, credentials: Credentials, name: str) -> StoredSnapshot:
        target = self.target
        if target.storage.is_lost_with_job:
            await self._require_voter(credentials)
        target.storage.require_lasting()
        return await take_snapshot(
            target.cluster,
            self.control_planes,
            credentials,
            target.storage,
            target.recipients,
            wait_options=self.wait_options,
            name=name,
        )

    async def _require_voter(self, credentials: Credentials) -> None:
        await require_voter(self.control_planes, credentials, self.wait_options)

    async def _with_any_credentials[T](
        self, action: Callable[[Credentials], Awaitable[T]], delays: Sequence[float]
    ) -> T:
        problem = NoHealthyVoterError("there are no credentials for a control plane")
        for delay in delays:
            await asyncio.sleep(delay)
            for credentials in self.candidates:
                try:
                    return await action(credentials)
                except NoHealthyVoterError as error:
                    problem = error
        raise problem

    def _describe_stop(self) -> str:
        return f"the {self.step} needs an etcd snapshot first; fix that, or {_OPT_OUT}"
